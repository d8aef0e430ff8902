package tabular_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/tabular"
)

// countRows reads a file to its end.
func countRows(in io.Reader, o tabular.Options) (rows int, err error) {
	table, err := tabular.Open(in, o)
	if err != nil {
		return 0, err
	}
	defer table.Close()
	for ; ; rows++ {
		if _, err := table.Next(); errors.Is(err, io.EOF) {
			return rows, nil
		} else if err != nil {
			return rows, err
		}
	}
}

// oversized is a file that exceeds a limit.
type oversized struct {
	name, rows, limit string
	build             func() string
}

func listOversized(tb testing.TB) []oversized {
	tb.Helper()
	const size, depth, ratio, empty = "the size of a value or row (4 MiB)", "nesting depth (100 levels)", "the compression ratio (500 to 1)", "consecutive empty lines"
	repeat := func(head, middle string, n int, tail string) func() string {
		return func() string { return head + strings.Repeat(middle, n) + tail }
	}
	// A gzip file can consist of many members, so one compressed MiB gives a GiB.
	bomb := func(head, middle string) func() string {
		return func() string {
			return compressGzip(head) + strings.Repeat(compressGzip(strings.Repeat(middle, 1<<20/len(middle))), 1024)
		}
	}
	nest := func(head, open, end string, n int, tail string) func() string {
		return func() string { return head + strings.Repeat(open, n) + "1" + strings.Repeat(end, n) + tail }
	}
	workbook := func(rows, shared func() string) func() string {
		return func() string {
			return string(buildWorkbook(tb, `<row><c t="str"><v>id</v></c></row>`+rows(), shared()))
		}
	}
	keys := func() string {
		var all []string
		for i := range 20_000 {
			all = append(all, fmt.Sprintf(`"%d":1`, i))
		}
		return "[{" + strings.Join(all, ",") + "}]"
	}
	none := repeat("", "", 0, "")
	return []oversized{
		{"deep objects", "", depth, nest(`[{"id":1,"w":`, `{"a":`, "}", 9000, "}]")},
		{"deep objects in a line", "", depth, nest(`{"id":1}`+"\n", `{"a":`, "}", 101, "")},
		{"deep lists", "", depth, nest(`[{"a":`, "[", "]", 1_000_000, "}]")},
		{"deep lists beside the rows", "rows", depth, nest(`{"a":`, "[", "]", 200, `,"rows":[]}`)},
		{"deep XML", "r", depth, nest("", "<a>", "</a>", 1_000_000, "")},
		{"a JSON value", "", size, repeat(`[{"id":"`, "x", 8<<20, `"}]`)},
		{"a JSON value beside the rows", "rows", size, repeat(`{"a":"`, "x", 8<<20, `","rows":[]}`)},
		{"spaces in JSON", "", size, repeat(`[{"id":1}`, " ", 8<<20, `]`)},
		{"a JSON line", "", size, repeat(`{"id":1}`+"\n"+`{"id":"`, "x", 8<<20, `"}`)},
		{"a long JSON name with many members", "", size, repeat(`[{"`+strings.Repeat("x", 1<<20)+`":{`, `"a":{},`, 1000, `"b":1}}]`)},
		{"many JSON names", "", "the number of columns (16384)", keys},
		{"an XML text", "r", size, repeat("<r><a>", "x", 8<<20, "</a></r>")},
		{"open XML tags", "r", size, repeat("", `<a xmlns:x="`+strings.Repeat("x", 1<<20)+`">`, 8, "")},
		{"a CSV line", "", size, repeat("id\n", "x", 8<<20, "\n")},
		{"empty lines", "", empty, repeat("id\n", "\n", 3_000_000, "1\n")},
		{"empty lines before the header", "", "blank space before the header", repeat("", "\n", 100_000, "id\n1\n")},
		{"a compressed JSON value", "", size, bomb(`[{"id":"`, "x")},
		{"a compressed XML text", "r", size, bomb("<r><a>", "x")},
		{"a compressed value beside the rows", "rows", size, bomb(`{"a":"`, "x")},
		{"compressed empty lines", "", empty, bomb("id\n", "\n")},
		{"a compressed open quote", "", size, bomb("id\n\"", "x")},
		{"compressed Parquet", "", ratio, bomb("PAR1", "\x00")},
		{"twice compressed Parquet", "", ratio, func() string { return compressGzip(bomb("PAR1", "\x00")()) }},
		{"a shared string", "", size, workbook(none, repeat("<si><t>", "x", 8<<20, "</t></si>"))},
		{"a row of repeated strings", "", size, workbook(repeat("<row>", `<c r="A2" t="s"><v>0</v></c>`, 100, "</row>"), repeat("<si><t>", "x", 1<<20, "</t></si>"))},
		{"a distant row", "", empty, workbook(repeat(`<row r="99999999999"><c><v>1</v></c></row>`, "", 0, ""), none)},
		{"a distant column", "", "the number of columns", workbook(repeat(`<row><c r="ZZZZZZZZ2"><v>1</v></c></row>`, "", 0, ""), none)},
		{"a ZIP directory", "", "the directory of a ZIP archive", func() string {
			return buildZip(tb, strings.Fields(strings.Repeat(strings.Repeat("n", 60_000)+" x ", 80))...)
		}},
	}
}

