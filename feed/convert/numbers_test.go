package convert_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/feed/convert"
)

func TestNumbersStayNumbers(t *testing.T) {
	t.Parallel()
	const (
		comma   = "read: {decimal_mark: comma}\n"
		numbers = `[{"id":1,"kg":1.125,"p":"19,99"},{"id":2,"kg":2.5,"p":"5,00"}]`
		items   = `{"items":[{"id":866550311766439021,"n":14000000,"big":18446744073709551615,"huge":123456789012345678901234,` +
			`"price":1.5,"quantity":3,"lat":48.123456789123,"noisy":19.990000000000002,"kg":1.125,"text":"1.125"}]}`
	)
	table := func(columns string) string { return "to: {table: {name: t, columns: {" + columns + "}}}" }
	formula := func(text, kind string) string { return "columns:\n  x: |-\n    " + text + "\n" + table("x: "+kind) }
	for _, tt := range []struct{ name, feed, file, want string }{
		{"beside text with commas", comma + table("kg: number, p: number"), numbers, "1.125|19.99\n2.5|5.00"},
		{"without a decimal mark", table("kg: number"), numbers, "1.125\n2.5"},
		{"into text", comma + table("kg: text"), numbers, "1.125\n2.5"},
		{"beside the same text", comma + table("a: number, b: number, c: text"), `{"a":1.125,"b":"1.125","c":1.125}`, "1.1250|1125|1.125"},
		{"only in its own line", comma + table("a: number"), `[{"a":1.125},{"a":"1.125"}]`, "1.125\n1125"},
		{"in arithmetic", comma + formula("number(kg) * 2", "number"), numbers, "2.25\n5"},
		{"through a condition", comma + formula(`kg == "" ? p : kg`, "number"), numbers, "1.125\n2.5"},
		{"in where", comma + "where: number(kg) < 2\n" + table("id: integer"), numbers, "1"},
		{
			"as money", comma + "to: {events: {unit: u, occurred_at: at, items_total: kg, amounts: major, currency: KWD, order: o}}",
			`{"u":"a","o":"K","at":"2026-01-01T10:00:00Z","kg":1.125}`, "K a 1125 10:00",
		},
		{"a long ID", formula("json(items)[0].id", "integer"), items, "866550311766439021"},
		{"a long ID as a string", formula("string(json(items)[0].id)", "text"), items, "866550311766439021"},
		{"a round ID as a string", formula(`json(items).map(i, string(i.n)).join(",")`, "text"), items, "14000000"},
		{"an unsigned ID", formula("json(items)[0].big", "text"), items, "18446744073709551615"},
		{"an ID beyond 64 bits", formula("json(items)[0].huge", "number"), items, "123456789012345678901234"},
		{"integers mix with fractions", formula("json(items)[0].price * json(items)[0].quantity / 2.0", "number"), items, "2.25"},
		{"many decimal places", formula("json(items)[0].lat", "number"), items, "48.123456789123"},
		{"binary noise", formula("json(items)[0].noisy", "number"), items, "19.99"},
		{"text in json()", comma + formula("number(json(items)[0].text) + number(json(items)[0].kg)", "number"), items, "1126.1250"},
		{"an ID after arithmetic", formula("number(json(items)[0].id)", "integer"), items, `1: x: "8.66550311766439e+17" is a rounded number`},
		{"an ID from a spreadsheet", table("id: integer"), "id\n1.23457E+11\n", `2: id: "1.23457E+11" is a rounded number`},
		{"a small integer with an exponent", table("id: integer"), "id\n1.5E+06\n", "1500000"},
		{
			"line items with their order", "read: {rows: orders.line_items}\ncolumns: {o: orders.id, c: orders.customer.id}\n" + table("o: integer, c: integer, sku: text"),
			`{"orders":[{"id":820982911946154508,"line_items":[{"sku":"A"},{"sku":"B"}],"customer":{"id":7}},{"id":2,"customer":null,"line_items":[{"sku":"C"}]}]}`,
			"820982911946154508|7|A\n820982911946154508|7|B\n2|NULL|C",
		},
	} {
		got := convertToText(t, tt.feed, tt.file)
		if got != tt.want && (!strings.HasSuffix(tt.want, "rounded number") || !strings.HasPrefix(got, tt.want)) {
			t.Errorf("%s:\n%s\nwant\n%s", tt.name, got, tt.want)
		}
	}
}

