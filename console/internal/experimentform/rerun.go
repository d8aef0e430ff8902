package experimentform

import (
	"context"
	"fmt"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
)

// saveAsNewRun saves a change and starts a new run. It stops the current run first, so that the run's results keep the
// old definition. Units keep their treatments until the new run starts.
//
// If the change or the new run fails after the stop, saveAsNewRun adds the failure to p.General and returns a nil error.
func (p *formPage) saveAsNewRun(ctx context.Context, v *web.Visit, def experiment.Definition) (client.Experiment, error) {
	note := experiment.Note{Reason: p.Reason, AcceptBias: true, DryRun: true}
	e, err := v.API.ReviseExperiment(experiment.WithNote(ctx, note), def, p.Version)
	if err != nil {
		return e, err
	}
	note.AcceptBias = false
	if e, err = v.API.MoveExperiment(experiment.WithNote(ctx, note), def.Key, client.NewRun, p.Version); err != nil {
		return e, err
	}
	note.DryRun = false
	ctx = experiment.WithNote(ctx, note)
	if e = *p.Was; e.State.Live() {
		if e, err = v.API.StopExperiment(ctx, def.Key, experiment.Outcome{Keep: true}, p.Version); err != nil {
			return e, err
		}
	}
	note.AcceptBias = true
	if e, err = v.API.ReviseExperiment(experiment.WithNote(ctx, note), def, e.Version); err == nil {
		e, err = v.API.MoveExperiment(ctx, def.Key, client.NewRun, e.Version)
	}
	if err != nil {
		detail := err.Error()
		if problem, ok := web.AsProblem(err); ok {
			detail = web.ProblemText(problem)
		}
		p.General = append(p.General,
			fmt.Sprintf("The run was stopped, but the new run did not start: %s Open the experiment and click “Start new run”.", display.Sentence(detail)))
	}
	return e, nil
}