func TestOpen_refusesAtLimits(t *testing.T) {
	t.Parallel()
	for _, tt := range listOversized(t) {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			_, err := countRows(strings.NewReader(tt.build()), tabular.Options{Rows: tt.rows})
			if want := "exceeds the limit on " + tt.limit; err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %.300v, want %q", err, want)
			}
		})
	}
}

// BenchmarkRefusal reports how long each oversized file takes to be refused.
func BenchmarkRefusal(b *testing.B) {
	for _, tt := range listOversized(b) {
		b.Run(tt.name, func(b *testing.B) {
			file := tt.build()
			b.ReportAllocs()
			for b.Loop() {
				if _, err := countRows(strings.NewReader(file), tabular.Options{Rows: tt.rows}); err == nil {
					b.Fatal("the file was read")
				}
			}
		})
	}
}

func TestOpen_readsLargeFilesBelowTheLimits(t *testing.T) {
	t.Parallel()
	large := `{"id":"` + strings.Repeat("x", 3<<20) + `"}`
	for name, tt := range map[string]struct{ rows, file string }{
		"large lines":                     {"", `{"id":1}` + "\n" + large},
		"large objects":                   {"", "[" + large + "," + large + "]"},
		"a large list beside the rows":    {"rows", `{"other":[` + large + "," + large + `],"rows":[{"id":1},{"id":2}]}`},
		"100 levels":                      {"", `{"id":1}` + "\n" + strings.Repeat(`{"a":`, 100) + "1" + strings.Repeat("}", 100)},
		"a small, highly compressed file": {"", compressGzip("id\n1\n" + strings.Repeat("\n", 1_048_576) + "2\n")},
	} {
		got := readAsText([]byte(tt.file), tabular.Options{Rows: tt.rows})
		if strings.Count(got, "\n") != 2 || strings.Contains(got, "limit") || strings.Contains(got, "not a JSON") || strings.Contains(got, "not valid JSON") {
			t.Errorf("%s: %.200s", name, got)
		}
	}
}

// failingOnce fails one read, and then continues.
type failingOnce struct{ failed bool }

func (f *failingOnce) Read([]byte) (int, error) {
	if f.failed {
		return 0, io.EOF
	}
	f.failed = true
	return 0, errors.New("the disk failed")
}

func TestOpen_reportsATemporaryReadError(t *testing.T) {
	t.Parallel()
	in := io.MultiReader(strings.NewReader("["+strings.Repeat(`{"id":1},`, 30_000)+`{"id":1}`), &failingOnce{}, strings.NewReader(`,{"id":2}]`))
	if rows, err := countRows(in, tabular.Options{Encoding: "utf-8"}); err == nil {
		t.Errorf("%d rows were read without an error", rows)
	}
}

type panickingReader struct{}

func (panickingReader) Read([]byte) (int, error) { panic("a bug") }

func TestOpen_turnsAPanicIntoAnError(t *testing.T) {
	t.Parallel()
	for _, rows := range []int{0, 100_000} {
		in := io.MultiReader(bytes.NewReader(bytes.Repeat([]byte("id\n"), rows)), panickingReader{})
		if _, err := countRows(in, tabular.Options{}); err == nil || !strings.Contains(err.Error(), "a bug") {
			t.Errorf("after %d rows: %v", rows, err)
		}
	}
}
