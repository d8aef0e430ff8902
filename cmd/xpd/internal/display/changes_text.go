package display

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/experiment"
)

// FormatChange formats a change with the +, - and ~ markers that xpd apply uses.
func FormatChange(c experiment.Change) string {
	from, to := formatUnescapedJSON(c.From), formatUnescapedJSON(c.To)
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

// PrintImpact prints one line for each group of units that gets another value of a flag, each flag that loses its guard, and each
// canceled review.
func PrintImpact(w io.Writer, indent string, i experiment.Impact) {
	for _, flag := range i.Unguarded {
		fmt.Fprintf(w, "%simpact: later changes of %s no longer need approval\n", indent, flag)
	}
	for _, r := range i.Canceled {
		fmt.Fprintf(w, "%simpact: the change cancels %s\n", indent, r.Describe())
	}
	for _, f := range i.Flags {
		for _, m := range f.Moves {
			line := fmt.Sprintf("%simpact: %s changes %s", indent, f.Flag, output.OneLine(m.Describe()))
			if !m.At.IsZero() {
				line += ", from " + m.At.Local().Format("2006-01-02 15:04")
			}
			fmt.Fprintln(w, line)
		}
		if f.Omitted > 0 {
			fmt.Fprintf(w, "%simpact: %s changes for further groups of units: %d\n", indent, f.Flag, f.Omitted)
		}
	}
}
