package content

import (
	"fmt"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
)

// UnitsLeftOut describes the units that the report excludes, one line per reason.
func (r Report) UnitsLeftOut() []string {
	return exclusionLines([]exclusion{
		{r.LeftOut.Conflicting, "units seen in two treatments"},
		{r.LeftOut.Overridden, "units shown the value of another experiment"},
		{r.LeftOut.ExposedAfterStop, "units first exposed after the stop"},
		{r.LeftOut.Excluded, "units with a manual exclusion"},
		{r.LeftOut.Erased, "erased IDs of any unit type, whose group is unknown"},
	})
}

// writeEdits writes the changes during the run that bias the result.
func (r Report) writeEdits(b *strings.Builder) {
	for _, e := range r.Edits {
		writeParagraph(b, "", e.Warning())
	}
}

// Warning describes the edit and how it can bias the result.
func (e Edit) Warning() string {
	if e.What != "" {
		return "possible bias: " + e.What + "; " + e.Why
	}
	by := ""
	if e.Author != "" {
		by = " by " + experiment.AuthorName(e.Author)
	}
	return fmt.Sprintf("possible bias: %s was changed at %s%s; %s", e.Field, e.At.UTC().Format(minuteLayout), by, e.Why)
}

// excludedEventLines describes the events that a metric excludes, one line per reason.
func (r Report) excludedEventLines(e LeftOutEvents) []string {
	before := "events before the exposure"
	if r.Tolerance > 0 {
		before = "events more than " + spanText(r.Tolerance) + " before the exposure"
	}
	after := "events after the stop"
	if r.AfterStop > 0 {
		after = "events more than " + spanText(r.AfterStop) + " after the stop"
	}
	open := "units whose metric window is still open"
	if r.StoppedAt != nil {
		open = "units whose metric window was still open at the stop"
	}
	if end := r.DateRange.To; !end.IsZero() && (r.StoppedAt == nil || !end.After(r.StoppedAt.Add(time.Duration(r.AfterStop*float64(time.Second))))) {
		after, open = "events after the date range", "units whose metric window was still open at the end of the date range"
	}
	return exclusionLines([]exclusion{
		{e.BeforeExposure, before},
		{e.AfterStop, after},
		{e.WithoutValue, "events without a value"},
		{e.Corrected, "order totals replaced by a later correction"},
		{e.Cancelled, "orders cancelled or refunded in full"},
		{e.WithoutOrder, "refunds without a known order"},
		{e.OpenWindow, open},
	})
}

// exclusion is a count of excluded units or events, with a description. The description's first word that ends in s
// must be the plural noun, because exclusionLines removes that s for a count of 1.
type exclusion struct {
	n    int64
	name string
}

// exclusionLines returns a line for each exclusion whose count is positive.
func exclusionLines(items []exclusion) (lines []string) {
	for _, i := range items {
		if i.n == 1 {
			i.name = strings.Replace(i.name, "s ", " ", 1)
		}
		if i.n > 0 {
			lines = append(lines, "excluded: "+words.Count(i.n)+" "+i.name)
		}
	}
	return lines
}

func spanText(seconds float64) string {
	return words.ExactDuration(time.Duration(seconds * float64(time.Second)))
}
