package simulation

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/xpd-platform/xpd/stats"
)

// WriteText writes the report as human-readable text.
func (r Report) WriteText(w io.Writer) error {
	var b strings.Builder
	fmt.Fprintf(&b, "\nseed %d, %g assignment requests per second, %.1f s of load\n", r.Seed, r.Rate, r.Seconds)
	r.writeDisturbances(&b)
	r.writeCounts(&b)
	r.writeAudits(&b)
	r.writeLatency(&b)
	r.writeAllocation(&b)
	if len(r.Complaints) > 0 {
		fmt.Fprintf(&b, "\nFirst failures and violations\n")
		for _, c := range r.Complaints {
			fmt.Fprintf(&b, "  %s\n", c)
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// writeTable writes a title and aligned rows. Tabs separate the cells of a row.
func writeTable(b *strings.Builder, title string, rows ...string) {
	fmt.Fprintf(b, "\n%s\n", title)
	t := tabwriter.NewWriter(b, 0, 0, 2, ' ', 0)
	for _, r := range rows {
		fmt.Fprintf(t, "  %s\n", r)
	}
	_ = t.Flush() // writing to a strings.Builder cannot fail
}

func (r Report) writeDisturbances(b *strings.Builder) {
	rows := []string{"\twrite pause\ttarget\tprimary\trecovered after"}
	for _, d := range r.Disturbances {
		rows = append(rows, fmt.Sprintf("%s\t%s\t≤ %s\t%s → %s\t%.1f s",
			d.Name, formatMillis(d.Pause), formatMillis(d.Target), d.From, d.To, time.Duration(d.Healed).Seconds()))
	}
	writeTable(b, "Faults", rows...)
}

func (r Report) writeCounts(b *strings.Builder) {
	unsent := ""
	if r.Requests.TurnedAway > 0 {
		unsent = fmt.Sprintf(" (%d never sent: too many requests were in flight)", r.Requests.TurnedAway)
	}
	writeTable(b, "Requests",
		fmt.Sprintf("made\t%d", r.Requests.Made),
		fmt.Sprintf("failed\t%d%s", r.Requests.Failed, unsent),
		fmt.Sprintf("retried\t%d", r.Requests.Retried))
	writeTable(b, "Acknowledged",
		fmt.Sprintf("assignments\t%d", r.Acknowledged.Assignments),
		fmt.Sprintf("exposures\t%d", r.Acknowledged.Exposures),
		fmt.Sprintf("events\t%d", r.Acknowledged.Events),
		fmt.Sprintf("contradictory responses\t%d", r.Changed),
		fmt.Sprintf("units given two treatments\t%d", r.TornUnits))
}

func (r Report) writeAudits(b *strings.Builder) {
	rows := []string{"\tassignments\texposures\tevents\tchanged\tunits with two treatments"}
	for _, a := range r.Audits {
		rows = append(rows, fmt.Sprintf("%s, %s\t%d\t%d\t%d\t%d\t%d", a.Node, a.Role,
			a.MissingAssignments, a.MissingExposures, a.MissingEvents, a.Changed, a.TornUnits+a.LayerUnits))
	}
	writeTable(b, "Acknowledged writes that are missing or changed, by node", rows...)
}

func (r Report) writeLatency(b *strings.Builder) {
	for _, part := range []struct {
		title string
		of    func(StreamLatency) Latency
	}{
		{"Latency outside of faults, in ms from each request's scheduled time", func(l StreamLatency) Latency { return l.Outside }},
		{"Latency during faults, until one second after the cluster recovered", func(l StreamLatency) Latency { return l.During }},
	} {
		rows := []string{"\trequests\tp50\tp99\tp99.9\tmax"}
		for _, l := range r.Latency {
			x := part.of(l)
			rows = append(rows, fmt.Sprintf("%s\t%d\t%s\t%s\t%s\t%s", l.Stream, x.Count, x.P50, x.P99, x.P999, x.Max))
		}
		writeTable(b, part.title, rows...)
	}
	fmt.Fprintf(b, "\nOutside of faults, the p99.9 latency of treatments is %s ms above the noise floor. The target is at most %s ms.\n",
		r.AboveFloor, targetAboveFloor)
}

// FaultLines returns one summary line for each injected fault, in the format that make faults parses.
func (r Report) FaultLines() []string {
	outcome := "ok"
	if err := r.Err(); err != nil {
		first, _, _ := strings.Cut(err.Error(), "\n")
		outcome = "FAILED (" + first + ")"
	}
	lost := 0
	for _, a := range r.Audits {
		lost = max(lost, a.MissingAssignments+a.MissingExposures+a.MissingEvents+a.Changed)
	}
	lines := make([]string, len(r.Disturbances))
	for i, d := range r.Disturbances {
		lines[i] = fmt.Sprintf("fault: %s: %s, pause %d ms, failed %d of %d, lost %d of %d, rejoined after %.1f s, primary %s → %s",
			d.Name, outcome, time.Duration(d.Pause).Milliseconds(), r.Requests.Failed, r.Requests.Made,
			lost, r.Acknowledged.Assignments+r.Acknowledged.Exposures+r.Acknowledged.Events,
			time.Duration(d.Rejoin).Seconds(), d.From, d.To)
	}
	return lines
}

func formatMillis(m Millis) string { return fmt.Sprintf("%d ms", time.Duration(m).Milliseconds()) }

// String formats m as milliseconds with one decimal place.
func (m Millis) String() string {
	return fmt.Sprintf("%.1f", float64(time.Duration(m).Microseconds())/1000)
}

func (r Report) writeAllocation(b *strings.Builder) {
	var rows []string
	for _, a := range r.Allocation {
		parts := make([]string, len(a.Treatments))
		weights := make([]string, len(a.Treatments))
		for i, t := range a.Treatments {
			parts[i] = fmt.Sprintf("%s %d", t.Key, t.Units)
			weights[i] = fmt.Sprint(t.Weight)
		}
		rows = append(rows, fmt.Sprintf("%s\t%s\tweights %s\t%s", a.Experiment,
			strings.Join(parts, ", "), strings.Join(weights, ":"), chiSquareText(a.ChiSquare)))
	}
	writeTable(b, "Allocation", rows...)
}

func chiSquareText(c stats.ChiSquare) string {
	if !c.P.Defined {
		return "no units"
	}
	text := fmt.Sprintf("chi-square %.2f (%d df), p %.3f", c.Statistic.Value, c.DF, c.P.Value)
	if c.Mismatch() {
		text += ": sample ratio mismatch"
	}
	return text
}
