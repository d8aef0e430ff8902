package speed

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/internal/words"
)

// reportRepeats is how often a report or a page is timed. The result is the median.
const reportRepeats = 5

// TestReports measures reports, and their cost to requests, beside their baselines. make bench-report runs it, and
// docs/internals/testing.md describes the parts.
func TestReports(t *testing.T) { //nolint:paralleltest // it needs the whole machine
	if os.Getenv("XPD_BENCH") != "reports" {
		t.Skip("make bench-report runs this test")
	}
	units, err := strconv.Atoi(cmp.Or(os.Getenv("UNITS"), "500000"))
	testkit.NoError(t, err)
	each, err := time.ParseDuration(cmp.Or(os.Getenv("EACH"), "12m"))
	testkit.NoError(t, err)
	isSingle := units > 1_000_000 || os.Getenv("NODES") == "1"
	parts := []string{"rebuild", "size", "reports", "adjustment", "first", "pages"}
	if !isSingle {
		parts = append(parts, "history", "live-rebuild", "live", "import", "cost")
	} else {
		parts = append(parts, "idle", "latency", "quota", "view", "guardrail", "steady")
	}
	selected := strings.Split(cmp.Or(os.Getenv("ONLY"), strings.Join(parts, ",")), ",")
	for _, name := range selected {
		if !slices.Contains(parts, name) {
			t.Fatalf("ONLY has the unknown part %q: at this size, choose from %s", name, strings.Join(parts, ","))
		}
	}

	b := &reportBench{t: t, units: units, each: each, rate: sessionRate, selected: selected, began: time.Now()}
	defer b.printTable()
	isNew := b.open(isSingle)
	if isNew || !isSingle || b.isSelected("rebuild") { // The fill and some parts on a cluster bypass the change log.
		b.measureRebuild()
	}
	b.runPart("size", b.measureSize)
	b.runPart("reports", b.measureReports)
	b.runPart("adjustment", b.measureAdjustment)
	b.runPart("first", b.measureFirstReports)
	b.runPart("pages", b.measurePages)
	b.runPart("history", b.measureHistory)
	b.measureLatencies()
	b.runPart("cost", b.measureCost)
	b.runPart("idle", b.measureIdle)
	b.runPart("latency", func() { b.compareLatencies("") })
	b.runPart("quota", b.measureUnderQuota)
	b.runPart("view", b.measureView)
	b.runPart("guardrail", b.measureGuardrail)
	b.runPart("steady", b.measureSteady)
	b.sampleMemory()
	b.addLimit("peak resident memory of an engine", "%.0f MB", b.peakMemory/1e6, 1.5*float64(b.engineMemory)/1e6)
}

func (b *reportBench) isSelected(part string) bool { return slices.Contains(b.selected, part) }

func (b *reportBench) runPart(name string, measure func()) {
	if b.isSelected(name) {
		b.logf("Part %s …", name)
		measure()
		b.sampleMemory()
	}
}

func (b *reportBench) logf(format string, args ...any) {
	fmt.Fprintf(b.t.Output(), "%5.0f s  %s\n", time.Since(b.began).Seconds(), fmt.Sprintf(format, args...))
}

// addRow adds a result to the table. The cells are the name, the value, the baseline, the ratio and the goal.
func (b *reportBench) addRow(cells ...string) {
	b.logf("%s", strings.Join(cells, "  "))
	b.rows = append(b.rows, strings.Join(cells, "\t")+strings.Repeat("\t", 5-len(cells)))
}

// addLimit adds a value that has an upper limit.
func (b *reportBench) addLimit(name, format string, value, limit float64) {
	b.addRow(name, fmt.Sprintf(format, value), "", "", describeGoal("≤ "+fmt.Sprintf(format, limit), value <= limit))
}

// addRatio adds a value beside its baseline. limit is the highest acceptable ratio, or 0 if there is no goal.
func (b *reportBench) addRatio(name, format string, value, baseline, limit float64) {
	goal := ""
	if limit > 0 {
		goal = describeGoal(fmt.Sprint("≤ ", limit), value/baseline <= limit)
	}
	b.addRow(name, fmt.Sprintf(format, value), fmt.Sprintf(format, baseline), fmt.Sprintf("%.2f", value/baseline), goal)
}

func describeGoal(goal string, isMet bool) string {
	if isMet {
		return goal
	}
	return goal + "  MISSED"
}

func (b *reportBench) printTable() {
	w := tabwriter.NewWriter(b.t.Output(), 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "\n%s\n\txpd\tbaseline\tratio\tgoal\n%s\n", b.description, strings.Join(b.rows, "\n"))
	testkit.NoError(b.t, w.Flush())
}

func measureSeconds(work func()) float64 {
	began := time.Now()
	work()
	return time.Since(began).Seconds()
}

func (b *reportBench) measureRebuild() {
	const secondsPerUnit = 90.0 / 500_000
	b.addLimit("rebuild on "+words.CountNoun(len(b.nodes), "node")+" of one machine", "%.1f s", measureSeconds(b.rebuildCopies), secondsPerUnit*float64(b.units))
}

func (b *reportBench) measureSize() {
	raw := b.queryNumber(`SELECT sum(pg_total_relation_size(rel))
FROM (SELECT rel FROM event_partition UNION ALL SELECT unnest('{unit,assignment,exposure}'::regclass[])) tables`)
	var size float64
	for _, n := range b.nodes {
		size = max(size, b.readMetric(n, "copy_bytes"))
	}
	b.addRatio("size of a copy, against the raw tables", "%.0f MB", size/1e6, raw/1e6, 0.15)
}

