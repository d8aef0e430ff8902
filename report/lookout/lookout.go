// Package lookout monitors the reports of running experiments and raises alerts. It notifies about a sample ratio
// mismatch, an automatic pause or switch-off, and a verdict.
//
// The package's API is internal to xpd and may change: see docs/reference/compatibility.md.
package lookout

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/internal/task"
	"github.com/xpd-platform/xpd/notify"
	"github.com/xpd-platform/xpd/report/autopause"
	"github.com/xpd-platform/xpd/report/content"
)

const (
	checkInterval       = 10 * time.Second
	reportInterval      = time.Minute // between two reports of an experiment that has units
	restFactor          = 20          // the task rests this many times as long as its reports took
	maxGaugeExperiments = 200
)

// Options configures the task. Only [Run] needs Here and Logger, and all other fields are required.
type Options struct {
	Experiments func(ctx context.Context) ([]experiment.Experiment, error)
	Versions    func(ctx context.Context, key string) ([]experiment.Version, error)
	Report      func(ctx context.Context, key string) (content.Report, error)
	Here        func() bool // Here reports whether this node has the primary.
	// Tell sends a notification and reports whether the message was accepted. It is called repeatedly with the same
	// message, and must deduplicate.
	Tell     func(notify.Message) bool
	Logger   *slog.Logger
	Registry prometheus.Registerer
}

// checkState is the outcome of the latest check of an experiment.
type checkState struct {
	version int64
	next    time.Time // when to check the same version again; zero means never
	err     error     // the error of the latest check
}

type monitor struct {
	Options

	srmGauge *prometheus.GaugeVec
	states   map[string]checkState
}

// NewTask returns the background task that raises alerts about results, and registers its metric.
func NewTask(o Options) task.Task {
	l := &monitor{Options: o, srmGauge: promauto.With(o.Registry).NewGaugeVec(prometheus.GaugeOpts{
		Name: "xpd_experiment_split_p_value",
		Help: "How likely the split of a running experiment's units is by its weights, however often one looks; it is broken below 0.001.",
	}, []string{"experiment"})}
	return task.Task{Name: "result_alerts", Interval: checkInterval, RestFactor: restFactor, Step: l.checkExperiments, Stop: l.reset}
}

// Run runs the task by itself until ctx ends.
func Run(ctx context.Context, o Options) error { return task.Run(ctx, NewTask(o), o.Here, o.Logger) }

func (l *monitor) reset() {
	l.states = nil
	l.srmGauge.Reset()
}

// checkExperiments checks the experiments that are due. It fails for as long as the latest check
// of any experiment has failed.
func (l *monitor) checkExperiments(ctx context.Context) error {
	all, err := l.Experiments(ctx)
	if err != nil {
		return err
	}
	var errs []error
	before, running := l.states, 0
	l.states = map[string]checkState{}
	for _, e := range all {
		if e.State == experiment.StateRunning {
			running++
		}
		labelled := e.State == experiment.StateRunning && running <= maxGaugeExperiments
		if !labelled {
			l.srmGauge.DeleteLabelValues(e.Key)
		}
		s := before[e.Key]
		if s.version != e.Version || !s.next.IsZero() && !time.Now().Before(s.next) {
			s, err = l.checkExperiment(ctx, e, labelled)
			s.err = err
		}
		if l.states[e.Key] = s; s.err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", e.Key, s.err))
		}
	}
	return errors.Join(errs...)
}

