package tabletest

import (
	"archive/zip"
	"bytes"
	"compress/gzip"
	"encoding/csv"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/parquet-go/parquet-go"
	"github.com/xuri/excelize/v2"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
)

// File holds the rows in one format and layout.
type File struct {
	Name string
	Rows string // the path or the element name of the rows, if the reader needs that option for this layout
	Data []byte
}

// WriteFiles writes the rows in every format and layout. Numbers that are written as text use decimalMark, "." or ",".
func WriteFiles(tb testing.TB, rows []Row, decimalMark string) []File {
	tb.Helper()
	w := writer{tb, rows, decimalMark}
	text, objects := w.writeCSV(',', false), w.writeObjects()
	lines, list := strings.Join(objects, "\n"), "["+strings.Join(objects, ",")+"]"
	half := len(objects) / 2
	first, second := strings.Join(objects[:half], ","), strings.Join(objects[half:], ",")
	var indented bytes.Buffer
	w.check(json.Indent(&indented, []byte(list), "", "  "))
	return []File{
		{"comma.csv", "", text},
		{"semicolon-crlf.csv", "", w.writeCSV(';', true)},
		{"title.tsv", "", append([]byte("Export\n\n"), w.writeCSV('\t', false)...)},
		{"bom.csv", "", append([]byte("\ufeff"), text...)},
		{"utf-16.csv", "", w.checkBytes(unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().Bytes(text))},
		{"windows-1252.csv", "", w.checkBytes(charmap.Windows1252.NewEncoder().Bytes(text))},
		{"csv.zip", "", w.compressZip(text)},
		{"lines.jsonl", "", []byte(lines)},
		{"lines.jsonl.gz", "", w.compressGzip([]byte(lines))},
		{"one-line.json", "", []byte(list)},
		{"indented.json", "", indented.Bytes()},
		{"consecutive.json", "", []byte(strings.Join(objects, ""))},
		{"enveloped.json", "data.row", []byte(`{"meta":{"n":[1]},"data":{"row":` + list + `},"next":null}`)},
		{"two-documents.json", "data.row", []byte(`{"data":{"row":[` + first + "]}}\n" + `{"data":{"row":[` + second + "]}}")},
		{"nested.json", "data.row", []byte(`{"data":[{"row":[` + first + `],"n":1},{"row":null},{"row":[` + second + `]}]}`)},
		{"elements.xml", "row", w.writeXML("\n", false)},
		{"one-line.xml", "row", w.writeXML("", false)},
		{"attributes-cr.xml.zst", "row", w.compressZstd(w.writeXML("\r", true))},
		{"shared-strings.xlsx", "", w.writeWorkbook(false)},
		{"inline-strings.xlsx", "", w.writeWorkbook(true)},
		{"plain.parquet", "", w.writeParquet(parquet.DataPageVersion(1), parquet.DefaultEncoding(&parquet.Plain))},
		{"snappy.parquet", "", w.writeParquet(parquet.Compression(&parquet.Snappy), parquet.MaxRowsPerRowGroup(3))},
		{"dictionary.parquet", "", w.writeParquet(parquet.Compression(&parquet.Zstd), parquet.DefaultEncodingFor(parquet.ByteArray, &parquet.RLEDictionary))},
		{"delta.parquet", "", w.writeParquet(parquet.Compression(&parquet.Gzip), parquet.DefaultEncodingFor(parquet.ByteArray, &parquet.DeltaByteArray),
			parquet.DefaultEncodingFor(parquet.Int64, &parquet.DeltaBinaryPacked), parquet.DefaultEncodingFor(parquet.Double, &parquet.ByteStreamSplit))},
		{"brotli.parquet", "", w.writeParquet(parquet.Compression(&parquet.Brotli), parquet.DataPageVersion(1))},
		{"lz4.parquet.gz", "", w.compressGzip(w.writeParquet(parquet.Compression(&parquet.Lz4Raw)))},
	}
}

// writer encodes the same rows in each file format. Its methods fail the test on an error.
type writer struct {
	tb          testing.TB
	rows        []Row
	decimalMark string
}

func (w writer) check(errs ...error) {
	w.tb.Helper()
	if err := errors.Join(errs...); err != nil {
		w.tb.Fatal(err)
	}
}

func (w writer) checkBytes(data []byte, err error) []byte {
	w.tb.Helper()
	w.check(err)
	return data
}

func (w writer) writeCSV(separator rune, crlf bool) []byte {
	var out bytes.Buffer
	c := csv.NewWriter(&out)
	c.Comma, c.UseCRLF = separator, crlf
	records := [][]string{listColumns()}
	for _, r := range w.rows {
		records = append(records, r.formatCells(w.decimalMark))
	}
	w.check(c.WriteAll(records))
	return out.Bytes()
}

