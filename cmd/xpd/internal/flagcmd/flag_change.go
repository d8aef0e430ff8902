package flagcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/clihelp"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/display"
	"github.com/xpd-platform/xpd/experiment"
)

// flagChangeOptions are the argument and the options of all commands that change a feature flag.
type flagChangeOptions struct {
	Key    string `arg:"" help:"Key of the flag."`
	Reason string `placeholder:"TEXT" help:"Reason for the change, recorded in the flag's history or the node's log."`

	command.ChangeFlags
	command.ServiceFlags
}

func (c *flagChangeOptions) withNote(ctx context.Context) context.Context {
	return experiment.WithNote(ctx, experiment.Note{Reason: c.Reason, DryRun: c.DryRun})
}

// runChange calls change, and prints the resulting changes and status.
func (c *flagChangeOptions) runChange(ctx context.Context, s command.Streams, change func(context.Context, client.Flags) (experiment.FlagStatus, error)) error {
	f, err := command.CallService(c.withNote(ctx), c.ServiceFlags, s, func(ctx context.Context, cl *client.Client) (experiment.FlagStatus, error) {
		return change(ctx, cl.Flags())
	})
	if err != nil {
		return err
	}
	for _, w := range f.Warnings {
		fmt.Fprintln(s.Err, "warning:", w)
	}
	if !c.JSON {
		display.PrintChanges(s.Out, f.Changes)
	}
	if c.DryRun {
		return output.DryRun(s.Out, c.JSON, "save the flag "+c.Key)
	}
	return output.Printf(s.Out, c.JSON, f, "flag %s: version %d, %s\n", f.Key, f.Version, f.DescribeStatus())
}

type createFlagCmd struct {
	flagChangeOptions

	Type        experiment.FlagType `default:"boolean" enum:"boolean,string,number,json" placeholder:"TYPE" help:"Type of the flag's values: boolean, string, number or json (an object or an array)."`
	Default     *string             `placeholder:"VALUE" help:"Value if no rule matches, and while the flag is switched off. Required unless the type is boolean, whose default is false."`
	UnitType    string              `default:"user" placeholder:"TYPE" help:"Type of the units that rollouts divide."`
	Description string              `placeholder:"TEXT" help:"Purpose of the flag."`
	Owner       string              `placeholder:"NAME" help:"Team that owns the flag."`
	Tag         []string            `placeholder:"TAG" help:"Label for finding the flag. Repeatable."`
}

// Run creates the flag. It refuses to replace an existing flag.
func (c *createFlagCmd) Run(ctx context.Context, s command.Streams) (err error) {
	d := experiment.FlagDefinition{Key: c.Key, Type: c.Type, UnitType: c.UnitType, Description: c.Description, Owner: c.Owner, Tags: c.Tag}
	if d.Default, err = parseFlagValue(c.Type, "--default", c.Default, false); err != nil {
		return err
	}
	if err := d.Normalize().Validate(); err != nil {
		return err
	}
	return c.runChange(ctx, s, func(ctx context.Context, flags client.Flags) (experiment.FlagStatus, error) {
		f, err := flags.Get(ctx, c.Key)
		if p, ok := errors.AsType[*client.Problem](err); ok && p.Status == http.StatusNotFound {
			return flags.Put(ctx, d, 0)
		}
		if err == nil {
			err = fmt.Errorf("the flag %s already exists: change it with xpd flag rollout or xpd apply", c.Key)
		}
		return f, err
	})
}

// parseFlagValue parses the text of an option. Only a boolean flag can omit the option, and then gets booleanDefault.
func parseFlagValue(t experiment.FlagType, option string, text *string, booleanDefault bool) (experiment.Value, error) {
	if text != nil && t == experiment.FlagNumber {
		if err := clihelp.CheckUnambiguous(*text); err != nil {
			return experiment.Value{}, fmt.Errorf("%s: %w", option, err)
		}
	}
	switch {
	case text != nil:
		return t.ParseValue(option, *text)
	case t == experiment.FlagBoolean:
		return experiment.BoolValue(booleanDefault), nil
	}
	return experiment.Value{}, fmt.Errorf("%s is required for a flag of the type %s", option, t)
}

