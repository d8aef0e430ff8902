package content

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/xpd-platform/xpd/internal/words"
)

// SplitText returns a description of when the sample ratio mismatch (SRM) began, or "" if there was none.
func (h History) SplitText() string {
	at, err := time.Parse(time.DateOnly, h.SplitBroke)
	if err != nil || len(h.Days) == 0 {
		return ""
	}
	text := "A sample ratio mismatch (SRM) was first detected at the end of " + at.Format("2 Jan 2006") + "."
	if h.Days[len(h.Days)-1].Mismatch {
		return text + " Check what changed on that day or shortly before."
	}
	return text + " The group sizes match the weights again, but the results still include the units from that period."
}

// MethodText returns an explanation of why the test method omits the daily intervals or makes them non-decisive, or "".
func (h History) MethodText() string {
	switch {
	case h.PlannedUnits != 0:
		return "Goals are compared only at the planned interim analyses, not at the end of each day."
	case !h.FixedHorizon:
		return ""
	case h.StoppedAt == nil:
		return "A fixed-horizon test is evaluated once, after the run stops. Until then, the treatments are not compared."
	}
	return "A fixed-horizon test is valid only on the last day. Do not base a decision on the confidence intervals of earlier days."
}

// WriteText writes tables of the new units and of the effects on each metric, with a line for each day.
func (h History) WriteText(w io.Writer) error {
	var b strings.Builder
	fmt.Fprintf(&b, "%s, run %d, results at the end of each day (%s)\n", h.Experiment, h.Run, h.TimeZone)
	if h.EveryDays > 1 {
		fmt.Fprintf(&b, "The run is long, so the tables have one line for every %d days.\n", h.EveryDays)
	}
	for _, warning := range h.Warnings {
		writeParagraph(&b, "", warning)
	}
	writeParagraph(&b, "", h.SplitText())
	writeParagraph(&b, "", h.MethodText())
	writeAnalyses(&b, h.Analyses)
	table := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	for i, day := range h.Days {
		if i == 0 {
			fmt.Fprint(table, "\nnew units")
			for _, t := range day.Treatments {
				fmt.Fprintf(table, "\t%s", shorten(t.Treatment, nameWidth))
			}
			fmt.Fprintln(table)
		}
		fmt.Fprint(table, day.Date)
		for _, t := range day.Treatments {
			fmt.Fprintf(table, "\t%s", words.Count(t.New))
		}
		fmt.Fprintln(table)
	}
	_ = table.Flush() // writing to a strings.Builder cannot fail
	shown, note := h.ShownMetrics()
	for _, m := range shown {
		m.write(&b)
	}
	writeParagraph(&b, "", note)
	_, err := io.WriteString(w, b.String())
	return err
}

func (m MetricHistory) write(b *strings.Builder) {
	fmt.Fprintf(b, "\n%s", m.Metric)
	if m.Currency != "" {
		fmt.Fprintf(b, " in %s", m.Currency)
	}
	if m.LowerIsBetter {
		b.WriteString(", lower is better")
	}
	b.WriteByte('\n')
	if m.Problem != "" {
		writeParagraph(b, "  ", "no result: "+m.Problem)
		return
	}
	table := tabwriter.NewWriter(b, 0, 0, 2, ' ', 0)
	for i, day := range m.Days {
		if i == 0 {
			fmt.Fprint(table, "change vs control")
			for _, r := range day.Results {
				if r.Difference != nil {
					fmt.Fprintf(table, "\t%s", shorten(r.Treatment, nameWidth))
				}
			}
			fmt.Fprintln(table)
		}
		fmt.Fprint(table, day.Date)
		for _, r := range day.Results {
			if r.Difference != nil {
				fmt.Fprintf(table, "\t%s", m.Scale().formatEffect(*r.Difference, *r.Lift))
			}
		}
		fmt.Fprintln(table)
	}
	_ = table.Flush() // writing to a strings.Builder cannot fail
}
