package convert_test

import (
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/feed/convert"
	"github.com/xpd-platform/xpd/internal/testkit"
)

func surveyFile(t *testing.T, text, name, file string) (*convert.Plan, error) {
	t.Helper()
	f, err := feed.Parse("name: a\nfrom: /a\nschedule: manual\n" + text)
	if err != nil {
		t.Fatal(err)
	}
	c, err := convert.Compile(f)
	if err != nil {
		return nil, err
	}
	return c.Survey(t.Context(), c.File(name, time.Time{}, []*io.SectionReader{io.NewSectionReader(strings.NewReader(file), 0, int64(len(file)))}), time.Now())
}

// convertToText converts a file, and returns one line for each converted or rejected row, or the error message.
func convertToText(t *testing.T, text, file string) string {
	t.Helper()
	plan, err := surveyFile(t, text, "day=2026-01-31/a.csv", file)
	if err != nil {
		return err.Error()
	}
	var lines []string
	var rejected int64
	err = plan.Parts(t.Context(), 2, 0, func(_ int, p *convert.Part, _ bool) error {
		for _, row := range p.Table {
			var cells []string
			for _, cell := range row {
				if cell == nil {
					cell = new("NULL")
				}
				cells = append(cells, *cell)
			}
			lines = append(lines, strings.Join(cells, "|"))
		}
		for _, e := range p.Events {
			lines = append(lines, fmt.Sprint(e.Order, " ", e.Unit.ID, " ", *e.ItemsTotal, " ", e.OccurredAt.Format("15:04")))
		}
		for _, r := range p.Rejects {
			lines, rejected = append(lines, fmt.Sprint(r.No, ": ", r.Reason)), rejected+1
		}
		return nil
	})
	if err != nil || rejected != plan.Rejected {
		t.Errorf("%d rows were rejected, but the plan counted %d: %v", rejected, plan.Rejected, err)
	}
	return strings.Join(lines, "\n")
}

func TestFormulas(t *testing.T) {
	t.Parallel()
	const file = `{"n": 3, "Unit Price": "1,10 €", "id": "12923.0", "type": "A", "at": "2026-01-31T23:00:00-02:00", "who": {"name": "Ann"}, "items": [{"p": "0.1"}, {"p": 0.2}]}`
	for formula, want := range map[string]string{
		`number(n) * number(row["unit price"])`:       "3.3",
		`number(n) * 100 / 8`:                         "37.5",
		`number("1.275E+01") + number("４．５")`:         "17.25",
		`round(1.005, 2)`:                             "1.01",
		`int(n) % 2 == 1`:                             "true",
		`id(id)`:                                      "12923",
		`type.lowerAscii() + who.name.substring(0,1)`: "aA",
		`sum(json(items).map(i, i.p))`:                "0.3",
		`regex.replace(who.name, "n+", "l")`:          "Al",
		`time(at) + duration("1h")`:                   "2026-02-01T00:00:00-02:00",
		`day + " " + file.name`:                       "2026-01-31 day=2026-01-31/a.csv",
		`number(type)`:                                `1: x: "A" is not a number`,
		`number(n) / 0`:                               "1: x: the result is not a finite number",
		`n * n`:                                       "line 5: columns.x: at character 3: found no matching overload for '_*_' applied to '(string, string)'; cells are strings",
		`Unit Price`:                                  `write a column whose name contains spaces as row["Unit Price"]`,
		`price`:                                       `the column "price" does not exist; the columns are: n, Unit Price`,
	} {
		if got := convertToText(t, "columns:\n  x: |-\n    "+formula+"\nto: {table: {name: t, columns: {x: text}}}", file); got != want && (len(want) < 40 || !strings.Contains(got, want)) {
			t.Errorf("%s is %s, want %s", formula, got, want)
		}
	}
}

