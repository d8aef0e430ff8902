// Package lookout reads the reports of running experiments, so that nobody has to: it tells of a
// split that broke, a pause or a switch-off by itself, and an answer.
//
// Its names are for xpd's own use and may change: see docs/compatibility.md.
package lookout

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/notify"
	"github.com/xpd-platform/xpd/report/autopause"
	"github.com/xpd-platform/xpd/report/content"
)

const (
	lookEvery   = 10 * time.Second
	reportEvery = time.Minute // of one experiment that has units
	rest        = 20          // times as long as the reports took
	maxLabelled = 200
)

// Options is what a lookout is made of. All are required.
type Options struct {
	Experiments func(ctx context.Context) ([]experiment.Experiment, error)
	Versions    func(ctx context.Context, key string) ([]experiment.Version, error)
	Report      func(ctx context.Context, key string) (content.Report, error)
	Here        func() bool // whether this node is the one that looks
	// Tell is given the same again and again, and reports whether it has taken it.
	Tell     func(notify.Message) bool
	Logger   *slog.Logger
	Registry prometheus.Registerer
}

// seen is what was last made of an experiment.
type seen struct {
	version int64
	next    time.Time // when to look again at the same version; zero: never
}

type lookout struct {
	Options

	split *prometheus.GaugeVec
	seen  map[string]seen
}

// Run looks until ctx ends.
func Run(ctx context.Context, o Options) error {
	l := lookout{Options: o, split: promauto.With(o.Registry).NewGaugeVec(prometheus.GaugeOpts{
		Name: "xpd_experiment_split_p_value",
		Help: "How likely the split of a running experiment's units is by its weights, however often one looks; it is broken below 0.001.",
	}, []string{"experiment"})}
	poll.Every(ctx, lookEvery, rest, func(ctx context.Context) {
		if !o.Here() {
			l.seen = nil
			l.split.Reset()
		} else if all, err := o.Experiments(ctx); err == nil { // package autopause tells of that error
			l.look(ctx, all)
		}
	})
	return nil
}

func (l *lookout) look(ctx context.Context, all []experiment.Experiment) {
	before, running := l.seen, 0
	l.seen = map[string]seen{}
	for _, e := range all {
		if e.State == experiment.StateRunning {
			running++
		}
		labelled := e.State == experiment.StateRunning && running <= maxLabelled
		if !labelled {
			l.split.DeleteLabelValues(e.Key)
		}
		s := before[e.Key]
		if s.version != e.Version || !s.next.IsZero() && !time.Now().Before(s.next) {
			var err error
			if s, err = l.lookAt(ctx, e, labelled); err != nil && ctx.Err() == nil {
				l.Logger.WarnContext(ctx, "an experiment is not looked at now", "experiment", e.Key, "error", err)
			}
		}
		l.seen[e.Key] = s
	}
}

func (l *lookout) lookAt(ctx context.Context, e experiment.Experiment, labelled bool) (seen, error) {
	now := time.Now()
	again, done := seen{e.Version, now.Add(reportEvery)}, seen{version: e.Version}
	goesOn := e.State == experiment.StateRunning || e.State == experiment.StatePaused // units of a paused one still act
	if e.Run == nil || !goesOn && (e.State != experiment.StateStopped || now.Sub(e.Run.StoppedAt) >= notify.Stale) {
		return done, nil
	}
	var news []notify.Message
	if (e.State == experiment.StatePaused || goesOn && e.SwitchedOff) && now.Sub(e.UpdatedAt) < notify.Stale {
		versions, err := l.Versions(ctx, e.Key)
		if err != nil {
			return again, err
		}
		news = append(paused(e, versions), switchedOff(e, versions)...)
	}
	r, err := l.Report(ctx, e.Key)
	if err == nil {
		news = append(news, found(e, r)...)
	}
	if labelled && r.SRM.Watched.Defined {
		l.split.WithLabelValues(e.Key).Set(r.SRM.Watched.Value)
	} else if err == nil {
		l.split.DeleteLabelValues(e.Key)
	}
	taken := true
	for _, m := range news {
		m.Experiment, m.At = e.Key, now
		taken = l.Tell(m) && taken
	}
	switch {
	case err != nil:
		return again, err
	case !taken || labelled && !r.SRM.Watched.Defined:
		return seen{e.Version, now}, nil
	case goesOn:
		return again, nil
	}
	return done, nil
}

// madeByItself returns the version since which something is so, if xpd made that one.
func madeByItself(versions []experiment.Version, is func(experiment.Version) bool) (experiment.Version, bool) {
	first := len(versions)
	for first > 0 && is(versions[first-1]) {
		first--
	}
	if first == len(versions) {
		return experiment.Version{}, false
	}
	return versions[first], versions[first].Author == autopause.Author
}

func switchedOff(e experiment.Experiment, versions []experiment.Version) []notify.Message {
	v, ok := madeByItself(versions, func(v experiment.Version) bool { return v.SwitchedOff })
	if !ok {
		return nil
	}
	return []notify.Message{{
		Kind: notify.KindSwitchedOff, Severity: explain.SeverityCritical, Subject: fmt.Sprintf("experiment/%s/switched-off/%d", e.Key, v.Version),
		Summary: fmt.Sprintf("experiment %s was switched off by itself: %s", e.Key, v.Reason),
		Do:      "nobody gets its treatments now; xpd report " + e.Key + ", then stop it, or switch it on: the same harm does not switch this run off again",
	}}
}

func paused(e experiment.Experiment, versions []experiment.Version) []notify.Message {
	v, ok := madeByItself(versions, func(v experiment.Version) bool { return v.State == experiment.StatePaused })
	if !ok {
		return nil
	}
	return []notify.Message{{
		Kind: notify.KindPaused, Severity: explain.SeverityWarning, Subject: fmt.Sprintf("experiment/%s/paused/%d", e.Key, v.Version),
		Summary: fmt.Sprintf("experiment %s was paused by itself: %s", e.Key, v.Reason),
		Do:      "it takes no new units, and the others keep their treatments; xpd report " + e.Key + ", then resume or stop it",
	}}
}

// found tells what a report says, once for a run.
func found(e experiment.Experiment, r content.Report) []notify.Message {
	switch {
	case r.SRM.Mismatch:
		return []notify.Message{{
			Kind: notify.KindSplit, Severity: explain.SeverityCritical, Subject: fmt.Sprintf("experiment/%s/split/%d", e.Key, r.Run),
			Summary: fmt.Sprintf("experiment %s: its units are not split as the weights say (sample ratio mismatch), and no figure can be trusted", e.Key),
			Do:      "xpd report " + e.Key + " shows the counts; mend what loses or adds units, then begin a new run",
		}}
	case r.Answered() && !e.AA:
		return []notify.Message{{
			Kind: notify.KindAnswer, Severity: explain.SeverityNotice, Subject: fmt.Sprintf("experiment/%s/answer/%d", e.Key, r.Run),
			Summary: fmt.Sprintf("experiment %s has an answer: %s", e.Key, r.Answer),
			Do:      "xpd report " + e.Key + " shows the figures and what speaks against them",
		}}
	}
	return nil
}
