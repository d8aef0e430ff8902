package display

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/experiment"
)

// FormatChange formats a change with the +, - and ~ markers that xpd apply uses.
func FormatChange(c experiment.Change) string {
	from, to := formatUnescapedJSON(c.From), formatUnescapedJSON(c.To)
	text := fmt.Sprintf("~ %s: %s → %s", c.Field, from, to)
	switch paths := c.ListChangedPaths(); {
	case len(paths) > 0:
		parts := make([]string, len(paths))
		for i, p := range paths {
			parts[i] = output.OneLine(p.Describe())
		}
		text = fmt.Sprintf("~ %s: %s", c.Field, strings.Join(parts, ", "))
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

// formatUnescapedJSON encodes v as JSON without escaping HTML characters such as < and &.
func formatUnescapedJSON(v any) string {
	var b strings.Builder
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	_ = enc.Encode(v) // v was decoded from JSON, so encoding cannot fail.
	return strings.TrimSpace(b.String())
}

// PrintChanges prints each change of a definition on its own line.
func PrintChanges(w io.Writer, changes []experiment.Change) {
	for _, change := range changes {
		fmt.Fprintln(w, FormatChange(change))
	}
}

// PrintImpact prints one line for each pair of an old and a new value of a flag, each flag that loses its guard, and each
// canceled review.
func PrintImpact(w io.Writer, indent string, i experiment.Impact) {
	if i.Guardrail != "" {
		fmt.Fprintf(w, "%swarning: %s\n", indent, output.OneLine(i.Guardrail))
	}
	for _, warning := range i.Warnings {
		fmt.Fprintf(w, "%swarning: %s\n", indent, output.OneLine(warning))
	}
	for _, flag := range i.Unguarded {
		fmt.Fprintf(w, "%simpact: later changes of %s no longer need approval\n", indent, flag)
	}
	for _, r := range i.Canceled {
		fmt.Fprintf(w, "%simpact: the change cancels %s\n", indent, r.Describe())
	}
	for _, f := range i.Flags {
		printFlagImpact(w, indent, f)
	}
}

// printFlagImpact prints one line for each pair of values. The groups of the pairs that have several groups follow.
func printFlagImpact(w io.Writer, indent string, f experiment.FlagImpact) {
	printLine := func(prefix, text string, at time.Time) {
		if !at.IsZero() {
			text += ", from " + at.Local().Format("2006-01-02 15:04")
		}
		fmt.Fprintln(w, indent+prefix+output.OneLine(text))
	}
	var groups []experiment.ValueMove
	for _, p := range f.ListPairs() {
		text := p.Describe()
		if moves := f.ListMoves(p); p.Groups == 1 && len(moves) == 1 {
			text = moves[0].Describe()
		} else {
			groups = append(groups, moves...)
		}
		printLine("impact: "+f.Flag+" changes ", text, p.At)
	}
	for _, m := range groups {
		printLine("    group: ", m.Describe(), m.At)
	}
	if f.Omitted > 0 {
		fmt.Fprintf(w, "%s    groups that are not listed: %d\n", indent, f.Omitted)
	}
}
