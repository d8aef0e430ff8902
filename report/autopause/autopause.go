// Package autopause pauses experiments that should not take more units by themselves: while
// traffic grows by a ramp, if the split does not match the weights or if a
// guardrail is hurt, and in any case once an experiment has all the units that it wants. A guardrail
// that says so pauses its experiment, or switches it off, at any time.
//
// Paused, an experiment takes nobody new and units keep their treatments, so that a false
// alarm costs time only. Whoever lets it go on has the last word on that harm, for that run.
//
// Its names are for xpd's own use and may change: see docs/compatibility.md.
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
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats"
)

// Author is who the history says has paused an experiment.
const Author = "xpd"

// Bounds of the chance that an experiment which is well is ever paused.
const (
	splitAlpha     = 0.001
	guardrailAlpha = 0.01
)

// Experiments finds and pauses them.
type Experiments interface {
	Experiments(ctx context.Context) ([]experiment.Experiment, error)
	StepExperiment(ctx context.Context, key string, s experiment.Step, version int64) (experiment.Experiment, error)
}

// Options is what a watch is made of. All are required.
type Options struct {
	Experiments Experiments
	Versions    func(ctx context.Context, key string) ([]experiment.Version, error)
	Report      func(ctx context.Context, key string) (content.Report, error)
	Here        func() bool // whether this node is the one that watches
	Every       time.Duration
	Logger      *slog.Logger
}

// Run watches until ctx ends. Reports of large experiments take long: it rests twenty times as
// long as it worked.
func Run(ctx context.Context, o Options) error {
	const rest = 20
	poll.Every(ctx, o.Every, rest, func(ctx context.Context) {
		if !o.Here() {
			return
		}
		if err := o.look(ctx); err != nil && ctx.Err() == nil {
			o.Logger.WarnContext(ctx, "experiments are not watched now", "error", err)
		}
	})
	return nil
}

func (o Options) look(ctx context.Context) error {
	all, err := o.Experiments.Experiments(ctx)
	if err != nil {
		return err
	}
	var errs []error // one that cannot be looked at must not leave the others unwatched
	for _, e := range all {
		bounded := e.State == experiment.StateRunning && (len(e.Ramp) > 0 || e.MaxUnits > 0)
		if ctx.Err() != nil || !bounded && !slices.ContainsFunc(e.Metrics, func(m experiment.Metric) bool { return onHarm(e, m) != "" }) {
			continue
		}
		if err := o.lookAt(ctx, e); err != nil && !errors.Is(err, experiment.ErrConflict) { // else somebody was faster
			errs = append(errs, fmt.Errorf("%s: %w", e.Key, err))
		}
	}
	return errors.Join(errs...)
}

func (o Options) lookAt(ctx context.Context, e experiment.Experiment) error {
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
		harms = slices.DeleteFunc(harms, func(h Harm) bool { return overruled(h, e.Run, versions) })
	}
	step, why := experiment.Step{To: experiment.StatePaused}, cmp.Or(reasonOf(harms), Why(e, r))
	if slices.ContainsFunc(harms, func(h Harm) bool { return h.Then == experiment.OnHarmSwitchOff }) {
		step = experiment.Step{SwitchOff: true}
	}
	if why == "" {
		return nil
	}
	noted := experiment.WithNote(ctx, experiment.Note{Author: Author, Reason: why})
	if _, err := o.Experiments.StepExperiment(noted, e.Key, step, e.Version); err != nil {
		return err
	}
	if step.SwitchOff {
		o.Logger.WarnContext(ctx, "switched an experiment off", "experiment", e.Key, "reason", why)
	} else {
		o.Logger.WarnContext(ctx, "paused an experiment", "experiment", e.Key, "reason", why)
	}
	return nil
}

// Why returns what speaks against enrolling more units, apart from Harms, or "".
func Why(e experiment.Experiment, r content.Report) string {
	var assigned int64
	for _, t := range r.Treatments {
		assigned += t.Assigned
	}
	switch s := r.SRM; {
	case e.State != experiment.StateRunning:
	case e.MaxUnits > 0 && assigned >= e.MaxUnits:
		return fmt.Sprintf("it has %d units, and was to have %d", assigned, e.MaxUnits)
	case len(e.Ramp) > 0 && s.Statistic.Defined && stats.Watched(s.Statistic.Value, s.DF, assigned) < splitAlpha:
		return "its split does not match the weights (sample ratio mismatch)"
	}
	return ""
}
