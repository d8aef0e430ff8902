package loader_test

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/internal/testkit"
)

func TestOptionalColumn_keepsTheStoredValue(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct{ to, query string }{
		"table": {"{table: {name: t, columns: {u: text, plan: text, tier: integer, label: text}, key: u}}", `SELECT u, plan, tier, label FROM feeds.t ORDER BY u`},
		"attributes": {
			"{attributes: {unit: u, values: {plan: text, tier: number, label: text}}}",
			`SELECT DISTINCT ON (id) id, attributes ->> 'plan', attributes ->> 'tier', attributes ->> 'label'
			FROM unit JOIN unit_attribute ON unit_key = key ORDER BY id, since DESC`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newFixture(t)
			b.startRunner()
			b.applyFeed("read: {optional: [tier]}\nmax_rejects: 100%\ncolumns: {label: 'tier == \"\" ? \"\" : \"t\" + tier'}\nto: " + tt.to)
			for i, step := range []struct{ lines, want string }{
				{"u,plan,tier ann,gold,3 ben,gold,4", "ann,gold,3,t3 ben,gold,4,t4"},
				{"u,plan ann,basic cem,basic", "ann,basic,3,t3 ben,gold,4,t4 cem,basic,,"},
				{`{"u":"cem","plan":"x","Tier":5} {"u":"cem","plan":"y"} {"u":"ann","plan":"z"} {"u":"ben","plan":"z","Tier":null}`, "ann,z,3,t3 ben,z,, cem,y,5,t5"},
				{"u,plan,tier cem,,", "ann,z,3,t3 ben,z,, cem,,,"},
				{`{"u":"","plan":"retried"} {"u":"ben","plan":"z","tier":"x"}`, "ann,z,3,t3 ben,z,, cem,,,"},
			} {
				b.writeFile(fmt.Sprint(i, ".csv"), step.lines)
				b.expectContains(b.runFeed().LastRun.Error, "")
				b.expectQuery(tt.query, step.want)
			}

			// The export of the two rejected rows has a column tier, which the first row never had.
			rejects, err := b.Rejects(t.Context(), "f", 0)
			testkit.NoError(b.t, err)
			var export bytes.Buffer
			testkit.NoError(b.t, feed.WriteRejects(&export, rejects))
			edited, err := feed.ReadRejects(&export)
			testkit.NoError(b.t, err)
			edited[0].Cells[0], edited[1].Cells[2] = "ann", "6"
			_, err = b.GiveBack(t.Context(), "f", edited)
			b.awaitRuns(err)
			b.expectQuery(tt.query, "ann,retried,3,t3 ben,z,6,t6 cem,,,")
		})
	}
}

func TestJSONColumns_doNotDependOnTheBatch(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.startRunner()
	const orders = "read: {rows: orders}\nmax_rejects: 100%\nto: {events: {unit: customer.id, occurred_at: at, type: ordered}}\n"
	b.applyFeed(orders)
	b.writeFile("a.csv", `{"orders":[{"at":"2026-01-01T10:00:00Z","customer":null}]}`)
	if run := b.runFeed().LastRun; run.Error != "" || run.Rejected != 1 {
		t.Errorf("a file of guest orders: %+v, want 1 rejected row", run)
	}

	pages := map[string]string{"1": `{"at":"2026-01-02T10:00:00Z"}`, "2": `{"at":"2026-01-02T10:00:00Z","customer":{"id":7}}`, "3": `{"at":"2026-01-03T10:00:00Z"}`}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `{"orders":[%s]}`, pages[r.URL.Query().Get("page")])
	}))
	defer server.Close()
	from := "from: '" + server.URL + "?page={{page}}'"
	b.applyFeed(strings.Replace(orders, "customer.id", "customer.idd", 1) + from)
	b.expectContains(b.runFeed().LastRun.Error, `the column "customer.idd" does not exist`)
	b.applyFeed(orders + from)
	if run := b.runFeed().LastRun; run.Error != "" || run.Rows != 1 || run.Rejected != 2 {
		t.Errorf("pages of which one has customers: %+v, want 1 row and 2 rejected rows", run)
	}
}

func TestOptionalColumn_matchesInAnySpelling(t *testing.T) {
	t.Parallel()
	const (
		table      = "{table: {name: t, columns: {u: text, c_x: text}, key: u}}"
		attributes = "{attributes: {unit: u, values: {c_x: text}}}"
	)
	queries := map[string]string{
		table:      `SELECT u, c_x FROM feeds.t ORDER BY u`,
		attributes: `SELECT DISTINCT ON (id) id, attributes ->> 'c_x' FROM unit JOIN unit_attribute ON unit_key = key ORDER BY id, since DESC`,
	}
	for name, tt := range map[string]struct{ read, to, update, want string }{
		"nested JSON":           {"optional: [c.x]", table, `{"u":"ann","c":{"y":1}} {"u":"ben","c":{"x":"new"}}`, "ann,old ben,new"},
		"camel case":            {"optional: [cX]", table, `{"u":"ann"} {"u":"ben","cX":null}`, "ann,old ben,"},
		"CSV":                   {"optional: [C X]", table, "u ann", "ann,old ben,old"},
		"a null parent":         {"optional: [C.X]", attributes, `{"u":"ann","c":{"y":1}} {"u":"ben","c":null}`, "ann,old ben,"},
		"a null with a prefix":  {"optional: [c_x]", table, `{"u":"ann","c":null}`, "ann,old ben,old"},
		"XML":                   {"optional: [c.x], rows: o", table, `<r><o><u>ann</u><c><y>1</y></c></o><o><u>ben</u><c/></o></r>`, "ann,old ben,"},
		"XML with an attribute": {"optional: [c.x], rows: o", table, "<r><o><u>ann</u><c\ty='1'/></o><o><u>ben</u><c\tx='new'/></o></r>", "ann,old ben,new"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newFixture(t)
			b.startRunner()
			b.applyFeed("read: {" + tt.read + "}\nto: " + tt.to)
			b.writeFile("a.csv", "u,c_x ann,old ben,old")
			b.writeFile("b.csv", tt.update)
			b.expectContains(b.runFeed().LastRun.Error, "")
			b.expectQuery(queries[tt.to], tt.want)
		})
	}
}
