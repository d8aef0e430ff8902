package tuningbench

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/xpd-platform/xpd/internal/words"
)

func percentileName(percentile float64) string { return fmt.Sprintf("p%g", percentile*100) } //nolint:mnd // per cent

// String says how much shorter or longer latencies of B are.
func (e Effect) String() string {
	word, times := "longer", e.Ratio
	if e.Ratio < 1 {
		word, times = "shorter", 1/e.Ratio
	}
	return fmt.Sprintf("%s %s times %s", percentileName(e.Percentile), words.Significant(times, 2), word)
}

// formatInterval formats the confidence interval of the latency ratio B/A.
func (e Effect) formatInterval() string { return formatRatio(e.Low) + " to " + formatRatio(e.High) }

// formatRatio formats a ratio without insignificant digits.
func formatRatio(x float64) string {
	const small = 0.1
	if x < small {
		return fmt.Sprintf("%.2g", x)
	}
	return fmt.Sprintf("%.2f", x)
}

const verdictExplanation = `The floor is the latency of an empty request. The verdict uses one percentile, chosen in advance: B helps or harms
if the entire 95 % confidence interval of the latency ratio B/A is more than 5 % away from 1.`

// WriteText writes the report as a human-readable table.
func (r Report) WriteText(w io.Writer) error {
	var b strings.Builder
	fmt.Fprintf(&b, "\n%s\n%d rounds, seed %d; latencies in milliseconds, from each request's scheduled time.\n%s\n\n", r.Machine, r.Rounds, r.Seed, verdictExplanation)
	t := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0) //nolint:mnd // column padding
	fmt.Fprintln(t, "\t\tfloor\tA\tB\tB/A\t95 % interval\tverdict")
	for _, x := range r.Results {
		labels := []string{x.Name, "  A: " + x.A, "  B: " + x.B, ""}
		for i := range max(len(x.Effects), len(labels)-1) {
			if i >= len(x.Effects) {
				fmt.Fprintf(t, "%s\t\t\t\t\t\t\t\n", labels[i])
				continue
			}
			e, verdict := x.Effects[i], ""
			if e.Percentile == x.Judged {
				verdict = string(x.Verdict)
			}
			fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n",
				labels[i], percentileName(e.Percentile), e.Floor, e.A, e.B, formatRatio(e.Ratio), e.formatInterval(), verdict)
		}
	}
	_ = t.Flush() // Writing to a strings.Builder cannot fail.
	for i, x := range r.Results {
		if i == 0 {
			b.WriteString("\n")
		}
		fmt.Fprintf(&b, "%s %s\n  %s\n", x.Name+":", x.Asks+"?", x.Summary)
	}
	for line := range strings.Lines(b.String()) {
		if _, err := fmt.Fprintln(w, strings.TrimRight(line, " \n")); err != nil {
			return err
		}
	}
	return nil
}

// Markdown returns the report as a table for docs/internals/benchmarks/tuning.md.
func (r Report) Markdown() string {
	if len(r.Results) == 0 {
		return "No results are recorded yet.\n"
	}
	var b strings.Builder
	fmt.Fprintf(&b, "Measured on %s.\n"+
		"Latencies are in milliseconds, as A → B. The baseline is the p50 of an empty request.\n\n"+
		"| Experiment | A | B | Baseline | p50 | p99 | p99.9 | Result |\n|---|---|---|---|---|---|---|---|\n", r.Machine)
	for _, x := range r.Results {
		fmt.Fprintf(&b, "| %s | %s | %s | %s |", x.Name, x.A, x.B, x.Effects[0].Floor)
		for _, p := range []float64{p50, p99, p999} {
			cell := ""
			if i := slices.IndexFunc(x.Effects, func(e Effect) bool { return e.Percentile == p }); i >= 0 {
				cell = fmt.Sprintf("%s → %s", x.Effects[i].A, x.Effects[i].B)
			}
			fmt.Fprintf(&b, " %s |", cell)
		}
		fmt.Fprintf(&b, " %s |\n", x.Summary)
	}
	return b.String()
}