// timeReport computes the report of one experiment, and returns the seconds and the exposed units.
func (b *reportBench) timeReport(key, by string) (seconds float64, exposed int64) {
	defer b.pinResults()
	began := time.Now()
	r, err := b.fetchReport(b.t.Context(), key, "?afresh=1&by="+by)
	testkit.NoError(b.t, err)
	if r.Engine != "duckdb" || by != "" && len(r.Segments) < len(devices) {
		b.t.Fatalf("the report of %s comes from %q and has %d segments", key, r.Engine, len(r.Segments))
	}
	return time.Since(began).Seconds(), r.Exposed()
}

func (b *reportBench) measureReports() {
	baseline, stop := b.openBaseline()
	defer stop()
	b.suspendRefresh()
	for _, c := range []struct{ name, by string }{{"report from raw events", ""}, {"new breakdown by device", "device"}} {
		var reports, queries []float64
		for _, key := range reportKeys[:reportRepeats] {
			query, want := b.timeBaseline(baseline, key, c.by)
			report, got := b.timeReport(key, c.by)
			if got != want {
				b.t.Fatalf("the report of %s has %d exposed units, and the baseline has %d", key, got, want)
			}
			b.logf("%s: %.2f s, baseline %.2f s", key, report, query)
			reports, queries = append(reports, report), append(queries, query)
		}
		b.addRatio(c.name+", against one DuckDB query", "%.2f s", median(reports), median(queries), 4)
	}
}

// measureAdjustment times the same runs with and without the automatic adjustment. A definition cannot change skip_variance_reduction during
// a run, so the benchmark changes the column in which the start of a run records that field.
func (b *reportBench) measureAdjustment() {
	timeReport := func(key string, isAdjusted bool) float64 {
		b.exec(fmt.Sprintf(`UPDATE run SET is_adjusted = %t WHERE id = (SELECT run_id FROM experiment WHERE key = '%s'); SELECT bump_definitions()`, isAdjusted, key))
		defer b.pinResults()
		return measureSeconds(func() {
			if r := testkit.Must(b.fetchReport(b.t.Context(), key, "?afresh=1"))(b.t); r.Engine != "duckdb" || r.Method.IsAdjusted != isAdjusted {
				b.t.Fatalf("the report of %s comes from %q and has the method %+v", key, r.Engine, r.Method)
			}
		})
	}
	b.suspendRefresh()
	var adjusted, plain []float64
	for i, key := range reportKeys[:reportRepeats] {
		plain = append(plain, timeReport(key, false))
		adjusted = append(adjusted, timeReport(key, true))
		b.logf("%s: %.2f s, unadjusted %.2f s", key, adjusted[i], plain[i])
	}
	b.addRatio("adjusted report, against an unadjusted one", "%.2f s", median(adjusted), median(plain), 1.5)
}

func (b *reportBench) requestAllReports() {
	for _, key := range reportKeys {
		_, err := b.fetchReport(b.t.Context(), key, "")
		testkit.NoError(b.t, err)
	}
}

func (b *reportBench) measureFirstReports() {
	b.addRow("first reports of all ten experiments", fmt.Sprintf("%.1f s", measureSeconds(b.resumeRefresh)))
	var slowest float64
	for _, key := range reportKeys {
		slowest = max(slowest, b.timePage("/v1/experiments/"+key+"/report", reportRepeats))
	}
	b.addLimit("slowest stored report", "%.0f ms", slowest, 200)
}

// timePage returns the median time of a GET request in milliseconds.
func (b *reportBench) timePage(path string, repeats int) float64 {
	took := make([]float64, repeats)
	for i := range took {
		took[i] = 1000 * measureSeconds(func() {
			_, err := fetchPage(b.t.Context(), b.nodes[0].url+path)
			testkit.NoError(b.t, err)
		})
	}
	return median(took)
}

// measurePages times each page on the first visit, when the page may defer its results, and then with all results.
func (b *reportBench) measurePages() {
	b.requestAllReports()
	var slowestFirst, slowestComplete float64
	for _, page := range []string{
		"experiments?", "overview?", "overview/lessons?", "experiments/e0?", "experiments/e0/history?",
		"experiments/e0/breakdown?by=device&", "experiments/e0/breakdown?days=7&", "experiments/e0/edit?", "figures?", "figures?experiment=e0&",
		"power?experiment=e0&metric=buyers&lift=5&", "new-experiment?", "metrics?", "setup?", "cluster?",
	} {
		path := "/console/" + page
		first, computed, complete := b.timePage(path, 1), b.timePage(path+"wait=1", 1), b.timePage(path+"wait=1", reportRepeats)
		b.logf("%-42s first visit %4.0f ms, first results %5.0f ms, then %4.0f ms", page[:len(page)-1], first, computed, complete)
		slowestFirst, slowestComplete = max(slowestFirst, first), max(slowestComplete, complete)
	}
	b.addLimit("slowest console page, first visit", "%.0f ms", slowestFirst, 200)
	b.addLimit("slowest console page, with its results", "%.0f ms", slowestComplete, 200)
}

// measureHistory about doubles the events with those of other users from a year earlier, in a partition that is cheap to remove.
func (b *reportBench) measureHistory() {
	timeReports := func() float64 {
		b.suspendRefresh()
		took := make([]float64, reportRepeats)
		for i := range took {
			took[i], _ = b.timeReport(reportKeys[i], "")
		}
		return median(took)
	}
	before := timeReports()
	b.exec(`CREATE TABLE event_older () INHERITS (event); ALTER TABLE event_older OWNER TO xpd;` +
		insertEventsSQL("event_older", usersSQL(b.units, b.units, time.Now().AddDate(-1, 0, 0))))
	b.exec(`VACUUM (ANALYZE) event_older`)
	b.checkpoint()
	b.rebuildCopies()
	b.addRatio("report with as many older events, against none", "%.2f s", timeReports(), before, 0)
	b.exec(`DROP TABLE event_older`)
}
