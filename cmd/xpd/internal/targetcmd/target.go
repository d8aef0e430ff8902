package targetcmd

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/alecthomas/kong"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/display"
	"github.com/xpd-platform/xpd/experiment"
)

// Target shows domains, layers or segments, which determine the audience of experiments. The subcommand's name
// selects the kind.
type Target struct {
	List     listTargetsCmd `cmd:"" help:"List all ${kind}s."`
	Show     showTargetCmd  `cmd:"" help:"Show a ${kind}'s definition in the format of xpd apply."`
	Versions TargetVersions `cmd:"" help:"List a ${kind}'s versions with their authors and reasons."`
}

// Segment adds restoring and deletion to the commands of Target.
type Segment struct {
	Target

	Restore restoreSegmentCmd `cmd:"" help:"Restore the rule and the description of an earlier version." detail:"The list of IDs stays unchanged."`
	Delete  deleteSegmentCmd  `cmd:"" help:"Delete a segment that no rule uses, with its list of IDs."`
}

type deleteSegmentCmd struct {
	Key    string `arg:"" help:"Key of the segment."`
	Reason string `placeholder:"TEXT" help:"Reason for the deletion, recorded in the node's log."`

	command.VersionCondition
	command.ChangeFlags
	command.ServiceFlags
}

// Run deletes the segment.
func (c *deleteSegmentCmd) Run(ctx context.Context, s command.Streams) error {
	ctx = experiment.WithNote(ctx, experiment.Note{Reason: c.Reason, DryRun: c.DryRun})
	return command.RunDeletion(ctx, c.ServiceFlags, s, "the segment", c.Key, func(ctx context.Context, cl *client.Client) error {
		return cl.Targets().DeleteSegment(c.ExpectVersion(ctx), c.Key)
	})
}

// targetKind returns the kind that the command line names: domain, layer, segment or flag.
func targetKind(parsed *kong.Context) experiment.TargetKind {
	return experiment.TargetKind(parsed.Selected().Parent.Name)
}

// target is a domain, layer or segment. summary describes its audience in one line, and definition is printed as JSON or YAML.
type target struct {
	key, summary, description string
	definition                any
}

func fetchTargets(ctx context.Context, c *client.Client, kind experiment.TargetKind) ([]target, error) {
	switch kind {
	case experiment.TargetDomain:
		definitions, err := c.Targets().Domains(ctx)
		return mapTargets(definitions, domainTarget), err
	case experiment.TargetLayer:
		definitions, err := c.Layers(ctx)
		return mapTargets(definitions, layerTarget), err
	case experiment.TargetSegment:
		definitions, err := c.Targets().Segments(ctx)
		return mapTargets(definitions, segmentTarget), err
	case experiment.TargetFlag: // Flags have their own list and show commands.
	}
	return nil, fmt.Errorf("unknown kind %q", kind)
}

func mapTargets[T any](definitions []T, convert func(T) target) []target {
	out := make([]target, len(definitions))
	for i, t := range definitions {
		out[i] = convert(t)
	}
	return out
}

func domainTarget(d experiment.Domain) target {
	summary := "all units"
	if d.Parent != "" {
		summary = fmt.Sprintf("%g %% of %s", percentOf(d.Slots), d.Parent)
	}
	if d.Holdout > 0 {
		summary += fmt.Sprintf(", %g %% held out", 100*float64(d.Holdout)/experiment.SlotCount)
	}
	d.Version, d.CreatedAt, d.UpdatedAt = 0, time.Time{}, time.Time{}
	return target{d.Key, summary, d.Description, d}
}

func layerTarget(l client.Layer) target {
	summary := "randomizes " + l.UnitType + "s"
	definition := map[string]string{"key": l.Key, "unit_type": l.UnitType}
	if l.Domain != "" {
		summary += " in domain " + l.Domain
		definition["domain"] = l.Domain
	}
	return target{l.Key, summary, "", definition}
}

func segmentTarget(g experiment.Segment) target {
	summary := g.Rule
	if g.Listed > 0 {
		summary = fmt.Sprintf("%d listed IDs", g.Listed)
		if g.Rule != "" {
			summary += " or " + g.Rule
		}
	}
	return target{g.Key, summary, g.Description, map[string]string{"key": g.Key, "description": g.Description, "rule": g.Rule}}
}

// percentOf returns the share of traffic that the given traffic slots cover, in percent.
func percentOf(slots []experiment.SlotRange) float64 {
	n := 0
	for _, s := range slots {
		n += s.To - s.From
	}
	return 100 * float64(n) / experiment.SlotCount
}

type listTargetsCmd struct{ command.ServiceFlags }

