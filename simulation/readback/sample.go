package readback

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/pipeline"
)

// baseTime returns the fixed time on which the timestamps of the sample records are based.
func baseTime() time.Time { return time.Date(2026, 3, 1, 23, 59, 0, 1000, time.UTC) }

// Batch returns a batch with the given records, in an arbitrary generation (7) of the export stream. An export offset consists
// of a generation and a position within it. The batch has the offset of its last record, and marks the backfill as complete.
func Batch(records ...pipeline.Record) pipeline.Batch {
	through := pipeline.Place{Generation: 7, Position: records[len(records)-1].Position()}
	return pipeline.Batch{ID: fmt.Sprintf("7-%013d", through.Position), Day: baseTime(), Records: records, Through: through, Whole: true}
}

// Row returns a row version in generation 7. The values are keyed by column name, and can override the common columns.
func Row(table string, position int64, key string, values map[string]any) pipeline.Record {
	tables := pipeline.Tables()
	t := tables[slices.IndexFunc(tables, func(t *pipeline.Table) bool { return t.Name == table })]
	r := pipeline.Record{Table: t, Values: make([]any, len(t.Columns))}
	copy(r.Values, []any{int64(7), position, key, false, baseTime()})
	for i, c := range t.Columns {
		if v, ok := values[c.Name]; ok {
			r.Values[i] = v
		}
	}
	return r
}

// Awkward returns records for all tables, from position 1 on, with edge-case values that formats often encode
// incorrectly.
func Awkward() []pipeline.Record {
	values := map[pipeline.Type][]any{
		pipeline.Text:    {"", "Größe \"42\"\\\n\t<b>&🛒\u2028", "null"},
		pipeline.Integer: {int64(0), int64(math.MaxInt64), int64(math.MinInt64)},
		pipeline.Float:   {0.0, math.MaxFloat64, -0.1},
		pipeline.Time:    {time.Unix(0, 0).UTC(), time.Date(9999, 12, 31, 23, 59, 59, 999999000, time.UTC), time.Unix(-1, 1000).UTC()},
		pipeline.Bool:    {false, true, false},
		pipeline.JSON:    {`{}`, `{"b": [1.10, 12345678901234567890], "a": "<é>\n"}`, `"text"`},
	}
	var records []pipeline.Record
	for _, t := range pipeline.Tables() {
		for n := range 3 {
			columns := map[string]any{}
			for _, c := range t.Columns[pipeline.Common:] {
				columns[c.Name] = values[c.Type][n]
			}
			records = append(records, Row(t.Name, int64(len(records)+1), fmt.Sprint("é/", n), columns))
		}
		records = append(records, Row(t.Name, int64(len(records)+1), "é/0", map[string]any{"deleted": true}))
	}
	return records
}

// Events returns n realistic event records, starting at position after+1.
func Events(after int64, n int) []pipeline.Record {
	random := rand.New(rand.NewPCG(uint64(after), 1)) //nolint:gosec // positions are not negative
	uuid := func() string {
		s := fmt.Sprintf("%016x%016x", random.Uint64(), random.Uint64())
		return s[:8] + "-" + s[8:12] + "-" + s[12:16] + "-" + s[16:20] + "-" + s[20:]
	}
	records, t := make([]pipeline.Record, n), Row("events", 0, "", nil).Table
	for i := range records {
		position, id := after+int64(i)+1, uuid()
		at := baseTime().Add(time.Duration(position) * 1234 * time.Microsecond)
		v := make([]any, len(t.Columns))
		copy(v, []any{int64(7), position, id, false, at, id, uuid(), "visit", at, at, nil, nil, nil, nil, nil, fmt.Sprintf(`{"page": "/p/%d"}`, random.IntN(500)), int64(1)})
		if i%10 == 0 {
			copy(v[7:], []any{"purchase", at, at, float64(random.IntN(400)) / 4, random.Int64N(20000), int64(0), "EUR", fmt.Sprint("order-", position)})
		}
		records[i] = pipeline.Record{Table: t, Values: v}
	}
	return records
}

// Differ describes how c differs from a sink that received each batch exactly once, or returns "".
func (c Content) Differ(batches ...pipeline.Batch) string {
	var want []pipeline.Record
	for _, b := range batches {
		want = append(want, b.Records...)
	}
	got := slices.SortedFunc(slices.Values(c.Records), func(a, b pipeline.Record) int { return cmp.Compare(a.Position(), b.Position()) })
	if len(got) != len(want) {
		return fmt.Sprintf("%d records, want %d", len(got), len(want))
	}
	for i, r := range want {
		if got[i].Table.Name != r.Table.Name || !slices.Equal(got[i].Values, r.Values) {
			return fmt.Sprintf("%s has %#v, want %s with %#v", got[i].Table.Name, got[i].Values, r.Table.Name, r.Values)
		}
	}
	if last := batches[len(batches)-1]; c.Through != last.Through || c.Whole != last.Whole {
		return fmt.Sprintf("offset %s, backfill complete: %t; want %s, %t", c.Through, c.Whole, last.Through, last.Whole)
	}
	return ""
}

// Measure benchmarks how many events per second w writes in full batches.
func Measure(b *testing.B, w pipeline.Writer) {
	b.Helper()
	batch := Batch(Events(0, 50_000)...)
	for b.Loop() {
		if err := w.Write(b.Context(), batch); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.N*len(batch.Records))/b.Elapsed().Seconds(), "rows/s")
}
