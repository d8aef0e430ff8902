package flagcmd

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/clihelp"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/display"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/targetcmd"
	"github.com/xpd-platform/xpd/experiment"
)

// Flag groups the commands for feature flags. This file has the commands that only read.
type Flag struct {
	List      listFlagsCmd             `cmd:"" help:"List feature flags, and when each was last evaluated."`
	Show      showFlagCmd              `cmd:"" help:"Show a flag's definition in the format of xpd apply."`
	Versions  targetcmd.TargetVersions `cmd:"" help:"List a flag's versions with their authors and reasons."`
	Explain   explainFlagCmd           `cmd:"" help:"Explain which value a unit gets from a flag."`
	Proposals closedProposalsCmd       `cmd:"" name:"closed-proposals" help:"List a flag's rejected, withdrawn, replaced and discarded proposals, with their comments."`

	Create    createFlagCmd  `cmd:"" help:"Create a flag without rules." detail:"Add rules with xpd flag rollout, xpd apply or the console."`
	Rollout   rolloutFlagCmd `cmd:"" help:"Set the percentage of a rule, or roll the rule back with 0." detail:"The command replaces the rule's schedule. It adds a rule if the flag has no rules, or no rule with the condition of --when. Without --rule and --when, the command changes the flag's only rule, even if that rule has a condition. To add a rule for all units, pass --when with an empty value."`
	SwitchOff switchOffCmd   `cmd:"" help:"Give every unit the default value immediately (kill switch)."`
	SwitchOn  switchOnCmd    `cmd:"" help:"Apply the flag's rules and experiments again after switch-off."`
	Restore   restoreFlagCmd `cmd:"" help:"Restore the definition of an earlier version." detail:"The change needs approval like any other change. The kill switch stays unchanged."`
	Approve   approveFlagCmd `cmd:"" help:"Show or approve the proposed change of a flag."`
	Reject    rejectFlagCmd  `cmd:"" help:"Reject or withdraw the proposed change of a flag."`

	Stale  staleFlagsCmd `cmd:"" help:"List flags and shipped experiments that are ready for clean-up."`
	Delete deleteFlagCmd `cmd:"" help:"Delete an unused flag."`
}

func fetchFlags(ctx context.Context, c command.ServiceFlags, s command.Streams, staleDays int) (experiment.FlagList, error) {
	return command.CallService(ctx, c, s, func(ctx context.Context, cl *client.Client) (experiment.FlagList, error) {
		return cl.Flags().List(ctx, staleDays)
	})
}

func fetchFlag(ctx context.Context, c command.ServiceFlags, s command.Streams, key string) (experiment.FlagStatus, error) {
	return command.CallService(ctx, c, s, func(ctx context.Context, cl *client.Client) (experiment.FlagStatus, error) {
		return cl.Flags().Get(ctx, key)
	})
}

type listFlagsCmd struct {
	Owner string   `placeholder:"NAME" help:"List only the flags of this owner."`
	Tag   []string `placeholder:"TAG" help:"List only the flags that have this tag. Repeat the option to require several tags."`

	command.ServiceFlags
}

// Run lists the flags.
func (c *listFlagsCmd) Run(ctx context.Context, s command.Streams) error {
	list, err := fetchFlags(ctx, c.ServiceFlags, s, experiment.DefaultStaleDays)
	if err != nil {
		return err
	}
	list.Flags = slices.DeleteFunc(list.Flags, func(f experiment.FlagStatus) bool {
		hasOtherOwner := c.Owner != "" && !strings.EqualFold(f.Owner, c.Owner)
		isMissingTag := slices.ContainsFunc(c.Tag, func(tag string) bool { return !f.HasTag(tag) })
		return hasOtherOwner || isMissingTag
	})
	t := output.NewTable("FLAG", "STATUS", "DEFAULT", "RULES", "EXPERIMENTS", "LAST EVALUATED", "OWNER", "TAGS")
	for _, f := range list.Flags {
		evaluated := "never"
		if !f.EvaluatedAt.IsZero() {
			evaluated = f.EvaluatedAt.Local().Format("2006-01-02 15:04")
		}
		t.AddRow(f.Key, f.DescribeStatus(), f.Default.Abbreviate(), f.SummarizeRules(time.Now()), cmp.Or(strings.Join(f.Experiments, ", "), "-"), evaluated,
			cmp.Or(f.Owner, "-"), cmp.Or(strings.Join(f.Tags, ", "), "-"))
	}
	return output.Print(s.Out, c.JSON, list.Flags, t.Write)
}

