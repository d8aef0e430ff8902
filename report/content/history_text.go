package content

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/xpd-platform/xpd/internal/words"
)

// SplitText returns a description of when the sample ratio mismatch began, or "" if there was none.
func (h History) SplitText() string {
	at, err := time.Parse(time.DateOnly, h.SplitBroke)
	if err != nil || len(h.Days) == 0 {
		return ""
	}
	text := "The split broke: by the end of " + at.Format("2 Jan 2006") + " it could not be chance any more."
	if h.Days[len(h.Days)-1].Mismatch {
		return text + " Look at what changed then or shortly before."
	}
	return text + " It looks right again now, but who came then still counts."
}

// MethodText returns an explanation of why the test method omits the daily intervals or makes them non-decisive, or "".
func (h History) MethodText() string {
	switch {
	case h.PlannedUnits != 0:
		return "Goals are compared only at the analyses of the plan, not at the end of each day."
	case !h.FixedHorizon:
		return ""
	case h.StoppedAt == nil:
		return "The result is judged once, when the run is over: until then the treatments are not compared."
	}
	return "The result counts once, on the last day: what intervals said on the way decides nothing."
}

// WriteText writes tables of the new units and of the effects on each metric, with a line for each day.
func (h History) WriteText(w io.Writer) error {
	var b strings.Builder
	fmt.Fprintf(&b, "%s, run %d, at the end of each day in %s\n", h.Experiment, h.Run, h.TimeZone)
	if h.EveryDays > 1 {
		fmt.Fprintf(&b, "It is a long run: there is a line for every %d days.\n", h.EveryDays)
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
	shown, rest := h.ShownMetrics()
	for _, m := range shown {
		m.write(&b)
	}
	writeParagraph(&b, "", rest)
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
			fmt.Fprint(table, "against the control")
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