// Run lists the domains, layers or segments.
func (c *listTargetsCmd) Run(ctx context.Context, s command.Streams, parsed *kong.Context) error {
	targets, err := command.CallService(ctx, c.ServiceFlags, s, func(ctx context.Context, cl *client.Client) ([]target, error) {
		return fetchTargets(ctx, cl, targetKind(parsed))
	})
	if err != nil {
		return err
	}
	t, definitions := output.NewTable("KEY", "AUDIENCE", "DESCRIPTION"), make([]any, len(targets))
	for i, entry := range targets {
		t.AddRow(entry.key, entry.summary, entry.description)
		definitions[i] = entry.definition
	}
	return output.Print(s.Out, c.JSON, definitions, t.Write)
}

type showTargetCmd struct {
	Key string `arg:"" help:"Key of the ${kind}."`

	command.ServiceFlags
}

// Run prints one definition. The YAML is a one-element list under the key that xpd apply expects.
func (c *showTargetCmd) Run(ctx context.Context, s command.Streams, parsed *kong.Context) error {
	kind := targetKind(parsed)
	targets, err := command.CallService(ctx, c.ServiceFlags, s, func(ctx context.Context, cl *client.Client) ([]target, error) {
		return fetchTargets(ctx, cl, kind)
	})
	if err != nil {
		return err
	}
	i := slices.IndexFunc(targets, func(t target) bool { return t.key == c.Key })
	if i < 0 {
		return fmt.Errorf("%s %q does not exist: run xpd %[1]s list to see the keys", kind, c.Key)
	}
	if c.JSON {
		return output.JSON(s.Out, targets[i].definition)
	}
	return display.PrintYAML(s.Out, map[string]any{string(kind) + "s": []any{targets[i].definition}})
}

// TargetVersions lists the versions of a layer, domain, segment or flag.
type TargetVersions struct {
	Key string `arg:"" help:"Key of the ${kind}."`

	command.ServiceFlags
}

// Run prints the newest version first.
func (c *TargetVersions) Run(ctx context.Context, s command.Streams, parsed *kong.Context) error {
	return PrintVersions(ctx, &c.ServiceFlags, s, func(ctx context.Context, cl *client.Client) ([]client.TargetVersion, error) {
		return cl.Targets().Versions(ctx, targetKind(parsed), c.Key)
	}, func(v client.TargetVersion) client.TargetVersion { return v })
}

// PrintVersions prints the version history that list returns. convert extracts the fields that the text output shows.
func PrintVersions[T any](
	ctx context.Context, c *command.ServiceFlags, s command.Streams, list func(context.Context, *client.Client) ([]T, error), convert func(T) client.TargetVersion,
) error {
	versions, err := command.CallService(ctx, *c, s, list)
	if err != nil {
		return err
	}
	if c.JSON {
		return output.JSON(s.Out, versions)
	}
	for _, entry := range versions {
		v := convert(entry)
		line := fmt.Sprintf("version %d, %s", v.Version, v.At.Local().Format("2006-01-02 15:04"))
		if v.Author != "" {
			line += ", by " + experiment.AuthorName(v.Author)
		}
		if v.Reason != "" {
			line += ": " + v.Reason
		}
		fmt.Fprintln(s.Out, line)
		for _, change := range v.Changes {
			fmt.Fprintln(s.Out, "   ", display.FormatChange(change))
		}
	}
	return nil
}

type restoreSegmentCmd struct {
	Key     string `arg:"" help:"Key of the segment."`
	Earlier int64  `arg:"" name:"version" help:"Number of the version, from xpd segment versions."`
	Reason  string `placeholder:"TEXT" help:"Reason for the change, recorded in the segment's history."`

	command.ChangeFlags
	command.ServiceFlags
}

// Run restores the version.
func (c *restoreSegmentCmd) Run(ctx context.Context, s command.Streams) error {
	ctx = experiment.WithNote(ctx, experiment.Note{Reason: c.Reason, DryRun: c.DryRun})
	g, err := command.CallService(ctx, c.ServiceFlags, s, func(ctx context.Context, cl *client.Client) (client.ChangedSegment, error) {
		return cl.Targets().RestoreSegment(ctx, c.Key, c.Earlier, 0)
	})
	if err != nil {
		return err
	}
	for _, w := range g.Warnings {
		fmt.Fprintln(s.Err, "warning:", w)
	}
	if !c.JSON {
		display.PrintChanges(s.Out, g.Changes)
	}
	if c.DryRun {
		return output.DryRun(s.Out, c.JSON, "save the segment "+c.Key)
	}
	return output.Printf(s.Out, c.JSON, g, "segment %s: version %d\n", g.Key, g.Version)
}
