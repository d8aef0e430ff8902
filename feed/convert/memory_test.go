package convert_test

import (
	"archive/zip"
	"bufio"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime/debug"
	"runtime/metrics"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/feed/convert"
)

// writeRows writes a format string for each row between a head and a tail. The format gets the row's number.
func writeRows(head, row, tail string) func(io.Writer, int) error {
	return func(out io.Writer, rows int) error {
		w := bufio.NewWriter(out)
		fmt.Fprint(w, head)
		for i := range rows {
			fmt.Fprintf(w, row, i)
		}
		fmt.Fprint(w, tail)
		return w.Flush()
	}
}

func writeParquetRows(out io.Writer, rows int) error {
	type row struct {
		ID   int64   `parquet:"id"`
		Kg   float64 `parquet:"kg"`
		Name string  `parquet:"name,plain"`
	}
	w := parquet.NewGenericWriter[row](out, parquet.Compression(&parquet.Snappy), parquet.MaxRowsPerRowGroup(1<<20), parquet.PageBufferSize(1<<20))
	for i := range rows {
		if _, err := w.Write([]row{{int64(i), 1.125, fmt.Sprint("user-", i)}}); err != nil {
			return err
		}
	}
	return w.Close()
}

// writeWorkbookRows gives each row its own shared string.
func writeWorkbookRows(out io.Writer, rows int) error {
	const header = `<row><c t="str"><v>id</v></c><c t="str"><v>kg</v></c><c t="str"><v>name</v></c></row>`
	w := zip.NewWriter(out)
	for name, write := range map[string]func(io.Writer, int) error{
		"xl/workbook.xml":            writeRows(`<workbook><sheets><sheet name="S" id="r"/></sheets></workbook>`, "", ""),
		"xl/_rels/workbook.xml.rels": writeRows(`<r><Relationship Id="r" Type="x/worksheet" Target="s.xml"/></r>`, "", ""),
		"xl/sharedStrings.xml":       writeRows("<sst>", "<si><t>user-%d</t></si>", "</sst>"),
		"xl/s.xml": writeRows("<worksheet><sheetData>"+header,
			`<row><c><v>%[1]d</v></c><c><v>1.125</v></c><c t="s"><v>%[1]d</v></c></row>`, "</sheetData></worksheet>"),
	} {
		part, err := w.Create(name)
		if err != nil {
			return err
		}
		n := rows
		if filepath.Base(name)[0] == 'w' { // The index has no rows.
			n = 0
		}
		if err := write(part, n); err != nil {
			return err
		}
	}
	return w.Close()
}

// watchMemory starts sampling the memory of the process. The returned function stops the sampling and returns the peak.
func watchMemory() (stop func() uint64) {
	debug.FreeOSMemory()
	done, result := make(chan struct{}), make(chan uint64)
	go func() {
		samples := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
		tick := time.NewTicker(5 * time.Millisecond)
		defer tick.Stop()
		for peak := uint64(0); ; {
			metrics.Read(samples)
			peak = max(peak, samples[0].Value.Uint64()-samples[1].Value.Uint64())
			select {
			case <-done:
				result <- peak
				return
			case <-tick.C:
			}
		}
	}()
	return func() uint64 {
		close(done)
		return <-result
	}
}

// BenchmarkMemory reports the peak memory while a feed reads a file and converts it to parts. It fails at 256 MB.
func BenchmarkMemory(b *testing.B) {
	const object = `{"id":%[1]d,"kg":1.125,"name":"user-%[1]d"}`
	for _, format := range []struct {
		name, path string
		write      func(io.Writer, int) error
	}{
		{"csv", "", writeRows("id,kg,name\n", "%[1]d,1.25,user-%[1]d\n", "")},
		{"jsonl", "", writeRows("", object+"\n", "")},
		{"json", "rows", writeRows(`{"rows":[`, object+",", "{}]}")},
		{"xml", "r", writeRows("<all>", `<r id="%[1]d" kg="1.25"><name>user-%[1]d</name></r>`, "</all>")},
		{"parquet", "", writeParquetRows},
		{"xlsx", "", writeWorkbookRows},
	} {
		for _, rows := range []int{1_000_000, 10_000_000} {
			if format.name == "xlsx" && rows > 1<<20 { // the limit of Excel
				continue
			}
			b.Run(fmt.Sprintf("%s/%d", format.name, rows), func(b *testing.B) {
				c := compileFeed(b, fmt.Sprintf("read: {rows: %q}\nto: {table: {name: t, columns: {id: integer, kg: number, name: text}}}", format.path))
				measureMemory(b, c, createFile(b, format.write, rows), rows)
			})
		}
	}
}

var feedLines = flag.Int("feed-lines", 18_000_000, "the number of lines for BenchmarkDestinationMemory")

