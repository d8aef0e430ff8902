package uploads

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/client/manifest"
	"github.com/xpd-platform/xpd/console/internal/changeview"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment/wire"
)

// comparison shows how uploaded definitions differ from this environment's definitions.
type comparison struct {
	Conflicts, Kept []divergence
	Steps           []comparedStep
	Combined        *changeview.ImpactView // the flags that several steps affect; nil if there are none
	AffectsFlags    bool
	Replaces        bool // a step replaces a change that was made in this environment
}

type divergence struct {
	wire.Divergence

	When string // empty if the time is unknown
}

// comparedStep is a step with the flags that it affects.
type comparedStep struct {
	wire.ApplyStep

	Fields   []comparedField
	Affected *changeview.ImpactView
	Cautions []string
}

// comparedField has the two values of a field. A value is empty if its side lacks the field.
type comparedField struct{ Path, Cluster, File string }

func newComparison(v *web.Visit, change manifest.Change) *comparison {
	c := &comparison{
		Conflicts: formatDivergences(v, change.Conflicts), Kept: formatDivergences(v, change.Kept),
		Combined: changeview.DescribeImpactIfRelevant(v, change.CombinedImpact(), false),
	}
	for _, step := range change.Steps {
		compared := comparedStep{ApplyStep: step, Affected: changeview.DescribeImpactIfRelevant(v, step.Impact, false)}
		for _, line := range step.Changes {
			compared.Fields = append(compared.Fields, parseChange(line))
		}
		for _, warning := range slices.DeleteFunc(slices.Clone(step.Warnings), changeview.IsImpactWarning) {
			if replaced, ok := strings.CutPrefix(warning, "replaces: "); ok {
				c.Replaces, warning = true, "this step replaces a change of this environment: "+strings.TrimSuffix(replaced, wire.MergeAdvice)
			}
			compared.Cautions = append(compared.Cautions, warning)
		}
		c.Steps, c.AffectsFlags = append(c.Steps, compared), c.AffectsFlags || compared.Affected.AffectsUnits()
	}
	return c
}

func formatDivergences(v *web.Visit, divergences []wire.Divergence) (out []divergence) {
	for _, d := range divergences {
		formatted := divergence{Divergence: d}
		if !d.At.IsZero() {
			formatted.When = display.DayAndTime(d.At, v.Zone)
		}
		out = append(out, formatted)
	}
	return out
}

// parseChange splits a line of wire.ApplyStep.Changes, whose values are JSON.
func parseChange(line string) comparedField {
	sign, rest, _ := strings.Cut(line, " ")
	path, values, _ := strings.Cut(rest, ": ")
	var old json.RawMessage
	switch {
	case sign == "-":
		return comparedField{Path: path, Cluster: values}
	case sign == "~" && json.NewDecoder(strings.NewReader(values)).Decode(&old) == nil:
		return comparedField{Path: path, Cluster: string(old), File: strings.TrimPrefix(values, string(old)+" → ")}
	}
	return comparedField{Path: path, File: values}
}
