package lake_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/pipeline/parquet"
	"github.com/xpd-platform/xpd/simulation/readback"
)

// makeSharedDir returns a directory that is also visible in the chroot that has DuckDB and Arrow. It skips the test if
// the chroot cannot be entered.
func makeSharedDir(t *testing.T) string {
	t.Helper()
	if testing.Short() || os.Geteuid() != 0 {
		t.Skip("only root can enter the Debian that has DuckDB and Arrow")
	}
	bin, err := filepath.Abs("../../bin") // The checkout is visible in the chroot.
	if err == nil {
		err = os.MkdirAll(bin, 0o755)
	}
	if err != nil {
		t.Fatal(err)
	}
	dir, err := os.MkdirTemp(bin, "lake") //nolint:usetesting // see above
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

// runInChroot runs a command in the chroot, and decodes its output as a sequence of JSON values.
func runInChroot[T any](t *testing.T, input string, command ...string) (all []T) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "../../scripts/in-debian.sh", append([]string{"lake"}, command...)...)
	var complaint strings.Builder
	cmd.Stdin, cmd.Stderr = strings.NewReader(input), &complaint
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", command[0], err, complaint.String())
	}
	dec := json.NewDecoder(bytes.NewReader(out))
	for dec.UseNumber(); dec.More(); {
		var v T
		if err := dec.Decode(&v); err != nil {
			t.Fatalf("%v in %.2000s", err, out)
		}
		all = append(all, v)
	}
	return all
}

type result []map[string]any

// queryDuckDB returns the result of each statement that has a result. DuckDB downloads no extensions.
func queryDuckDB(t *testing.T, sql ...string) []result {
	t.Helper()
	return runInChroot[result](t, "SET autoinstall_known_extensions = false;\n"+strings.Join(sql, "\n"), "duckdb", "-json", "-bail")
}

// readDocSQL returns the named SQL block of the manual. oldNew holds pairs of a text and its replacement.
func readDocSQL(t *testing.T, name string, oldNew ...string) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/data/sinks.md")
	found := regexp.MustCompile("(?s)<!-- lake: " + name + " -->\n```sql\n(.*?)```").FindSubmatch(page)
	if found == nil {
		t.Fatalf("docs/data/sinks.md has no SQL %q: %v", name, err)
	}
	for i := 0; i < len(oldNew); i += 2 {
		if !bytes.Contains(found[1], []byte(oldNew[i])) {
			t.Fatalf("the SQL %q has no %s", name, oldNew[i])
		}
	}
	return strings.NewReplacer(oldNew...).Replace(string(found[1]))
}

func writeBatches(t *testing.T, s pipeline.Sink, keys pipeline.Keys, batches ...pipeline.Batch) {
	t.Helper()
	w, err := parquet.Open(t.Context(), s, keys)
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	for _, b := range batches {
		if err := w.Write(t.Context(), b); err != nil {
			t.Fatal(err)
		}
	}
}

// formatRecord formats the values of a record from xpd or from an engine in the same way, with times in microseconds.
func formatRecord(table *pipeline.Table, values []any) string {
	text := table.Name
	for i, v := range values {
		switch is := v.(type) {
		case time.Time:
			v = is.UnixMicro()
		case json.Number:
			if v, _ = is.Int64(); table.Columns[i].Type == pipeline.Float {
				v, _ = is.Float64()
			}
		}
		text += fmt.Sprintf(" %#v", v)
	}
	return text
}

func expectSameLines(t *testing.T, what string, want, got []string) {
	t.Helper()
	slices.Sort(want)
	slices.Sort(got)
	if !slices.Equal(want, got) || len(want) == 0 {
		t.Errorf("%s: %d, want %d (-want +got):\n%.3000s", what, len(got), len(want), cmp.Diff(want, got))
	}
}

