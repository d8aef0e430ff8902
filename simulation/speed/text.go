package speed

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/tuning/activity"
)

// shownSlow limits how many individual slow requests are printed.
const shownSlow = 10

// WriteText writes the report as human-readable text.
func (r *Report) WriteText(w io.Writer) error {
	var b strings.Builder
	fmt.Fprintf(&b, "\n%s\n", r.Machine)
	for _, part := range []func() (string, []string){
		r.formatTable, r.formatRuns, r.formatTail, r.formatCurves, r.formatStatements, r.formatBytes, r.formatGrowth, r.formatIdle,
		r.formatEdgeRuns, r.formatEdgeThroughput, r.formatEdgeMemory,
	} {
		title, rows := part()
		if len(rows) < 2 {
			continue
		}
		fmt.Fprintf(&b, "\n%s\n", title)
		t := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
		for _, row := range rows {
			fmt.Fprintf(t, "  %s\n", row)
		}
		_ = t.Flush() // writing to a strings.Builder cannot fail
	}
	_, err := io.WriteString(w, b.String())
	return err
}

func (r *Report) describeLoad() string {
	return fmt.Sprintf("%g requests per second, %s", r.Rate, r.Mix)
}

func percentiles(l simulation.Latency) string { return fmt.Sprintf("%s\t%s\t%s", l.P50, l.P99, l.P999) }

func (r *Report) formatTable() (title string, rows []string) {
	rows = []string{"\tp50\tp99\tp99.9\tmax requests/s: new units\treturning"}
	for _, s := range r.Table {
		rows = append(rows, fmt.Sprintf("%s\t%s\t%s\t%s", s.Name, percentiles(s.Latency), words.Count(int(s.New)), words.Count(int(s.Returning))))
	}
	return "Latency in ms at " + r.describeLoad(), rows
}

func (r *Report) formatRuns() (title string, rows []string) {
	rows = []string{"run\txpd: p50\tp99\tp99.9\tempty: p50\tp99\tp99.9\tp99.9 difference"}
	met := 0
	for i, run := range r.Runs {
		if run.Above() <= goal {
			met++
		}
		rows = append(rows, fmt.Sprintf("%d\t%s\t%s\t%s", i+1, percentiles(run.XPD), percentiles(run.Empty), run.Above()))
	}
	return fmt.Sprintf("Compared with as many empty requests, at %s: the p99.9 difference was at most %s ms in %d of %d runs",
		r.describeLoad(), goal, met, len(r.Runs)), rows
}

func (r *Report) formatTail() (title string, rows []string) {
	if r.Tail == nil {
		return "", nil
	}
	head := "\ttotal\tqueued\t" + strings.Join(activity.Parts(), "\t")
	line := func(name string, s Slow) string {
		name += fmt.Sprintf("\t%s\t%s", s.Took, s.Turn)
		for _, p := range activity.Parts() {
			name += "\t" + s.Parts[p].String()
		}
		return name
	}
	rows = []string{head}
	mean, n := Slow{Parts: map[activity.Part]simulation.Millis{}}, simulation.Millis(len(r.Tail.Slowest))
	for i, s := range r.Tail.Slowest {
		if i < shownSlow {
			rows = append(rows, line(fmt.Sprint(i+1), s))
		}
		mean.Took, mean.Turn = mean.Took+s.Took/n, mean.Turn+s.Turn/n
		for p, d := range s.Parts {
			mean.Parts[p] += d / n
		}
	}
	return fmt.Sprintf("Latency breakdown in ms for the slowest %d of %d requests", len(r.Tail.Slowest), r.Tail.Latency.Count), append(rows, line("mean", mean))
}

func (r *Report) formatCurves() (title string, rows []string) {
	rows = []string{"\trequests per second\tp50\tp99\tp99.9"}
	for _, c := range r.Curves {
		for _, p := range c.Points {
			rows = append(rows, fmt.Sprintf("%s\t%s\t%s", c.Name, words.Count(int(p.Rate)), percentiles(p.Latency)))
		}
	}
	return "Latency in ms at the rates that each service sustains, " + r.Mix.String(), rows
}

func (r *Report) formatStatements() (title string, rows []string) {
	rows = []string{"calls\tplans\trows\tmean ms\tmax ms\tabove 3 ms\t"}
	for _, s := range r.Statements {
		rows = append(rows, fmt.Sprintf("%d\t%d\t%.1f\t%.3f\t%.1f\t%.2f %%\t%.60s", s.Calls, s.Plans, s.Rows, s.Mean, s.Max, 100*float64(s.Longer)/float64(s.Calls), s.Text))
	}
	return "Statement times, excluding the commit (target: at most 1 % of calls above 3 ms)", rows
}

func (r *Report) formatBytes() (title string, rows []string) {
	rows = []string{"\trows\ttable\tindexes\ttotal"}
	for _, t := range r.Bytes {
		rows = append(rows, fmt.Sprintf("%s\t%s\t%.0f\t%.0f\t%.0f", t.Table, words.Count(t.Rows), t.Heap, t.Indexes, t.Heap+t.Indexes))
	}
	return "Bytes per row", rows
}

func (r *Report) formatGrowth() (title string, rows []string) {
	rows = []string{"assignments\tp99 ms\tratio\tempty: p99 ms\tWAL bytes per request\txpd's memory"}
	for _, s := range r.Growth {
		rows = append(rows, fmt.Sprintf("%s\t%s\t%.2f\t%s\t%.0f\t%s",
			words.Count(s.Assignments), s.P99, float64(s.P99)/float64(r.Growth[0].P99), s.EmptyP99, s.WAL, words.Size(s.Memory)))
	}
	return fmt.Sprintf("Latency by table size: the median of %d alternating runs, at %s", growthRuns, r.describeLoad()), rows
}

func (r *Report) formatIdle() (title string, rows []string) {
	rows = []string{"\txpd\tPostgreSQL\tnew connections per second\txpd's memory"}
	for _, n := range r.Idle {
		name := string(n.Node)
		if n.Primary {
			name += ", primary"
		}
		rows = append(rows, fmt.Sprintf("%s\t%.2f %%\t%.2f %%\t%.2f\t%s", name, 100*n.XPD, 100*n.Postgres, n.Connections, words.Size(n.Memory)))
	}
	if len(r.Idle) > 0 {
		rows = append(rows, fmt.Sprintf("%d empty requests per second\t%.2f %%", floorRate, 100*r.IdleFloor))
	}
	return "Resource usage of idle nodes (percentages of one CPU)", rows
}