func compileFeed(tb testing.TB, text string) *convert.Converter {
	tb.Helper()
	f, err := feed.Parse("name: a\nfrom: /a\nschedule: manual\n" + text)
	if err != nil {
		tb.Fatal(err)
	}
	c, err := convert.Compile(f)
	if err != nil {
		tb.Fatal(err)
	}
	return c
}

func TestRejectedNumbersKeepTheirValue(t *testing.T) {
	t.Parallel()
	const text = "read: {decimal_mark: comma}\nto: {table: {name: t, columns: {id: integer, kg: number, size: text}}}"
	plan, err := surveyFile(t, text, "a.json", `{"id":"x","kg":1.125,"size":2.125}`)
	if err != nil || len(plan.Sample) != 1 {
		t.Fatal(plan, err)
	}
	stored := plan.Sample[0]
	fixed := convert.Line{Shape: &convert.Shape{Names: stored.Shape.Names}, Cells: append([]string{"1"}, stored.Cells[1:]...)}
	if plan, err = compileFeed(t, text).Survey(t.Context(), convert.Lines([]convert.Line{fixed}), time.Now()); err != nil {
		t.Fatal(err)
	}
	var got string
	err = plan.Parts(t.Context(), 10, 0, func(_ int, p *convert.Part, _ bool) error {
		got = fmt.Sprint(*p.Table[0][1], " ", *p.Table[0][2])
		return nil
	})
	if got != "1.1250 2.125" || err != nil {
		t.Errorf("the retried row has %s, %v", got, err)
	}
}

func TestParts_largeLinesEndAPartEarly(t *testing.T) {
	t.Parallel()
	plan, err := surveyFile(t, "to: {table: {name: t, columns: {id: integer}}}", "a.csv", "id,note\n"+strings.Repeat("1,"+strings.Repeat("x", 60_000)+"\n", 400))
	if err != nil {
		t.Fatal(err)
	}
	var sizes []int
	err = plan.Parts(t.Context(), 5000, 0, func(_ int, p *convert.Part, _ bool) error {
		sizes = append(sizes, p.Rows())
		return nil
	})
	if fmt.Sprint(sizes) != "[175 175 50]" || err != nil {
		t.Errorf("the parts have %v rows, %v", sizes, err)
	}
}

// cancelingFile is a JSON file with an endless list outside the rows. The third read cancels a context.
type cancelingFile struct {
	cancel context.CancelFunc
	reads  int
}

func (f *cancelingFile) ReadAt(p []byte, offset int64) (int, error) {
	if f.reads++; f.reads == 3 {
		f.cancel()
	}
	const head = `{"other":[`
	for i := range p {
		if at := offset + int64(i); at < int64(len(head)) {
			p[i] = head[at]
		} else {
			p[i] = "1,"[at%2]
		}
	}
	return len(p), nil
}

func TestSurvey_stopsWithinAValueWhenCanceled(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	file := &cancelingFile{cancel: cancel}
	c := compileFeed(t, "read: {rows: orders}\nto: {table: {name: t, columns: {id: integer}}}")
	_, err := c.Survey(ctx, c.File("a.json", time.Time{}, []*io.SectionReader{io.NewSectionReader(file, 0, 4<<20)}), time.Now())
	if err == nil || !errors.Is(ctx.Err(), context.Canceled) || file.reads != 3 {
		t.Errorf("Survey returned %v after %d reads, want an error after 3", err, file.reads)
	}
}

func TestJSONCell_limitsItsValues(t *testing.T) {
	t.Parallel()
	got := convertToText(t, "to: {table: {name: t, columns: {a: json}}}", `{"a":[`+strings.Repeat("{},", 300_000)+`{}]}`)
	if !strings.HasPrefix(got, "1: a: the value exceeds the limit on JSON values in a cell (500000)") {
		t.Errorf("got %.100s", got)
	}
}