func TestArrow(t *testing.T) {
	t.Parallel()
	dir := makeSharedDir(t)
	batches := []pipeline.Batch{
		readback.Batch(readback.Awkward()...),
		readback.Batch(readback.Events(100, 20_000)...),
		readback.Batch(readback.Row("events", 30_000, "only nulls", map[string]any{"deleted": true})),
	}
	writeBatches(t, pipeline.Sink{To: dir}, nil, batches...)
	tables := map[string]*pipeline.Table{}
	var want, got, wantColumns, gotColumns []string
	types := map[pipeline.Type]string{
		pipeline.Text: "string", pipeline.JSON: "string", pipeline.Integer: "int64", pipeline.Float: "double", pipeline.Bool: "bool", pipeline.Time: "timestamp[us, tz=UTC]",
	}
	for _, table := range pipeline.Tables() {
		var columns []string
		for _, c := range table.Columns {
			columns = append(columns, c.Name+" "+types[c.Type])
		}
		tables[table.Name], wantColumns = table, append(wantColumns, fmt.Sprint(table.Name, append(columns, "day string")))
	}
	for _, b := range batches {
		for _, r := range b.Records {
			want = append(want, formatRecord(r.Table, r.Values))
		}
	}
	type printed struct {
		Table         string
		Columns, Ways []string
		Values        []any
	}
	for _, p := range runInChroot[printed](t, "", "python3", "testdata/arrow.py", dir) {
		if p.Values != nil {
			got = append(got, formatRecord(tables[p.Table], p.Values))
			continue
		}
		gotColumns = append(gotColumns, fmt.Sprint(p.Table, p.Columns))
		for _, way := range p.Ways {
			if !slices.Contains([]string{"SNAPPY", "PLAIN", "RLE", "RLE_DICTIONARY"}, way) {
				t.Errorf("%s is stored with %s, which not every engine reads", p.Table, way)
			}
		}
	}
	expectSameLines(t, "columns", wantColumns, gotColumns)
	expectSameLines(t, "versions", want, got)
}

// formatCurrentRows returns the rows that are current at the given offset.
func formatCurrentRows(records []pipeline.Record, at pipeline.Place) (lines []string) {
	for _, rows := range pipeline.Current(records, at) {
		for _, r := range rows {
			lines = append(lines, formatRecord(r.Table, r.Values))
		}
	}
	return lines
}

// queryAllRows runs the statements in DuckDB, and then returns the rows of all tables.
func queryAllRows(t *testing.T, sql ...string) (lines []string) {
	t.Helper()
	for _, table := range pipeline.Tables() {
		var columns []string
		for _, c := range table.Columns {
			if c.Type == pipeline.Time {
				c.Name = "epoch_us(" + c.Name + ")"
			}
			columns = append(columns, c.Name)
		}
		sql = append(sql, fmt.Sprintf("SELECT '%s' AS name, json_array(%s)::text AS row FROM rows_of('%[1]s');", table.Name, strings.Join(columns, ", ")))
	}
	tables := pipeline.Tables()
	for _, row := range slices.Concat(queryDuckDB(t, sql...)...) {
		i := slices.IndexFunc(tables, func(t *pipeline.Table) bool { return t.Name == row["name"] })
		if i < 0 {
			continue // The row is the result of an earlier statement.
		}
		var values []any
		dec := json.NewDecoder(strings.NewReader(row["row"].(string)))
		if dec.UseNumber(); dec.Decode(&values) != nil {
			t.Fatalf("DuckDB prints %v", row)
		}
		lines = append(lines, formatRecord(tables[i], values))
	}
	return lines
}

func TestDuckDB_values(t *testing.T) {
	t.Parallel()
	dir, b := makeSharedDir(t), readback.Batch(append(readback.Awkward(), readback.Events(100, 10_000)...)...)
	writeBatches(t, pipeline.Sink{To: dir}, nil, b)
	expectSameLines(t, "rows", formatCurrentRows(b.Records, b.Through), queryAllRows(t, readDocSQL(t, "rows", "/mnt/lake/shop", dir)))
}

// buildSampleBatches returns batches, and their records, with every case that the manual's SQL must handle: an earlier
// generation, duplicated, changed and deleted rows, empty tables, and files beyond the sink's offset.
func buildSampleBatches() (batches []pipeline.Batch, all []pipeline.Record) {
	var position int64
	begun := time.Date(2026, 3, 1, 9, 0, 0, 0, time.UTC)
	row := func(table, key string, values map[string]any) pipeline.Record {
		position++
		return readback.Row(table, position, key, values)
	}
	events := func(step int, value float64) (some []pipeline.Record) {
		for n := 0; n < 600; n += step {
			values := map[string]any{"unit_key": fmt.Sprint("u", n%70), "type": "visit", "occurred_at": begun.Add(time.Duration(n) * time.Second)}
			if n%3 == 0 {
				values["type"], values["value"] = "purchase", value*float64(n)
			}
			if value == 0 {
				values = map[string]any{"deleted": true}
			}
			some = append(some, row("events", fmt.Sprint("e", n), values))
		}
		return some
	}
	var assigned []pipeline.Record
	for n := range 100 {
		assigned = append(assigned, row("assignments", fmt.Sprint("a", n), map[string]any{
			"unit_key": fmt.Sprint("u", n%60), "experiment": []string{"search", "checkout"}[n/60], "run": int64(1),
			"treatment": []string{"control", "new"}[n%2], "assigned_at": begun.Add(time.Duration(n) * time.Second),
		}))
	}
	first, changed, deleted := readback.Batch(append(assigned, events(1, 0.25)...)...), readback.Batch(events(5, 0.5)...), readback.Batch(events(7, 0)...)
	replayed, beyond, earlier := first, readback.Batch(events(2, 8)...), readback.Batch(row("events", "taken back", nil))
	replayed.ID += "-again"
	deleted.Day, beyond.Day = deleted.Day.AddDate(0, 0, 1), beyond.Day.AddDate(0, 0, 1)
	earlier.ID, earlier.Records[0].Values[0], earlier.Records[0].Values[1] = "6-1", int64(6), int64(1)
	batches = []pipeline.Batch{earlier, first, replayed, changed, beyond, deleted}
	for _, b := range batches {
		all = append(all, b.Records...)
	}
	return batches, all
}

