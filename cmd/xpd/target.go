package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/yamlfile"
)

// targetCmd shows domains, layers or segments, which determine the audience of experiments. The subcommand's name
// selects the kind.
type targetCmd struct {
	List     listTargetsCmd    `cmd:"" help:"List all ${kind}s."`
	Show     showTargetCmd     `cmd:"" help:"Show a ${kind}'s definition in the format of xpd apply."`
	Versions targetVersionsCmd `cmd:"" help:"List a ${kind}'s versions with their authors and reasons."`
}

func targetKind(called *kong.Context) experiment.TargetKind {
	return experiment.TargetKind(called.Selected().Parent.Name)
}

// target is a domain, layer or segment, with a one-line summary for lists.
type target struct {
	key, summary, description string
	definition                any
}

func fetchTargets(ctx context.Context, c *client.Client, kind experiment.TargetKind) ([]target, error) {
	switch kind {
	case experiment.TargetDomain:
		all, err := c.Targets().Domains(ctx)
		return mapTargets(all, domainTarget), err
	case experiment.TargetLayer:
		all, err := c.Layers(ctx)
		return mapTargets(all, layerTarget), err
	case experiment.TargetSegment:
		all, err := c.Targets().Segments(ctx)
		return mapTargets(all, segmentTarget), err
	}
	return nil, fmt.Errorf("unknown kind %q", kind)
}

func mapTargets[T any](all []T, convert func(T) target) []target {
	out := make([]target, len(all))
	for i, t := range all {
		out[i] = convert(t)
	}
	return out
}

func domainTarget(d experiment.Domain) target {
	what := "everybody"
	if d.Parent != "" {
		what = fmt.Sprintf("%g %% of %s", percentOf(d.Slots), d.Parent)
	}
	if d.Holdout > 0 {
		what += fmt.Sprintf(", %g %% held out", 100*float64(d.Holdout)/experiment.SlotCount)
	}
	d.Version, d.CreatedAt, d.UpdatedAt = 0, time.Time{}, time.Time{}
	return target{d.Key, what, d.Description, d}
}

func layerTarget(l client.Layer) target {
	what := "divides " + l.UnitType + "s"
	definition := map[string]string{"key": l.Key, "unit_type": l.UnitType}
	if l.Domain != "" {
		what += " of " + l.Domain
		definition["domain"] = l.Domain
	}
	return target{l.Key, what, "", definition}
}

func segmentTarget(g experiment.Segment) target {
	what := g.Rule
	if g.Listed > 0 {
		what = fmt.Sprintf("%d listed", g.Listed)
		if g.Rule != "" {
			what += " or " + g.Rule
		}
	}
	return target{g.Key, what, g.Description, map[string]string{"key": g.Key, "description": g.Description, "rule": g.Rule}}
}

func percentOf(slots []experiment.SlotRange) float64 {
	n := 0
	for _, s := range slots {
		n += s.To - s.From
	}
	return 100 * float64(n) / experiment.SlotCount
}

type listTargetsCmd struct{ serviceFlags }

// Run lists the domains, layers or segments.
func (c *listTargetsCmd) Run(ctx context.Context, s streams, called *kong.Context) error {
	all, err := callService(ctx, c.serviceFlags, s, func(ctx context.Context, cl *client.Client) ([]target, error) {
		return fetchTargets(ctx, cl, targetKind(called))
	})
	if err != nil {
		return err
	}
	t, definitions := output.NewTable("KEY", "WHO", "DESCRIPTION"), make([]any, len(all))
	for i, one := range all {
		t.AddRow(one.key, one.summary, one.description)
		definitions[i] = one.definition
	}
	return output.Print(s.out, c.JSON, definitions, t.Write)
}

type showTargetCmd struct {
	Key string `arg:"" help:"Key of the ${kind}."`

	serviceFlags
}

// Run prints one definition. The YAML is a one-element list under the key that xpd apply expects.
func (c *showTargetCmd) Run(ctx context.Context, s streams, called *kong.Context) error {
	kind := targetKind(called)
	all, err := callService(ctx, c.serviceFlags, s, func(ctx context.Context, cl *client.Client) ([]target, error) {
		return fetchTargets(ctx, cl, kind)
	})
	if err != nil {
		return err
	}
	i := slices.IndexFunc(all, func(t target) bool { return t.key == c.Key })
	if i < 0 {
		return fmt.Errorf("there is no %s %q", kind, c.Key)
	}
	if c.JSON {
		return output.JSON(s.out, all[i].definition)
	}
	return printYAML(s.out, map[string]any{string(kind) + "s": []any{all[i].definition}})
}

// printYAML writes v as YAML, with the fields in the order of its JSON encoding.
func printYAML(w io.Writer, v any) error {
	node, err := yamlfile.ToNode(v)
	if err != nil {
		return err
	}
	return yamlfile.Write(w, node)
}

type targetVersionsCmd struct {
	Key string `arg:"" help:"Key of the ${kind}."`

	serviceFlags
}

// Run prints the newest version first.
func (c *targetVersionsCmd) Run(ctx context.Context, s streams, called *kong.Context) error {
	return printVersions(ctx, &c.serviceFlags, s, func(ctx context.Context, cl *client.Client) ([]client.TargetVersion, error) {
		return cl.Targets().Versions(ctx, targetKind(called), c.Key)
	}, func(v client.TargetVersion) client.TargetVersion { return v })
}

type experimentVersionsCmd struct {
	Key string `arg:"" help:"Key of the experiment."`

	serviceFlags
}

// Run prints the newest version first.
func (c *experimentVersionsCmd) Run(ctx context.Context, s streams) error {
	return printVersions(ctx, &c.serviceFlags, s, func(ctx context.Context, cl *client.Client) ([]client.Version, error) {
		return cl.Versions().List(ctx, c.Key)
	}, func(v client.Version) client.TargetVersion {
		return client.TargetVersion{Version: v.Version, At: v.At, Author: v.Author, Reason: v.Reason, Changes: v.Changes}
	})
}

func printVersions[T any](
	ctx context.Context, c *serviceFlags, s streams, list func(context.Context, *client.Client) ([]T, error), plain func(T) client.TargetVersion,
) error {
	all, err := callService(ctx, *c, s, list)
	if err != nil {
		return err
	}
	if c.JSON {
		return output.JSON(s.out, all)
	}
	for _, one := range all {
		v := plain(one)
		line := fmt.Sprintf("version %d, %s", v.Version, v.At.Local().Format("2006-01-02 15:04"))
		if v.Author != "" {
			line += ", by " + v.Author
		}
		if v.Reason != "" {
			line += ": " + v.Reason
		}
		fmt.Fprintln(s.out, line)
		for _, change := range v.Changes {
			fmt.Fprintln(s.out, "   ", changeText(change))
		}
	}
	return nil
}

// plainJSON encodes v as JSON without escaping HTML characters such as < and &.
func plainJSON(v any) string {
	var b strings.Builder
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	_ = enc.Encode(v) // v was decoded from JSON, so encoding cannot fail.
	return strings.TrimSpace(b.String())
}

// changeText formats a change with the +, - and ~ markers that xpd apply uses.
func changeText(c experiment.Change) string {
	from, to := plainJSON(c.From), plainJSON(c.To)
	text := fmt.Sprintf("~ %s: %s → %s", c.Field, from, to)
	switch {
	case c.From == nil:
		text = fmt.Sprintf("+ %s: %s", c.Field, to)
	case c.To == nil:
		text = fmt.Sprintf("- %s: %s", c.Field, from)
	}
	if c.Effect == experiment.EffectBias {
		text += " (bias)"
	}
	return text
}
