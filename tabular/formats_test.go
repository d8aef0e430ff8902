package tabular_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/parquet-go/parquet-go"

	"github.com/xpd-platform/xpd/tabular"
)

// readAsText returns the header and each row on separate lines, followed by the error message, if any.
func readAsText(file []byte, o tabular.Options) string {
	table, err := tabular.Open(bytes.NewReader(file), o)
	if err != nil {
		return err.Error()
	}
	defer table.Close()
	text := strings.Join(table.Header, "|")
	for {
		row, err := table.Next()
		if errors.Is(err, io.EOF) {
			return text
		} else if err != nil {
			return text + "\n" + err.Error()
		}
		text += fmt.Sprintf("\n%d %s%s", row.Line, strings.Join(row.Fields, "|"), row.Bad)
	}
}

func TestOpen_rowsAtPath(t *testing.T) {
	t.Parallel()
	const soap = `<s:Envelope xmlns:s="http://schemas.xmlsoap.org/soap/envelope/"><s:Body>%s</s:Body></s:Envelope>`
	for _, tt := range []struct{ name, rows, file, want string }{
		{"JSON", "data.orders", `{"n":[1],"data":{"orders":[{"id":1},{"id":2,"a":{"b":3}}]},"next":1}`, "id|a.b\n1 1|\n2 2|3"},
		{"a wrong path", "orders", `{"error":"no","code":1}`, "has no member named orders; the members are: error, code"},
		{"an empty list", "orders", `{"orders":[]}`, "is empty"},
		{"an object instead of a list", "orders", `{"orders":{}}`, "has no list at orders"},
		{"XML", "order", "<all>\n<order id='1'><to><city> A &amp; B </city></to></order>\n<order id='2'/></all>", "id|to.city\n2 1|A & B\n3 2|"},
		{
			"lines in orders", "order/line", `<all><order id="1"><by>ann</by><line n="2"/><line n="3"/></order><order id="2"><line n="4"/></order></all>`,
			"n|order.id|order.by\n1 2|1|ann\n2 3|1|ann\n3 4|2|",
		},
		{"XML on one line", "o", `<os><o id="1"/><o id="2"/><o id="3"/></os>`, "id\n1 1\n2 2\n3 3"},
		{"XML with CR line ends", "o", "<os>\r<o id='1'/>\r<o id='2'/>\r</os>", "id\n1 1\n2 2"},
		{"XML with some shared lines", "o", "<os>\n<o id='1'/><o id='2'/>\n<o id='3'/>\n\n\n<o id='4'/></os>", "id\n2 1\n3 2\n4 3\n6 4"},
		{"an XML row that starts where another ends", "o", "<os><o>\n<id>1</id>\n</o><o>\n<id>2</id>\n</o></os>", "id\n1 1\n3 2"},
		{"declared encoding", "a", "<?xml version='1.0' encoding='ISO-8859-2'?><r><a><n>\xa3\xf3d\xbc</n></a></r>", "n\n1 Łódź"},
		{"SOAP", "m:Item", fmt.Sprintf(soap, `<m:Item xmlns:m="x"><m:id>7</m:id></m:Item>`), "id\n1 7"},
		{"a SOAP fault", "Item", fmt.Sprintf(soap, `<s:Fault><faultstring>wrong password</faultstring></s:Fault>`), "is a SOAP fault: wrong password"},
		{"a missing row element", "Item", `<all><order id="1"/></all>`, "is empty: the document has no element Item; the elements with values include: order, all"},
		{"a truncated document", "a", `<r><a n="1"/><a n=`, "n\n1 1\nXML syntax error on line 1: unexpected EOF"},
		{"a web page", "a", `<!DOCTYPE html><html><a href="x"/></html>`, "is a web page, such as a sign-in page, instead of data"},
	} {
		if got := readAsText([]byte(tt.file), tabular.Options{Rows: tt.rows}); got != tt.want {
			t.Errorf("%s:\n%s\nwant\n%s", tt.name, got, tt.want)
		}
	}
}

func TestFind(t *testing.T) {
	t.Parallel()
	for _, tt := range [][3]string{
		{`{"rows":[{"next":1}],"meta":{"next":"a b"}}`, "meta.next", "a b"},
		{`{"@odata.nextLink":"x"}`, "@odata.nextLink", "x"},
		{`{"meta":null}`, "meta.next", ""},
		{`{"next":null}`, "next", ""},
		{`<r><a:Token xmlns:a="x"> 12 </a:Token></r>`, "Token", "12"},
		{`<r/>`, "Token", ""},
	} {
		if got, err := tabular.Find(strings.NewReader(tt[0]), tt[1]); got != tt[2] || err != nil {
			t.Errorf("%s in %s is %q, %v; want %q", tt[1], tt[0], got, err, tt[2])
		}
	}
}

func buildParquetFile(t *testing.T) []byte {
	t.Helper()
	type order struct {
		ID    uint64    `parquet:"id"`
		Total int64     `parquet:"total,decimal(2:18)"`
		Wide  [4]byte   `parquet:"wide,decimal(3:9)"`
		At    time.Time `parquet:"at,timestamp(microsecond)"`
		Day   int32     `parquet:"day,date"`
		Score float64   `parquet:"score"`
		Note  *string   `parquet:"note,optional"`
		Tags  []string  `parquet:"tags,list"`
	}
	var file bytes.Buffer
	at := time.Date(2026, 1, 31, 8, 0, 0, 5000, time.UTC)
	err := parquet.Write(&file, []order{
		{math.MaxUint64, -1999, [4]byte{255, 255, 255, 251}, at, 20484, 0.1, new("ü"), []string{"a", "b"}},
		{ID: 2, At: at, Score: math.NaN()},
	}, parquet.Compression(&parquet.Snappy))
	if err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

func TestOpen_parquet(t *testing.T) {
	t.Parallel()
	const want = `id|total|wide|at|day|score|note|tags
1 18446744073709551615|-19.99|-0.005|2026-01-31T08:00:00.000005Z|2026-01-31|0.1|ü|["a","b"]
2 2|0.00|0.000|2026-01-31T08:00:00.000005Z|1970-01-01|||[]`
	file := buildParquetFile(t)
	packer, err := zstd.NewWriter(nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range [][]byte{file, packer.EncodeAll(file, nil)} {
		if got := readAsText(file, tabular.Options{}); got != want {
			t.Errorf("got\n%s\nwant\n%s", got, want)
		}
	}
}

// Nodes read files that other systems write, so a corrupt file must cause an error and not a panic.
func TestOpen_corruptParquetIsAnError(t *testing.T) {
	t.Parallel()
	file, r, refused := buildParquetFile(t), rand.New(rand.NewPCG(1, 2)), 0
	for range 300 {
		corrupt := bytes.Clone(file)
		corrupt[4+r.IntN(len(file)-12)] ^= 1 << r.IntN(8)
		if strings.Contains(readAsText(corrupt, tabular.Options{}), "truncated or corrupt") {
			refused++
		}
	}
	if refused < 50 {
		t.Errorf("only %d of 300 were refused", refused)
	}
}