func (l *monitor) checkExperiment(ctx context.Context, e experiment.Experiment, labelled bool) (checkState, error) {
	now := time.Now()
	again, done := checkState{version: e.Version, next: now.Add(reportInterval)}, checkState{version: e.Version}
	live := e.State == experiment.StateRunning || e.State == experiment.StatePaused // units of a paused experiment still send events
	if e.Run == nil || !live && (e.State != experiment.StateStopped || now.Sub(e.Run.StoppedAt) >= notify.Stale) {
		return done, nil
	}
	var alerts []notify.Message
	if (e.State == experiment.StatePaused || live && e.SwitchedOff) && now.Sub(e.UpdatedAt) < notify.Stale {
		versions, err := l.Versions(ctx, e.Key)
		if err != nil {
			return again, err
		}
		alerts = append(pauseAlerts(e, versions), switchOffAlerts(e, versions)...)
	}
	r, err := l.Report(ctx, e.Key)
	if err == nil {
		alerts = append(alerts, resultAlerts(e, r)...)
	}
	if labelled && r.SRM.Watched.Defined {
		l.srmGauge.WithLabelValues(e.Key).Set(r.SRM.Watched.Value)
	} else if err == nil {
		l.srmGauge.DeleteLabelValues(e.Key)
	}
	taken := true
	for _, m := range alerts {
		m.Experiment, m.At = e.Key, now
		taken = l.Tell(m) && taken
	}
	switch {
	case err != nil:
		return again, err
	case !taken || labelled && !r.SRM.Watched.Defined:
		return checkState{version: e.Version, next: now}, nil
	case live:
		return again, nil
	}
	return done, nil
}

// findAutomaticChange returns the version since which the condition has held continuously, and reports whether xpd
// created that version.
func findAutomaticChange(versions []experiment.Version, condition func(experiment.Version) bool) (experiment.Version, bool) {
	first := len(versions)
	for first > 0 && condition(versions[first-1]) {
		first--
	}
	if first == len(versions) {
		return experiment.Version{}, false
	}
	return versions[first], versions[first].Author == autopause.Author
}

func switchOffAlerts(e experiment.Experiment, versions []experiment.Version) []notify.Message {
	v, ok := findAutomaticChange(versions, func(v experiment.Version) bool { return v.SwitchedOff })
	if !ok {
		return nil
	}
	return []notify.Message{{
		Kind: notify.KindSwitchedOff, Severity: finding.SeverityCritical, Subject: fmt.Sprintf("experiment/%s/switched-off/%d", e.Key, v.Version),
		Summary: fmt.Sprintf("experiment %s was switched off by itself: %s", e.Key, content.NamesOf(e.Definition).Reason(v.Reason)),
		Do:      "nobody gets its treatments now; xpd report " + e.Key + ", then stop it, or switch it on: the same harm does not switch this run off again",
	}}
}

func pauseAlerts(e experiment.Experiment, versions []experiment.Version) []notify.Message {
	v, ok := findAutomaticChange(versions, func(v experiment.Version) bool { return v.State == experiment.StatePaused })
	if !ok {
		return nil
	}
	return []notify.Message{{
		Kind: notify.KindPaused, Severity: finding.SeverityWarning, Subject: fmt.Sprintf("experiment/%s/paused/%d", e.Key, v.Version),
		Summary: fmt.Sprintf("experiment %s was paused by itself: %s", e.Key, content.NamesOf(e.Definition).Reason(v.Reason)),
		Do:      "it takes no new units, and the others keep their treatments; xpd report " + e.Key + ", then resume or stop it",
	}}
}

// resultAlerts returns the alert for a sample ratio mismatch or a verdict. Its subject includes the run, so each alert
// is sent once per run.
func resultAlerts(e experiment.Experiment, r content.Report) []notify.Message {
	switch {
	case r.SRM.Mismatch:
		return []notify.Message{{
			Kind: notify.KindSplit, Severity: finding.SeverityCritical, Subject: fmt.Sprintf("experiment/%s/split/%d", e.Key, r.Run),
			Summary: fmt.Sprintf("experiment %s: its units are not split as the weights say (sample ratio mismatch), and no figure can be trusted", e.Key),
			Do:      "xpd report " + e.Key + " shows the counts; mend what loses or adds units, then begin a new run",
		}}
	case r.Answered() && !e.AA:
		return []notify.Message{{
			Kind: notify.KindAnswer, Severity: finding.SeverityNotice, Subject: fmt.Sprintf("experiment/%s/answer/%d", e.Key, r.Run),
			Summary: fmt.Sprintf("experiment %s has an answer: %s", e.Key, r.Answer),
			Do:      "xpd report " + e.Key + " shows the figures and what speaks against them",
		}}
	}
	return nil
}