// writeOrderLines writes a Parquet file with two lines for each order, which are half a file apart.
func writeOrderLines(out io.Writer, lines int) error {
	type line struct {
		Line  int64  `parquet:"line"`
		Order string `parquet:"order_id,plain"`
		User  string `parquet:"user,plain"`
		At    int64  `parquet:"at"`
		Cents int64  `parquet:"cents"`
		Shop  string `parquet:"shop,dict"`
	}
	w := parquet.NewGenericWriter[line](out, parquet.Compression(&parquet.Snappy), parquet.MaxRowsPerRowGroup(1<<20), parquet.PageBufferSize(1<<20))
	for i := range int64(lines) {
		order := i % int64(lines/2)
		row := line{i, fmt.Sprint("order-", order), fmt.Sprint("user-", order), 1_700_000_000 + order, 100 + i%5000, fmt.Sprint("shop-", order%7)}
		if _, err := w.Write([]line{row}); err != nil {
			return err
		}
	}
	return w.Close()
}

// BenchmarkDestinationMemory is like BenchmarkMemory, for every kind of destination.
func BenchmarkDestinationMemory(b *testing.B) {
	const purchases = "events: {unit: user, occurred_at: at, items_total: cents, amounts: minor, currency: EUR, order: order_id, properties: [shop], "
	lines := *feedLines / 2 * 2
	file := createFile(b, writeOrderLines, lines)
	for _, kind := range []struct {
		name, to string
		rows     int
	}{
		{"sum_lines", purchases + "sum_lines: true}", lines / 2},
		{"purchases", purchases + "id: line}", lines},
		{"events", "events: {unit: user, occurred_at: at, type: viewed, value: cents, item: shop}", lines},
		{"assignments", "assignments: {experiment: e, unit: user, treatment: shop, assigned_at: at}", lines},
		{"attributes", "attributes: {unit: user, values: {shop: text, cents: number}}", lines},
		{"table", "table: {name: t, key: [line], columns: {line: integer, order_id: text, at: time, cents: integer}}", lines},
	} {
		b.Run(kind.name, func(b *testing.B) { measureMemory(b, compileFeed(b, "to: {"+kind.to+"}"), file, kind.rows) })
	}
}

// describeWideOrders returns a sum_lines feed whose orders have the largest possible properties, and the writer of its file.
func describeWideOrders() (text string, write func(io.Writer, int) error) {
	var names string
	for i := range experiment.MaxProperties {
		names += fmt.Sprint(",p", i)
	}
	text = "to: {events: {unit: id, order: id, occurred_at: at, items_total: cents, amounts: minor, currency: EUR, sum_lines: true, properties: [" + names[1:] + "]}}"
	return text, writeRows("id,at,cents"+names+"\n", "o%d,1700000099,100"+strings.Repeat(","+strings.Repeat("x", 256), experiment.MaxProperties)+"\n", "")
}

func BenchmarkWideOrdersMemory(b *testing.B) {
	const orders = 50_000
	text, write := describeWideOrders()
	measureMemory(b, compileFeed(b, text), createFile(b, write, orders), orders)
}

func TestParts_limitTheBytesOfSummedOrders(t *testing.T) {
	t.Parallel()
	const orders = 1400 // with 11 MiB of properties
	text, write := describeWideOrders()
	var file strings.Builder
	errWrite := write(&file, orders)
	plan, err := surveyFile(t, text, "a.csv", file.String())
	if err := errors.Join(errWrite, err); err != nil {
		t.Fatal(err)
	}
	defer plan.Close()
	var total, largest int
	err = plan.Parts(t.Context(), 5000, 0, func(_ int, p *convert.Part, _ bool) error {
		total, largest = total+p.Rows(), max(largest, p.Rows())
		return nil
	})
	if err != nil || total != orders || largest == orders {
		t.Errorf("the parts have %d orders, of which %d are in one part: %v", total, largest, err)
	}
}

// createFile returns a temporary file with the given number of rows.
func createFile(b *testing.B, write func(io.Writer, int) error, rows int) *io.SectionReader {
	b.Helper()
	file, err := os.Create(filepath.Join(b.TempDir(), "rows"))
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = file.Close() })
	err = write(file, rows)
	size, errSize := file.Seek(0, io.SeekCurrent)
	if err := errors.Join(err, errSize); err != nil {
		b.Fatal(err)
	}
	return io.NewSectionReader(file, 0, size)
}

// measureMemory reports the peak memory while c converts a file to the given number of rows, and fails at 256 MB.
func measureMemory(b *testing.B, c *convert.Converter, file *io.SectionReader, rows int) {
	b.Helper()
	stop := watchMemory()
	for b.Loop() {
		convertAll(b, c, file, rows)
	}
	peak := stop()
	b.ReportMetric(float64(peak)/(1<<20), "peak-MiB")
	b.ReportMetric(float64(file.Size())/(1<<20), "file-MiB")
	if peak >= 256e6 {
		b.Errorf("the peak is %d MiB", peak>>20)
	}
}

func convertAll(b *testing.B, c *convert.Converter, file *io.SectionReader, rows int) {
	b.Helper()
	plan, err := c.Survey(b.Context(), c.File("rows", time.Time{}, []*io.SectionReader{file}), time.Now())
	if err != nil {
		b.Fatal(err)
	}
	defer plan.Close()
	var previous *convert.Part // The loader stores one part while it converts the next.
	err = plan.Parts(b.Context(), 5000, 0, func(_ int, p *convert.Part, _ bool) error {
		previous = p
		rows -= previous.Rows()
		return nil
	})
	if err != nil || rows != 0 {
		b.Fatalf("%d rows are missing: %v", rows, err)
	}
}