type switchOffCmd struct{ flagChangeOptions }

// Run activates the kill switch.
func (c *switchOffCmd) Run(ctx context.Context, s command.Streams) error {
	return c.runChange(ctx, s, func(ctx context.Context, flags client.Flags) (experiment.FlagStatus, error) {
		return flags.SwitchOff(ctx, c.Key)
	})
}

type switchOnCmd struct {
	flagChangeOptions
	command.VersionCondition
}

// Run releases the kill switch.
func (c *switchOnCmd) Run(ctx context.Context, s command.Streams) error {
	return c.runChange(ctx, s, func(ctx context.Context, flags client.Flags) (experiment.FlagStatus, error) {
		return flags.SwitchOn(c.ExpectVersion(ctx), c.Key)
	})
}

type approveFlagCmd struct {
	flagChangeOptions

	Proposal int64 `arg:"" optional:"" help:"ID of the proposal that you reviewed. Omit the ID to show the pending proposal."`
}

// Run approves or shows a proposal. Approving requires the ID, because the author may have replaced the proposal since the review.
func (c *approveFlagCmd) Run(ctx context.Context, s command.Streams) error {
	if c.Proposal != 0 {
		return c.runChange(ctx, s, func(ctx context.Context, flags client.Flags) (experiment.FlagStatus, error) {
			return flags.Approve(ctx, c.Key, c.Proposal)
		})
	}
	f, err := fetchFlag(ctx, c.ServiceFlags, s, c.Key)
	if err != nil {
		return err
	}
	if f.Proposal == nil {
		return output.Printf(s.Out, c.JSON, f, "the flag %s has no pending proposal\n", c.Key)
	}
	return output.Print(s.Out, c.JSON, f, func(w io.Writer) error {
		fmt.Fprintf(w, "proposal %d by %s: %s\n", f.Proposal.ID, f.Proposal.Author, f.Proposal.Reason)
		display.PrintChanges(w, f.Proposal.Changes)
		if f.SwitchedOff {
			fmt.Fprintln(w, "warning: the flag is switched off, so all units get its default")
		}
		if f.Proposal.Impact != nil {
			display.PrintImpact(w, "", *f.Proposal.Impact)
		}
		_, err := fmt.Fprintf(w, "to apply the change: xpd flag approve %s %d\n", c.Key, f.Proposal.ID)
		return err
	})
}

type rejectFlagCmd struct{ flagChangeOptions }

// Run moves the pending proposal to the history.
func (c *rejectFlagCmd) Run(ctx context.Context, s command.Streams) error {
	out := map[string]string{"deleted": c.Key} // Released scripts read this field.
	_, err := command.CallService(c.withNote(ctx), c.ServiceFlags, s, func(ctx context.Context, cl *client.Client) (experiment.FlagStatus, error) {
		f, err := cl.Flags().Get(ctx, c.Key)
		switch {
		case err != nil:
			return f, err
		case f.Proposal == nil:
			return f, fmt.Errorf("the flag %s has no pending proposal", c.Key)
		}
		return f, cl.Flags().Reject(ctx, c.Key)
	})
	switch {
	case err != nil:
		return err
	case c.DryRun:
		return output.DryRun(s.Out, c.JSON, "reject the proposal for the flag "+c.Key)
	}
	return output.Printf(s.Out, c.JSON, out, "rejected the proposal for the flag %s\n", c.Key)
}

type deleteFlagCmd struct {
	flagChangeOptions
	command.VersionCondition

	Force bool `help:"Delete the flag although an application evaluated it in the last 7 days."`
}

// Run deletes the flag.
func (c *deleteFlagCmd) Run(ctx context.Context, s command.Streams) error {
	return command.RunDeletion(c.withNote(ctx), c.ServiceFlags, s, "the flag", c.Key, func(ctx context.Context, cl *client.Client) error {
		return cl.Flags().Delete(c.ExpectVersion(ctx), c.Key, c.Force)
	})
}
