package experimentcmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/display"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/targetcmd"
	"github.com/xpd-platform/xpd/experiment"
)

// Experiment groups the everyday commands for experiments.
type Experiment struct {
	List listExperimentsCmd `cmd:"" help:"List experiments."`
	Show showExperimentCmd  `cmd:"" help:"Show an experiment's definition in the format of xpd apply."`

	Versions experimentVersionsCmd `cmd:"" help:"List an experiment's versions with their authors and reasons."`

	Start     stepCmd `cmd:"" help:"Start a draft experiment."`
	Pause     stepCmd `cmd:"" help:"Pause enrollment. Enrolled units keep their treatments."`
	Resume    stepCmd `cmd:"" help:"Resume enrollment in a paused experiment."`
	Stop      stopCmd `cmd:"" help:"Stop an experiment, and optionally ship a treatment."`
	Ship      shipCmd `cmd:"" help:"Stop an experiment, and roll a treatment out through its flags." detail:"Each flag that the treatment sets gets a rule for the tested audience. Run the command again to change the percentage of these rules. A lower percentage cancels their scheduled steps."`
	Archive   stepCmd `cmd:"" help:"Archive an experiment. Its results stay available."`
	SwitchOff stepCmd `cmd:"" help:"Stop serving all treatments immediately (kill switch)."`
	SwitchOn  stepCmd `cmd:"" help:"Serve treatments again after switch-off."`
	NewRun    stepCmd `cmd:"" help:"Start a new run, which assigns all units again." detail:"The results of earlier runs stay available."`

	Agree    approveCmd          `cmd:"" name:"approve" aliases:"agree" help:"Approve a version of an experiment, or show its approvals."`
	Reject   rejectCmd           `cmd:"" help:"Reject a version of an experiment, with a comment for its author." detail:"The version cannot go live, whoever else approves it, until you approve it. A new version is reviewed on its own."`
	Conclude concludeCmd         `cmd:"" help:"Write, show or delete the conclusion of a stopped experiment." detail:"Each run has its own conclusion. Share links to the run show the text."`
	Delete   deleteExperimentCmd `cmd:"" help:"Delete an experiment that never ran, with its versions."`
}

type listExperimentsCmd struct {
	State string   `placeholder:"STATE" help:"List only experiments in this state: draft, running, paused, stopped or archived."`
	Tag   []string `placeholder:"TAG" help:"List only experiments that have this tag. Repeat the flag to require several tags."`

	command.ServiceFlags
}

// Run lists the experiments.
func (c *listExperimentsCmd) Run(ctx context.Context, s command.Streams) error {
	var flags experiment.FlagList
	experiments, err := command.CallService(ctx, c.ServiceFlags, s, func(ctx context.Context, cl *client.Client) ([]client.Experiment, error) {
		found, err := cl.Experiments(ctx, experiment.State(c.State))
		if err == nil && !c.JSON {
			flags, _ = cl.Flags().List(ctx, experiment.DefaultStaleDays) // An older node has no flags.
		}
		return found, err
	})
	if err != nil {
		return err
	}
	for _, tag := range c.Tag {
		experiments = slices.DeleteFunc(experiments, func(e client.Experiment) bool { return !e.HasTag(strings.TrimSpace(tag)) })
	}
	t := output.NewTable("EXPERIMENT", "STATE", "RUN", "SINCE", "LAYER", "TREATMENTS", "TAGS")
	for _, e := range experiments {
		state, run, since := string(e.State), "-", "-"
		if e.SwitchedOff {
			state += ", off"
		} else if slices.ContainsFunc(flags.Flags, func(f experiment.FlagStatus) bool { return f.SwitchedOff && slices.Contains(f.Experiments, e.Key) }) {
			state += ", flag off"
		}
		if e.Run != nil {
			run, since = fmt.Sprint(e.Run.No), e.Run.StartedAt.Local().Format("2006-01-02 15:04")
		}
		t.AddRow(e.Key, state, run, since, e.Layer, len(e.Treatments), cmp.Or(strings.Join(e.Tags, ", "), "-"))
	}
	return output.Print(s.Out, c.JSON, append([]client.Experiment{}, experiments...), t.Write)
}

type showExperimentCmd struct {
	Key string `arg:"" help:"Key of the experiment."`

	command.ServiceFlags
}

// Run prints the experiment's definition and state, with the fields in the order of the API.
func (c *showExperimentCmd) Run(ctx context.Context, s command.Streams) error {
	e, err := command.CallService(ctx, c.ServiceFlags, s, func(ctx context.Context, cl *client.Client) (client.Experiment, error) {
		return cl.Experiment(ctx, c.Key)
	})
	if err != nil {
		return err
	}
	if c.JSON {
		return output.JSON(s.Out, e)
	}
	return display.PrintYAML(s.Out, struct {
		experiment.Definition
		State experiment.State `json:"state"`
	}{e.Definition, e.State})
}

// stepCmd performs the lifecycle step that its subcommand name selects, such as start or pause.
type stepCmd struct {
	Key string `arg:"" help:"Key of the experiment."`

	stepFlags
}

// Run performs the step and prints the experiment's new state.
func (c *stepCmd) Run(ctx context.Context, s command.Streams, parsed *kong.Context) error {
	step := client.Step(parsed.Selected().Name)
	return c.runStep(ctx, s, func(ctx context.Context, cl *client.Client) (client.Experiment, error) {
		version := int64(0)        // 0 applies the step to whichever version is current.
		if step == client.NewRun { // Pin the version so that a retried request cannot start a second run.
			e, err := cl.Experiment(ctx, c.Key)
			if err != nil {
				return e, err
			}
			version = e.Version
		}
		return cl.MoveExperiment(ctx, c.Key, step, version)
	})
}