// writeObjects returns each row as a JSON object.
func (w writer) writeObjects() []string {
	var objects []string
	for _, r := range w.rows {
		object := map[string]any{
			"id": r.ID, "name": r.Name, "kg": nil, "price": FormatThousandths(r.Mills, w.decimalMark), "active": r.Active, "at": r.At,
			"customer": map[string]string{"city": r.City},
		}
		if r.Grams != nil {
			object["kg"] = json.Number(r.formatKilos("."))
		}
		objects = append(objects, string(w.checkBytes(json.Marshal(object))))
	}
	return objects
}

// writeXML writes the values as attributes of each row if attributes is true, and otherwise as child elements.
func (w writer) writeXML(lineEnd string, attributes bool) []byte {
	out := []byte(`<?xml version="1.0"?>` + lineEnd + `<rows>` + lineEnd)
	for _, r := range w.rows {
		var head, body string
		for i, cell := range r.formatCells(w.decimalMark) {
			var text strings.Builder
			w.check(xml.EscapeText(&text, []byte(cell)))
			switch name := listColumns()[i]; {
			case name == "customer.city":
				body += "<customer><city>" + text.String() + "</city></customer>"
			case attributes:
				head += fmt.Sprintf(` %s="%s"`, name, text.String())
			default:
				body += fmt.Sprintf("<%s>%s</%[1]s>", name, text.String())
			}
		}
		out = append(out, "<row"+head+">"+body+"</row>"+lineEnd...)
	}
	return append(out, "</rows>"...)
}

// listWorkbookRows returns the header and the rows. An ID is text, because a workbook has only doubles.
func (w writer) listWorkbookRows() [][]any {
	rows := [][]any{nil}
	for _, name := range listColumns() {
		rows[0] = append(rows[0], name)
	}
	for _, r := range w.rows {
		cells := []any{fmt.Sprint(r.ID), nil, nil, FormatThousandths(r.Mills, w.decimalMark), nil, r.At, r.City}
		if r.Name != nil {
			cells[1] = *r.Name
		}
		if r.Grams != nil {
			cells[2] = float64(*r.Grams) / 1000
		}
		if r.Active != nil {
			cells[4] = *r.Active
		}
		rows = append(rows, cells)
	}
	return rows
}

// writeWorkbook writes an XLSX file with inline strings if inline is true, and otherwise with shared strings.
func (w writer) writeWorkbook(inline bool) []byte {
	book := excelize.NewFile()
	defer book.Close()
	if inline {
		stream, err := book.NewStreamWriter("Sheet1")
		w.check(err)
		for i, cells := range w.listWorkbookRows() {
			w.check(stream.SetRow(fmt.Sprint("A", i+1), cells))
		}
		w.check(stream.Flush())
	} else {
		for i, cells := range w.listWorkbookRows() {
			w.check(book.SetSheetRow("Sheet1", fmt.Sprint("B", i+3), &cells))
		}
	}
	out, err := book.WriteToBuffer()
	w.check(err)
	return out.Bytes()
}

func (w writer) writeParquet(options ...parquet.WriterOption) []byte {
	type customer struct {
		City string `parquet:"city"`
	}
	type row struct {
		ID       int64     `parquet:"id"`
		Name     *string   `parquet:"name,optional"`
		Kilos    *float64  `parquet:"kg,optional"`
		Price    string    `parquet:"price"`
		Active   *bool     `parquet:"active,optional"`
		At       time.Time `parquet:"at,timestamp(microsecond)"`
		Customer customer  `parquet:"customer"`
	}
	rows := make([]row, len(w.rows))
	for i, r := range w.rows {
		rows[i] = row{r.ID, r.Name, nil, FormatThousandths(r.Mills, w.decimalMark), r.Active, r.At, customer{r.City}}
		if r.Grams != nil {
			rows[i].Kilos = new(float64(*r.Grams) / 1000)
		}
	}
	var out bytes.Buffer
	w.check(parquet.Write(&out, rows, options...))
	return out.Bytes()
}

func (w writer) compressGzip(data []byte) []byte {
	var out bytes.Buffer
	compressor := gzip.NewWriter(&out)
	_, err := compressor.Write(data)
	w.check(err, compressor.Close())
	return out.Bytes()
}

func (w writer) compressZstd(data []byte) []byte {
	compressor, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1))
	w.check(err)
	return compressor.EncodeAll(data, nil)
}

func (w writer) compressZip(data []byte) []byte {
	var out bytes.Buffer
	compressor := zip.NewWriter(&out)
	entry, err := compressor.Create("rows.csv")
	w.check(err)
	_, err = entry.Write(data)
	w.check(err, compressor.Close())
	return out.Bytes()
}
