package loader_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/internal/tabletest"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// Random typed rows give the same table in every format and layout, with either decimal mark.
func TestLoad_everyFormatGivesTheSameTable(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.startRunner()
	for seed, mark := range [][2]string{{"point", "."}, {"comma", ","}} {
		rows := tabletest.Generate(uint64(seed), 12)
		files := tabletest.WriteFiles(t, rows, mark[1])
		for _, path := range []string{"", "data.row", "row"} {
			dir := t.TempDir()
			for _, f := range files {
				if f.Rows == path {
					testkit.NoError(b.t, os.WriteFile(filepath.Join(dir, mark[0]+"-"+f.Name), f.Data, 0o600))
				}
			}
			f, err := feed.Parse(fmt.Sprintf(`
name: f
from: {address: %s, settle: 0s}
read: {time_zone: UTC, decimal_mark: %s, rows: %q}
columns: {city: customer.city}
to: {table: {name: %s, columns: {id: integer, name: text, kg: number, price: number, active: bool, at: time, city: text}}}
schedule: manual
max_rejects: 0%%`, dir, mark[0], path, mark[0]))
			testkit.NoError(b.t, err)
			testkit.NoError(b.t, b.Apply(t.Context(), f))
			if last := b.runFeed().LastRun; last == nil || last.Error != "" {
				t.Fatalf("the run with the %s and the rows %q: %+v", mark[0], path, last)
			}
		}
		for _, f := range files {
			result, err := b.pool.Query(t.Context(), `
				SELECT id, name, (kg * 1000)::bigint, (price * 1000)::bigint, active, at, city FROM feeds.`+mark[0]+`
				WHERE _file = $1 AND scale(coalesce(kg, 0)) <= 4 ORDER BY _line`, mark[0]+"-"+f.Name)
			testkit.NoError(b.t, err)
			got, err := pgx.CollectRows(result, pgx.RowToStructByPos[tabletest.Row])
			testkit.NoError(b.t, err)
			if diff := cmp.Diff(rows, got); diff != "" {
				t.Errorf("%s with the %s (-written +loaded):\n%.1500s", f.Name, mark[0], strings.TrimSpace(diff))
			}
		}
	}
}

func TestLoad_lineItemsBecomeOrdersAndEvents(t *testing.T) {
	t.Parallel()
	const orders = `{"orders":[{"id":820982911946154508,"at":"2026-01-20T10:00:00Z","customer":{"id":115310627314723954},` +
		`"line_items":[{"sku":"A","price":"19,99","quantity":3},{"sku":"B","price":1.125,"quantity":2}]},{"id":3,"customer":null,"line_items":[]}]}`
	const read = "read: {rows: orders.line_items, decimal_mark: comma}\ncolumns: {total: number(price) * number(quantity)}\n"
	b := newFixture(t)
	b.startRunner()
	b.applyFeed(read + "to: {events: {unit: orders.customer.id, occurred_at: orders.at, items_total: total, amounts: major, currency: EUR, order: orders.id, sum_lines: true}}")
	b.writeFile("a.csv", orders)
	b.expectContains(b.runFeed().LastRun.Error, "")
	b.expectQuery(`SELECT u.id, order_id, items_total FROM event JOIN unit u ON u.key = unit_key`, "115310627314723954,820982911946154508,6222")

	b.applyFeed(read + "to: {events: {unit: orders.customer.id, occurred_at: orders.at, type: bought, item: sku, value: price}}")
	b.writeFile("b.csv", orders)
	b.expectContains(b.runFeed().LastRun.Error, "")
	b.expectQuery(`SELECT properties->>'item', value FROM event WHERE type = 'bought' ORDER BY 1`, "A,19.99 B,1.125")
}

func TestLoad_loadsNothingFromAFileThatExceedsALimit(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.startRunner()
	b.applyFeed("retries: 0\nto: {table: {name: t, columns: {n: integer}}}")
	b.writeFile("a.csv", `{"n":1}`)
	b.writeFile("b.csv", strings.Repeat(`{"n":2} `, 2000)+strings.Repeat(`{"a":`, 9000)+"1"+strings.Repeat("}", 9000))
	b.expectContains(b.runFeed().LastRun.Error, "line 2001 exceeds the limit on nesting depth (100 levels)")
	b.expectQuery(`SELECT n FROM feeds.t`, "1")
}
