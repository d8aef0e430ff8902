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
	restFactor          = 5           // the task rests this many times as long as its reports took
	maxGaugeExperiments = 200         // at most this many running experiments get a Prometheus gauge
)

// Options configures the task. Only [Run] needs Here and Logger. All other fields are always required.
type Options struct {
	Experiments func(ctx context.Context) ([]experiment.Experiment, error)
	Versions    func(ctx context.Context, key string) ([]experiment.Version, error)
	Report      func(ctx context.Context, key string) (content.Report, error)
	Here        func() bool // Here reports whether this node runs the primary.
	// Tell sends a notification and reports whether the message was accepted. It is called repeatedly with the same
	// message, and must deduplicate.
	Tell     func(notify.Message) bool
	Logger   *slog.Logger
	Registry prometheus.Registerer
}

// checkState is the outcome of the latest check of an experiment.
type checkState struct {
	version int64     // the version of the experiment that was checked
	next    time.Time // when to check the same version again; zero means never
	err     error     // the error of the latest check
}

type monitor struct {
	Options

	srmGauge *prometheus.GaugeVec
	states   map[string]checkState // by experiment key
}

// NewTask returns the background task that raises alerts about results, and registers its metric.
func NewTask(o Options) task.Task {
	mon := &monitor{Options: o, srmGauge: promauto.With(o.Registry).NewGaugeVec(prometheus.GaugeOpts{
		Name: "xpd_experiment_split_p_value",
		Help: "Always-valid p-value of a running experiment's sample ratio mismatch (SRM) check. A value below 0.001 indicates a mismatch.",
	}, []string{"experiment"})}
	return task.Task{Name: "result_alerts", Interval: checkInterval, PauseFactor: restFactor, Step: mon.checkExperiments, Stop: mon.reset}
}

// Run runs the task by itself until ctx ends.
func Run(ctx context.Context, o Options) error { return task.Run(ctx, NewTask(o), o.Here, o.Logger) }

func (mon *monitor) reset() {
	mon.states = nil
	mon.srmGauge.Reset()
}

// checkExperiments checks the experiments that are due. It fails for as long as the latest check
// of any experiment has failed.
func (mon *monitor) checkExperiments(ctx context.Context) error {
	experiments, err := mon.Experiments(ctx)
	if err != nil {
		return err
	}
	var errs []error
	previous, running := mon.states, 0
	mon.states = map[string]checkState{}
	for _, e := range experiments {
		if e.State == experiment.StateRunning {
			running++
		}
		hasGauge := e.State == experiment.StateRunning && running <= maxGaugeExperiments
		if !hasGauge {
			mon.srmGauge.DeleteLabelValues(e.Key)
		}
		s := previous[e.Key]
		if s.version != e.Version || !s.next.IsZero() && !time.Now().Before(s.next) {
			s, err = mon.checkExperiment(ctx, e, hasGauge)
			s.err = err
		}
		if mon.states[e.Key] = s; s.err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", e.Key, s.err))
		}
	}
	return errors.Join(errs...)
}

// checkExperiment sends the alerts of one experiment and returns when to check it again. If hasGauge is true, it also exports the
// p-value of the sample ratio mismatch (SRM) check as a Prometheus metric.
func (mon *monitor) checkExperiment(ctx context.Context, e experiment.Experiment, hasGauge bool) (checkState, error) {
	now := time.Now()
	again, done := checkState{version: e.Version, next: now.Add(reportInterval)}, checkState{version: e.Version}
	live := e.State == experiment.StateRunning || e.State == experiment.StatePaused // units of a paused experiment still send events
	// An experiment that stopped recently is still checked, until its alerts would be too old to send (notify.Stale).
	if e.Run == nil || !live && (e.State != experiment.StateStopped || now.Sub(e.Run.StoppedAt) >= notify.Stale) {
		return done, nil
	}
	var alerts []notify.Message
	if (e.State == experiment.StatePaused || live && e.SwitchedOff) && now.Sub(e.UpdatedAt) < notify.Stale {
		versions, err := mon.Versions(ctx, e.Key)
		if err != nil {
			return again, err
		}
		alerts = append(pauseAlerts(e, versions), switchOffAlerts(e, versions)...)
	}
	r, err := mon.Report(ctx, e.Key)
	if err == nil {
		alerts = append(alerts, resultAlerts(e, r)...)
	}
	if hasGauge && r.SRM.Watched.Defined {
		mon.srmGauge.WithLabelValues(e.Key).Set(r.SRM.Watched.Value)
	} else if err == nil {
		mon.srmGauge.DeleteLabelValues(e.Key)
	}
	accepted := true
	for _, m := range alerts {
		m.Experiment, m.At = e.Key, now
		accepted = mon.Tell(m) && accepted
	}
	switch {
	case err != nil:
		return again, err
	case !accepted || hasGauge && !r.SRM.Watched.Defined:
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
		Summary: fmt.Sprintf("experiment %s was switched off automatically: %s", e.Key, content.NamesOf(e.Definition).Reason(v.Reason)),
		Do: "no unit gets the experiment's treatments now; run xpd report " + e.Key +
			", then stop the experiment or switch it on (the same regression does not trigger the kill switch again in this run)",
	}}
}

func pauseAlerts(e experiment.Experiment, versions []experiment.Version) []notify.Message {
	v, ok := findAutomaticChange(versions, func(v experiment.Version) bool { return v.State == experiment.StatePaused })
	if !ok {
		return nil
	}
	return []notify.Message{{
		Kind: notify.KindPaused, Severity: finding.SeverityWarning, Subject: fmt.Sprintf("experiment/%s/paused/%d", e.Key, v.Version),
		Summary: fmt.Sprintf("experiment %s was paused automatically: %s", e.Key, content.NamesOf(e.Definition).Reason(v.Reason)),
		Do:      "no new units are enrolled, and enrolled units keep their treatments; run xpd report " + e.Key + ", then resume or stop the experiment",
	}}
}

// resultAlerts returns the alert for a sample ratio mismatch or a verdict. Its subject includes the run, so each alert
// is sent once per run.
func resultAlerts(e experiment.Experiment, r content.Report) []notify.Message {
	switch {
	case r.SRM.Mismatch:
		return []notify.Message{{
			Kind: notify.KindSplit, Severity: finding.SeverityCritical, Subject: fmt.Sprintf("experiment/%s/split/%d", e.Key, r.Run),
			Summary: fmt.Sprintf("experiment %s has a sample ratio mismatch: the group sizes do not match the weights, so the results cannot be trusted", e.Key),
			Do:      "run xpd report " + e.Key + " to see the group sizes; fix the cause of the missing or extra units, then start a new run",
		}}
	case r.Answered() && !e.AA:
		return []notify.Message{{
			Kind: notify.KindAnswer, Severity: finding.SeverityNotice, Subject: fmt.Sprintf("experiment/%s/answer/%d", e.Key, r.Run),
			Summary: fmt.Sprintf("experiment %s has a result: %s", e.Key, r.Answer),
			Do:      "run xpd report " + e.Key + " to see the results and their caveats",
		}}
	}
	return nil
}