func TestLines(t *testing.T) {
	t.Parallel()
	const sums = "read: {time_zone: UTC}\nto: {events: {unit: u, occurred_at: at, items_total: sum, amounts: major, currency: EUR, order: o, sum_lines: true}}"
	const names, times = "to: {table: {name: t, columns: {name: text, n: number}}}", "read: {time_zone: UTC}\nto: {table: {name: t, columns: {at: time}}}"
	for _, tt := range []struct{ name, feed, file, want string }{
		{
			"the lines of an order may be scattered or identical", sums,
			"o,u,at,sum\n1,a,2026-01-01 10:01,5\n2,b,2026-01-01 11:00,-1.50\n1,a,2026-01-01 10:00,2.25\n1,a,2026-01-01 10:00,2.25\nTotal,,,8\n",
			"1 a 950 10:00\n2 b -150 11:00",
		},
		{
			"one bad line rejects the whole order", sums, "o,u,at,sum\n1,a,2026-01-01 10:00,5\n2,b,2026-01-01 11:00,1\n1,a,2026-01-01 10:00,\n,c,2026-01-01 10:00,1\n",
			"2: line 4 of the same order was rejected\n4: sum is empty\n5: o is empty\n2 b 100 11:00",
		},
		{"minor amounts must be whole numbers", strings.Replace(sums, "major", "minor", 1), "o,u,at,sum\n1,a,2026-01-01,19.99\n", "2: sum: 19.99 has a fractional part, but to.events.amounts is minor, which requires whole numbers"},
		{"an ambiguous date names the setting", sums, "o,u,at,sum\n1,a,03/04/2026,1\n", "read.date_order dmy or mdy"},
		{
			"types", "read: {optional: [gone], date_order: dmy}\nwhere: b != 'skip'\nto: {table: {name: t, columns: {i: integer, b: bool, d: date, gone: text}}}",
			"I;B;D\n17.0;ja;03.04.2026\n1;skip;\nN/A;0;\n1,5;1;\n1;2\n",
			"17|true|2026-04-03|NULL\nNULL|false|NULL|NULL\n5: i: \"1,5\" is not a 64-bit integer\n6: the line has 2 fields, but the header has 3",
		},
		{
			"no header", "read: {column_names: [n, '', name]}\nto: {table: {name: t, columns: {name: text, n: number}}}",
			"1,5;x;a,b\n2,5;y;c,d\n", "a,b|1.5\nc,d|2.5",
		},
		{"a missing header names the setting", sums, "1,a,2026-01-01,5\n", "name its columns in read.column_names"},
		{"a subtotal and a footer", names, "name,n\na,1\nb,4\nSubtotal,5\nc,2\nTotal,7\nEnd,\n", "a|1\nb|4\nc|2\nEnd|NULL"},
		{"a company named Total", names, "name,n\nAral,1\nShell,4\nTotal,2\n", "Aral|1\nShell|4\nTotal|2"},
		{"a date and an hour", times, "at\n2026120510\n", "or a Unix time in the year 2034: specify read.date_order ymd"},
		{"Unix times that look like a date", times, "at\n2026120510\n2026120530\n2026120560\n", "2034-03-16T11:15:10Z\n2034-03-16T11:15:30Z\n2034-03-16T11:16:00Z"},
		{"an empty list", sums, "[]", ""},
		{"a header without rows is validated", sums, "o,u,at\n", `the column "sum" does not exist`},
		{"XML", sums, "<a/>", "set read.rows to the element of a row"},
	} {
		if got := convertToText(t, tt.feed, tt.file); got != tt.want && (strings.Contains(tt.want, "\n") || tt.want == "" || !strings.Contains(got, tt.want)) {
			t.Errorf("%s:\n%s\nwant\n%s", tt.name, got, tt.want)
		}
	}
}

// The file is "Online Retail" by D. Chen (UCI Machine Learning Repository, CC BY 4.0).
func TestRealShop(t *testing.T) {
	t.Parallel()
	file, err := os.ReadFile(testkit.PublicData(t, "online_retail.csv.gz"))
	testkit.NoError(t, err)
	plan, err := surveyFile(t, `
read: {time_zone: Europe/London}
columns:
  buyer: id(CustomerID)
  total: number(Quantity) * number(UnitPrice)
to:
  events: {unit: buyer, occurred_at: InvoiceDate, items_total: total, amounts: major, currency: GBP, order: InvoiceNo, sum_lines: true, own_refunds: true}`, "a", string(file))
	if err != nil {
		t.Fatal(err)
	}
	var orders, pence int64
	err = plan.Parts(t.Context(), 5000, 0, func(_ int, p *convert.Part, _ bool) error {
		for _, e := range p.Events {
			orders, pence = orders+1, pence+*e.ItemsTotal
		}
		return nil
	})
	if got := fmt.Sprint(plan.Lines-plan.Rejected, plan.Rejected, orders, pence); err != nil || got != "28000 2000 11727 55593910" {
		t.Errorf("lines, rejects, orders and pence are %s: %v", got, err)
	}
}