// computeSums computes the expected result of the manual's SQL.
func computeSums(records []pipeline.Record, at pipeline.Place) (lines []string) {
	rows, groups := pipeline.Current(records, at), map[string][]pipeline.Record{}
	for _, a := range rows["assignments"] {
		for _, e := range rows["events"] {
			if a.Value("unit_key") == e.Value("unit_key") && !e.Value("occurred_at").(time.Time).Before(a.Value("assigned_at").(time.Time)) {
				group := fmt.Sprintln(a.Value("experiment"), a.Value("run"), a.Value("treatment"), e.Value("type"))
				groups[group] = append(groups[group], e)
			}
		}
	}
	for _, group := range slices.Sorted(maps.Keys(groups)) {
		units, sum := map[any]bool{}, 0.0
		for _, e := range groups[group] {
			value, _ := e.Value("value").(float64)
			units[e.Value("unit_key")], sum = true, sum+value
		}
		lines = append(lines, group+fmt.Sprintln(len(units), len(groups[group]), sum))
	}
	return lines
}

// expectRowsAndSums runs the statements in DuckDB, and compares the rows and sums with the records at the given offset.
func expectRowsAndSums(t *testing.T, records []pipeline.Record, at pipeline.Place, sql ...string) {
	t.Helper()
	expectSameLines(t, "rows at "+at.String(), formatCurrentRows(records, at), queryAllRows(t, sql...))
	var got []string
	results := queryDuckDB(t, append(sql, readDocSQL(t, "sums"))...)
	for _, r := range results[len(results)-1] {
		number, _ := r["value"].(json.Number)
		sum, _ := number.Float64()
		got = append(got, fmt.Sprintln(r["experiment"], r["run"], r["treatment"], r["type"])+fmt.Sprintln(r["units"], r["events"], sum))
	}
	expectSameLines(t, "sums at "+at.String(), computeSums(records, at), got)
}

func TestDuckDB_manual(t *testing.T) {
	t.Parallel()
	dir := makeSharedDir(t)
	batches, records := buildSampleBatches()
	writeBatches(t, pipeline.Sink{To: dir}, nil, batches...)
	rows, last := readDocSQL(t, "rows", "/mnt/lake/shop", dir), batches[len(batches)-1].Through
	expectRowsAndSums(t, records, last, rows)
	expectRowsAndSums(t, records, pipeline.Place{Generation: 7, Position: 750}, rows, readDocSQL(t, "place", "4711", "750"))

	day := dir + "/events/day=2026-03-01"
	queryDuckDB(t, rows, readDocSQL(t, "merge", "merged.parquet", dir+"/merged.parquet"))
	if os.RemoveAll(day) != nil || os.Mkdir(day, 0o700) != nil || os.Rename(dir+"/merged.parquet", day+"/merged.parquet") != nil {
		t.Fatal("cannot put the merged file in the place of the others")
	}
	expectRowsAndSums(t, records, last, rows)
	left := queryDuckDB(t, "SELECT key, count(DISTINCT position) AS n FROM '"+day+"/*.parquet' WHERE key IN ('e1', 'e5', 'e7') GROUP BY key ORDER BY key;")
	if fmt.Sprint(left) != "[[map[key:e1 n:1] map[key:e5 n:1]]]" {
		t.Errorf("the merged file has %v, want e1, the later e5, and not the deleted e7", left)
	}
}
