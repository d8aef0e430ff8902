package loader_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/client/csvimport"
)

func TestEvents_reusedIDsAreReported(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.startRunner()
	b.applyFeed("to: {events: {id: id, unit: u, type_column: type, occurred_at: at, items_total: sum, amounts: major, currency: EUR, order: o, " +
		"purchase_types: [sale, renewal], refund_types: [refund, chargeback]}}\n")
	const sale, view = "0b9c1d52-7a0e-4f6b-9a51-3f2d8c7e6a10", "0b9c1d52-7a0e-4f6b-9a51-3f2d8c7e6a11"
	const first = "1,sale,10,A 1,refund,2,A " + sale + ",sale,20,B " + view + ",view,,"
	for i, step := range []struct{ name, sql, lines, want string }{
		{name: "new", lines: first},
		{name: "repeated", lines: first + " 2,sale,5,C"},
		{name: "amount", lines: "1,renewal,99,A " + sale + ",refund,20,B", want: "skipped 2 events"},
		{name: "beside a new row", lines: "1,chargeback,8,A 3,sale,5,D", want: "skipped 1 event "},
		{name: "order", lines: "1,renewal,10,E", want: `order "E"`},
		{name: "type", lines: view + ",click,,", want: "skipped 1 event "},
		{name: "voided", sql: `UPDATE event SET type = '(' || type || ')'`, lines: first + " 4,view,,"},
		{name: "moved", sql: `UPDATE event SET type = '(moved purchase)' WHERE order_id = 'B'`, lines: first + " 5,view,,"},
		{name: "erased", sql: `UPDATE event SET unit_key = gen_random_uuid(), order_id = md5(order_id)`, lines: first + " 6,view,,"},
	} {
		if step.sql != "" {
			b.execute(step.sql)
		}
		b.writeFile(fmt.Sprint(i, ".csv"), "u,at,id,type,sum,o"+strings.ReplaceAll(" "+step.lines, " ", " ann,2026-01-01T10:00:00Z,"))
		f := b.runFeed()
		b.expectContains(f.LastRun.Error, "")
		if got := strings.Join(f.Files[0].Remarks, "; "); !strings.Contains(got, step.want) || step.want == "" && strings.Contains(got, "skipped") {
			t.Errorf("%s: the remarks are %q, want %q", step.name, got, step.want)
		}
	}
	load := b.newImportLoader(func(e *csvimport.Events) { e.IDColumn = "o" })
	load(orderLine("F", "ben:100"))
	b.expectContains(load(orderLine("F", "ben:60")), "skipped 1 event ")
}
