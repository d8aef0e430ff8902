// Package autopause automatically pauses experiments that should not enroll more units. During a ramp, it pauses an
// experiment after a sample ratio mismatch or a guardrail violation. It also pauses any experiment that reaches its
// enrollment limit. A guardrail with an on_harm action pauses or switches off its experiment at any time, with or
// without a ramp.
//
// A paused experiment enrolls no new units and enrolled units keep their treatments, so a false alarm costs only time.
// If a user resumes the experiment, the same violation does not pause that run again.
//
// The package's API is internal to xpd and may change: see docs/reference/compatibility.md.
package autopause

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/task"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats"
)

// Author is the author that the version history records for automatic changes.
const Author = experiment.AutomaticAuthor

// Upper bounds on the probability that a healthy experiment is ever paused by each check.
const (
	srmAlpha       = 0.001
	guardrailAlpha = 0.01
)

// Experiments lists experiments and changes their state.
type Experiments interface {
	Experiments(ctx context.Context) ([]experiment.Experiment, error)
	// StepExperiment applies the state change s, such as a pause. It returns experiment.ErrConflict if version is outdated.
	StepExperiment(ctx context.Context, key string, s experiment.Step, version int64) (experiment.Experiment, error)
}

// Options configures the task. Only [Run] needs Here, and all other fields are required.
type Options struct {
	Experiments Experiments
	Versions    func(ctx context.Context, key string) ([]experiment.Version, error)
	Report      func(ctx context.Context, key string) (content.Report, error)
	Here        func() bool   // Here reports whether this node runs the PostgreSQL primary. The task runs only there.
	Every       time.Duration // Every is the interval between checks.
	Logger      *slog.Logger
}

// NewTask returns the background task that checks the guardrails and limits of experiments.
func NewTask(o Options) task.Task {
	const restFactor = 5 // Reports that are not stored cost CPU time, so the task idles for 5 times as long as a check took.
	return task.Task{Name: "guardrails", Interval: o.Every, PauseFactor: restFactor, Step: o.checkExperiments}
}

// Run runs the task by itself until ctx ends.
func Run(ctx context.Context, o Options) error { return task.Run(ctx, NewTask(o), o.Here, o.Logger) }

func (o Options) checkExperiments(ctx context.Context) error {
	experiments, err := o.Experiments.Experiments(ctx)
	if err != nil {
		return err
	}
	var errs []error // a failed check must not prevent the checks of other experiments
	for _, e := range experiments {
		hasRampOrLimit := e.State == experiment.StateRunning && (len(e.Ramp) > 0 || e.MaxUnits > 0)
		isMonitored := func(m experiment.Metric) bool { return onHarm(e, m) != "" }
		if ctx.Err() != nil || !hasRampOrLimit && !slices.ContainsFunc(e.Metrics, isMonitored) {
			continue
		}
		// A conflict means that someone else changed the experiment first.
		if err := o.checkExperiment(ctx, e); err != nil && !errors.Is(err, experiment.ErrConflict) {
			errs = append(errs, fmt.Errorf("cannot check the guardrails and limits of experiment %q: %w", e.Key, err))
		}
	}
	return errors.Join(errs...)
}

// checkExperiment computes the report of e, and pauses e or switches it off if the report gives a reason to.
func (o Options) checkExperiment(ctx context.Context, e experiment.Experiment) error {
	r, err := o.Report(ctx, e.Key)
	if err != nil {
		return err
	}
	harms := Harms(e, r)
	if len(harms) > 0 {
		versions, err := o.Versions(ctx, e.Key)
		if err != nil {
			return err
		}
		harms = slices.DeleteFunc(harms, func(h Harm) bool { return isOverruled(h, e.Run, versions) })
	}
	step, reason := experiment.Step{To: experiment.StatePaused}, cmp.Or(reasonOf(harms), Why(e, r))
	if slices.ContainsFunc(harms, func(h Harm) bool { return h.Then == experiment.OnHarmSwitchOff }) {
		step = experiment.Step{SwitchOff: true}
	}
	if reason == "" {
		return nil
	}
	noted := experiment.WithNote(ctx, experiment.Note{Author: Author, Reason: reason})
	if _, err := o.Experiments.StepExperiment(noted, e.Key, step, e.Version); err != nil {
		return err
	}
	if step.SwitchOff {
		o.Logger.WarnContext(ctx, "automatically switched off an experiment (kill switch)", "experiment", e.Key, "reason", reason)
	} else {
		o.Logger.WarnContext(ctx, "automatically paused an experiment", "experiment", e.Key, "reason", reason)
	}
	return nil
}

// Why returns the reason to pause a running experiment other than a guardrail violation: the enrollment limit or, if the experiment
// has a ramp, a sample ratio mismatch. It returns "" if there is no such reason.
func Why(e experiment.Experiment, r content.Report) string {
	var assigned int64
	for _, t := range r.Treatments {
		assigned += t.Assigned
	}
	switch s := r.SRM; {
	case e.State != experiment.StateRunning:
	case e.MaxUnits > 0 && assigned >= e.MaxUnits:
		return fmt.Sprintf("the experiment has %d units and has reached its enrollment limit of %d (max_units)", assigned, e.MaxUnits)
	case len(e.Ramp) > 0 && s.Statistic.Defined && stats.Watched(s.Statistic.Value, s.DF, assigned) < srmAlpha:
		return "the group sizes do not match the weights: sample ratio mismatch (SRM)"
	}
	return ""
}