// runStep calls step with --reason and --dry-run applied, and prints the experiment's resulting state.
func (c *stepFlags) runStep(ctx context.Context, s command.Streams, step func(context.Context, *client.Client) (client.Experiment, error)) error {
	e, err := command.CallService(c.withNote(ctx), c.ServiceFlags, s, step)
	if err != nil {
		return err
	}
	for _, w := range e.Warnings {
		fmt.Fprintln(s.Err, "warning:", w)
	}
	off := ""
	if e.SwitchedOff {
		off = ", and switched off"
	}
	if c.DryRun {
		return output.DryRun(s.Out, c.JSON, fmt.Sprintf("set the state of experiment %s to %s%s", e.Key, e.State, cmp.Or(off, describeOutcome(e))))
	}
	return output.Printf(s.Out, c.JSON, e, "%s is %s%s\n", e.Key, e.State, cmp.Or(off, describeOutcome(e)))
}

// describeOutcome says which treatments a stopped experiment still serves. It returns "" if there are none.
func describeOutcome(e client.Experiment) string {
	switch o := e.Outcome; {
	case e.State != experiment.StateStopped:
		return ""
	case o.ShipsToEveryone():
		return ", and ships " + o.Ship + " to everyone"
	case o.Ship != "":
		return ", and ships " + o.Ship + " to the tested audience"
	case o.Keep:
		return ", and units keep their treatments"
	}
	return ""
}

type stopCmd struct {
	Key  string `arg:"" help:"Key of the experiment."`
	Ship string `xor:"then" placeholder:"TREATMENT" help:"Ship this treatment to all units. With --tested-audience, or if the treatment sets a flag, ship it only to the tested audience. An earlier rollout of the treatment keeps its percentage."`
	Keep bool   `xor:"then" help:"Let enrolled units keep their treatments."`

	ServeNothing   bool `xor:"then" help:"Stop serving treatments that an earlier stop shipped or kept."`
	TestedAudience bool `help:"With --ship: keep the experiment's domain, targeting rule and prerequisites."`

	stepFlags
}

// Run stops the experiment. Without --ship or --keep, no unit gets a treatment, unless an earlier stop chose otherwise.
func (c *stopCmd) Run(ctx context.Context, s command.Streams) error {
	return c.runStep(ctx, s, func(ctx context.Context, cl *client.Client) (client.Experiment, error) {
		outcome := experiment.Outcome{Ship: c.Ship, Keep: c.Keep, TestedAudience: c.TestedAudience}
		if outcome == (experiment.Outcome{}) && !c.ServeNothing { // Keep any outcome that an earlier stop chose.
			return cl.MoveExperiment(ctx, c.Key, client.Stop, 0)
		}
		return cl.StopExperiment(ctx, c.Key, outcome, 0)
	})
}

type deleteExperimentCmd struct {
	Key string `arg:"" help:"Key of the experiment."`

	Reason string `placeholder:"TEXT" help:"Reason for the deletion, recorded in the node's log."`

	command.ChangeFlags
	command.ServiceFlags
}

// Run deletes the experiment.
func (c *deleteExperimentCmd) Run(ctx context.Context, s command.Streams) error {
	ctx = experiment.WithNote(ctx, experiment.Note{Reason: c.Reason, DryRun: c.DryRun})
	out, err := command.CallService(ctx, c.ServiceFlags, s, func(ctx context.Context, cl *client.Client) (map[string]string, error) {
		return map[string]string{"deleted": c.Key}, cl.DeleteExperiment(ctx, c.Key)
	})
	if err != nil {
		return err
	}
	if c.DryRun {
		return output.DryRun(s.Out, c.JSON, "delete the experiment "+c.Key+" and its versions")
	}
	return output.Printf(s.Out, c.JSON, out, "deleted experiment %s\n", c.Key)
}

// stepFlags are the flags of commands that change an experiment's state.
type stepFlags struct {
	command.ChangeFlags

	Reason string `placeholder:"TEXT" help:"Reason for the change, recorded in the experiment's version history."`

	command.ServiceFlags
}

// withNote returns a context that makes the client send --reason and --dry-run.
// An experiment.Note is the context value that carries these two options.
func (c *stepFlags) withNote(ctx context.Context) context.Context {
	return experiment.WithNote(ctx, experiment.Note{Reason: c.Reason, DryRun: c.DryRun})
}

type experimentVersionsCmd struct {
	Key string `arg:"" help:"Key of the experiment."`

	command.ServiceFlags
}

// Run prints the newest version first.
func (c *experimentVersionsCmd) Run(ctx context.Context, s command.Streams) error {
	return targetcmd.PrintVersions(ctx, &c.ServiceFlags, s, func(ctx context.Context, cl *client.Client) ([]client.Version, error) {
		return cl.Versions().List(ctx, c.Key)
	}, func(v client.Version) client.TargetVersion {
		for _, p := range v.FlagKillSwitches {
			v.Changes = append(v.Changes, experiment.Change{Field: "kill switch", To: p.Describe(func(t time.Time) string { return t.Local().Format("2006-01-02 15:04") })})
		}
		return client.TargetVersion{Version: v.Version, At: v.At, Author: v.Author, Reason: v.Reason, Changes: v.Changes}
	})
}
