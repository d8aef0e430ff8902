package main

import (
	"context"
	"fmt"
	"text/tabwriter"
	"time"

	"github.com/alecthomas/kong"
	"go.yaml.in/yaml/v3"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/clientflags"
	"github.com/xpd-platform/xpd/experiment"
)

// experimentCmd is what people do to experiments every day.
type experimentCmd struct {
	List listExperimentsCmd `cmd:"" help:"List all experiments."`
	Show showExperimentCmd  `cmd:"" help:"Print one as a file that xpd apply takes."`

	Versions experimentVersionsCmd `cmd:"" help:"Say who changed what, when and why."`

	Start     stepCmd `cmd:"" help:"Start a draft."`
	Pause     stepCmd `cmd:"" help:"Enrol nobody new; units keep their treatments."`
	Resume    stepCmd `cmd:"" help:"Enrol units again."`
	Stop      stopCmd `cmd:"" help:"End it."`
	Archive   stepCmd `cmd:"" help:"Put it away."`
	SwitchOff stepCmd `cmd:"" help:"Give nobody a treatment, at once."`
	SwitchOn  stepCmd `cmd:"" help:"Give units their treatments again."`
	NewRun    stepCmd `cmd:"" help:"Draw all units anew; the run before stays as it is."`

	Agree  agreeCmd            `cmd:"" help:"Agree to a version as the second person; without one, say who has."`
	Delete deleteExperimentCmd `cmd:"" help:"Delete one that never ran, with its versions."`
}

// service is how each of these commands reaches the cluster.
type service struct {
	Timeout time.Duration `default:"30s" help:"Give up after this long."`
	JSON    bool          `help:"Print JSON for scripts."`

	clientflags.Flags `envprefix:"XPD_"`
}

type listExperimentsCmd struct {
	State string `help:"Only those that are draft, running, paused, stopped or archived."`

	service
}

// Run prints a line for each.
func (c *listExperimentsCmd) Run(ctx context.Context, s streams) error {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	way, cl, err := openService(c.Flags, s)
	if err != nil {
		return err
	}
	all, err := cl.Experiments(ctx, experiment.State(c.State))
	if err != nil {
		return way.Explain(err)
	}
	if c.JSON {
		return printJSON(s.out, append([]client.Experiment{}, all...))
	}
	w := tabwriter.NewWriter(s.out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "EXPERIMENT\tSTATE\tRUN\tSINCE\tLAYER\tTREATMENTS")
	for _, e := range all {
		state, run, since := string(e.State), "-", "-"
		if e.SwitchedOff {
			state += ", off"
		}
		if e.Run != nil {
			run, since = fmt.Sprint(e.Run.No), e.Run.StartedAt.Local().Format("2006-01-02 15:04")
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%d\n", e.Key, state, run, since, e.Layer, len(e.Treatments))
	}
	return w.Flush()
}

type showExperimentCmd struct {
	Key string `arg:"" help:"Key of the experiment."`

	service
}

// Run prints the definition with its state, in the order of the API.
func (c *showExperimentCmd) Run(ctx context.Context, s streams) error {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	way, cl, err := openService(c.Flags, s)
	if err != nil {
		return err
	}
	e, err := cl.Experiment(ctx, c.Key)
	if err != nil {
		return way.Explain(err)
	}
	if c.JSON {
		return printJSON(s.out, e)
	}
	return printYAML(s.out, struct {
		experiment.Definition
		State experiment.State `json:"state"`
	}{e.Definition, e.State})
}

// block takes away the style of JSON.
func block(n *yaml.Node) {
	n.Style = 0
	for _, c := range n.Content {
		block(c)
	}
}

// stepCmd takes the step that the command is called after.
type stepCmd struct {
	Key string `arg:"" help:"Key of the experiment."`

	service
}

// Run takes the step.
func (c *stepCmd) Run(ctx context.Context, s streams, called *kong.Context) error {
	step := client.Step(called.Selected().Name)
	return c.take(ctx, s, func(ctx context.Context, cl *client.Client) (client.Experiment, error) {
		version := int64(0)
		if step == client.NewRun { // a second one is begun by a second call only
			e, err := cl.Experiment(ctx, c.Key)
			if err != nil {
				return e, err
			}
			version = e.Version
		}
		return cl.MoveExperiment(ctx, c.Key, step, version)
	})
}

func (c *service) take(ctx context.Context, s streams, step func(context.Context, *client.Client) (client.Experiment, error)) error {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	way, cl, err := openService(c.Flags, s)
	if err != nil {
		return err
	}
	e, err := step(ctx, cl)
	if err != nil {
		return way.Explain(err)
	}
	for _, w := range e.Warnings {
		fmt.Fprintln(s.err, "warning:", w)
	}
	if c.JSON {
		return printJSON(s.out, e)
	}
	off := ""
	if e.SwitchedOff {
		off = ", and switched off"
	}
	fmt.Fprintf(s.out, "%s is %s%s\n", e.Key, e.State, off)
	return nil
}

type stopCmd struct {
	Key  string `arg:"" help:"Key of the experiment."`
	Ship string `xor:"then" placeholder:"TREATMENT" help:"Everybody gets this treatment from then on."`
	Keep bool   `xor:"then" help:"Units keep the treatments that they have."`

	service
}

// Run stops the experiment. Without an outcome nobody gets a treatment.
func (c *stopCmd) Run(ctx context.Context, s streams) error {
	return c.take(ctx, s, func(ctx context.Context, cl *client.Client) (client.Experiment, error) {
		if c.Ship == "" && !c.Keep { // an outcome that was chosen before stays
			return cl.MoveExperiment(ctx, c.Key, client.Stop, 0)
		}
		return cl.StopExperiment(ctx, c.Key, experiment.Outcome{Ship: c.Ship, Keep: c.Keep}, 0)
	})
}

type deleteExperimentCmd struct {
	Key string `arg:"" help:"Key of the experiment."`

	service
}

// Run deletes the experiment.
func (c *deleteExperimentCmd) Run(ctx context.Context, s streams) error {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	way, cl, err := openService(c.Flags, s)
	if err != nil {
		return err
	}
	if err := client.DeleteExperiment(ctx, cl, c.Key); err != nil {
		return way.Explain(err)
	}
	if c.JSON {
		return printJSON(s.out, map[string]string{"deleted": c.Key})
	}
	fmt.Fprintln(s.out, c.Key, "is deleted")
	return nil
}