type showFlagCmd struct {
	Key string `arg:"" help:"Key of the flag."`

	command.ServiceFlags
}

// Run prints the flag's definition. The status is a YAML comment, because xpd apply does not change the status.
func (c *showFlagCmd) Run(ctx context.Context, s command.Streams) error {
	f, err := fetchFlag(ctx, c.ServiceFlags, s, c.Key)
	if err != nil {
		return err
	}
	return output.Print(s.Out, c.JSON, f, func(w io.Writer) error {
		fmt.Fprintf(w, "# version %d, %s\n", f.Version, f.DescribeStatus())
		return display.PrintYAML(w, map[string]any{"flags": []any{f.FlagDefinition}})
	})
}

type explainFlagCmd struct {
	Key       string            `arg:"" help:"Key of the flag."`
	ID        string            `arg:"" help:"ID of the unit, such as a user ID."`
	Attribute map[string]string `short:"a" mapsep:"none" placeholder:"NAME=VALUE" help:"Attribute that the application sends. A value that is not JSON is a string. Repeatable."`

	command.ServiceFlags
}

// Run prints the unit's value, and the checks that led to the value.
func (c *explainFlagCmd) Run(ctx context.Context, s command.Streams) error {
	f, err := fetchFlag(ctx, c.ServiceFlags, s, c.Key)
	if err != nil {
		return err
	}
	q := client.Question{Unit: client.Unit{Type: f.UnitType, ID: c.ID}, Flags: []string{c.Key}, Attributes: map[string]any{}}
	for name, text := range c.Attribute {
		if err := clihelp.CheckUnambiguous(text); err != nil {
			return fmt.Errorf("--attribute %s: %w, or %q for text", name, err, text)
		}
		if q.Attributes[name] = text; json.Valid([]byte(text)) {
			q.Attributes[name] = json.RawMessage(text)
		}
	}
	found, err := command.CallService(ctx, c.ServiceFlags, s, func(ctx context.Context, cl *client.Client) ([]experiment.FlagDecision, error) {
		return cl.Flags().Explain(ctx, q)
	})
	if err != nil {
		return err
	}
	if len(found) == 0 || found[0].Source == experiment.SourceUnknownFlag {
		return fmt.Errorf("the flag %s gives no value yet: its status is %s", c.Key, f.DescribeStatus())
	}
	return output.Print(s.Out, c.JSON, found[0], func(w io.Writer) error {
		fmt.Fprintf(w, "%s is %s for %s %s (source: %s)\n", c.Key, found[0].Value.Literal(), f.UnitType, c.ID, found[0].Source)
		for _, step := range found[0].Steps {
			fmt.Fprintf(w, "  %s: %s\n", step.Check, output.OneLine(step.Found))
		}
		return nil
	})
}

type staleFlagsCmd struct {
	Days int `default:"30" placeholder:"N" help:"Number of days without a change after which a flag or an experiment can be stale."`

	command.ServiceFlags
}

// Run lists the stale flags and experiments.
func (c *staleFlagsCmd) Run(ctx context.Context, s command.Streams) error {
	list, err := fetchFlags(ctx, c.ServiceFlags, s, c.Days)
	if err != nil {
		return err
	}
	list.Flags = slices.DeleteFunc(list.Flags, func(f experiment.FlagStatus) bool { return f.Stale == "" })
	if len(list.Flags)+len(list.StaleExperiments) == 0 {
		return output.Printf(s.Out, c.JSON, list, "no flag or shipped experiment has been stale for %d days\n", c.Days)
	}
	t := output.NewTable("KIND", "KEY", "REASON")
	for _, f := range list.Flags {
		t.AddRow("flag", f.Key, f.Stale)
	}
	for _, e := range list.StaleExperiments {
		t.AddRow("experiment", e.Key, fmt.Sprintf("has shipped %s without a change since %s", e.Treatment, e.Since.Local().Format(time.DateOnly)))
	}
	return output.Print(s.Out, c.JSON, list, t.Write)
}
