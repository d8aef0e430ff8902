package convert_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/csvimport"
)

// countIgnored returns the number of ignored values that the remarks report, by column or property.
func countIgnored(remarks []string) map[string]int {
	counts := map[string]int{}
	for _, m := range regexp.MustCompile(`ignored (\d+) values? in (?:column|the property) (\w+)`).FindAllStringSubmatch(strings.Join(remarks, "\n"), -1) {
		n, _ := strconv.Atoi(m[1])
		counts[m[2]] += n
	}
	return counts
}

// outcome is the result of an import or a feed.
type outcome struct {
	Stored   map[string]string // the values of all events, by unit
	Rejected int64
	Ignored  map[string]int
}

// ImportEvents implements csvimport.EventSender.
func (o *outcome) ImportEvents(_ context.Context, batch client.EventImport) (client.ImportResult, error) {
	for _, e := range batch.Rows {
		o.addEvent(e)
	}
	return client.ImportResult{Inserted: len(batch.Rows)}, nil
}

func (o *outcome) addEvent(e client.ImportedEvent) {
	values := []any{e.ID, e.Type, e.Currency, e.OrderID}
	for _, amount := range []*int64{e.ItemsTotal, e.Discounts} {
		if amount != nil {
			values = append(values, *amount)
		}
	}
	if e.Value != nil {
		values = append(values, *e.Value)
	}
	o.Stored[e.Unit] += fmt.Sprintln(append(values, e.Properties["device"].Any(), e.Properties["item"].Any())...)
}

// generateLog returns the lines of an event log, each with its own unit. No two numbers are equal.
func generateLog(r *rand.Rand) (lines []map[string]string, file string) {
	columns := []string{"user", "at", "event", "total", "off", "cur", "order", "seconds", "sku", "device", "liked"}
	file = strings.Join(columns, ",")
	for i := range 1 + r.IntN(40) {
		sign := []string{"", "-"}[r.IntN(2)]
		cells := []string{
			fmt.Sprint("u", i), "2026-01-01T10:00:00Z", []string{"purchase", "Order Completed", "renewal", "Refund", "chargeback", "viewed"}[r.IntN(6)],
			fmt.Sprint(sign, 9000+i), fmt.Sprint(sign, 100+i), "EUR", fmt.Sprint("o", i), []string{fmt.Sprint(200 + i), "TRUE"}[r.IntN(8)/7],
			fmt.Sprint("s", i), fmt.Sprint("d", i), "yes",
		}
		line := map[string]string{}
		for j, name := range columns {
			if j > 2 && r.IntN(5) == 0 {
				cells[j] = ""
			}
			line[name] = cells[j]
		}
		lines, file = append(lines, line), file+"\n"+strings.Join(cells, ",")
	}
	return lines, file
}

// generateMapping returns the same random mapping for an import and for a feed. The feed is empty if only an import can have the mapping.
func generateMapping(r *rand.Rand) (e csvimport.Events, feed string) {
	pick := func(options ...string) string { return options[r.IntN(len(options))] }
	e = csvimport.Events{
		UnitType: "user", UnitColumn: "user", OccurredAtColumn: "at", ItemsTotalColumn: "total", CurrencyColumn: "cur", Reading: csvimport.Reading{WholeAmounts: "minor"},
		DiscountsColumn: pick("", "off"), OrderColumn: pick("", "order"), ValueColumn: pick("", "seconds", "total"), ItemColumn: pick("", "sku"), PropertyColumns: []string{"device"},
	}
	if r.IntN(4) == 0 {
		e.Columns = []csvimport.EventColumn{{Type: "liked", Column: "liked"}}
		return e, ""
	}
	purchases, refunds := pick("", "order_completed", "purchase,Order Completed,renewal"), pick("", "refund", "refund,chargeback")
	e.TypeColumn, e.PurchaseTypes, e.RefundTypes = "event", strings.Split(purchases, ","), strings.Split(refunds, ",")
	return e, fmt.Sprintf("to: {events: {unit: user, occurred_at: at, type_column: event, items_total: total, currency_column: cur, amounts: minor, properties: [device], "+
		"discounts: %q, order: %q, value: %q, item: %q, purchase_types: [%s], refund_types: [%s]}}", e.DiscountsColumn, e.OrderColumn, e.ValueColumn, e.ItemColumn, purchases, refunds)
}

// Every filled cell of a mapped column is stored, belongs to a rejected line, or is counted in a remark. Imports and feeds agree.
func TestNoCellIsDroppedSilently(t *testing.T) {
	t.Parallel()
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 0))
		lines, file := generateLog(r)
		mapping, feed := generateMapping(r)

		var remarks []string
		isRejected := map[int64]bool{}
		imported := outcome{Stored: map[string]string{}}
		o := csvimport.Options{File: "-", Stdin: strings.NewReader(file), Rejects: os.DevNull, Remark: func(text string) { remarks = append(remarks, text) }}
		result, err := csvimport.ImportEvents(t.Context(), &imported, o, mapping)
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		imported.Rejected, imported.Ignored = result.Rejected, countIgnored(remarks)
		o.Stdin, o.DryRun, o.Preview = strings.NewReader(file), true, func(l csvimport.Line) { isRejected[l.Number] = l.Reason != "" }
		if _, err := csvimport.ImportEvents(t.Context(), nil, o, mapping); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}

		lost := map[string]int{}
		mapped := map[string]bool{"total": true, "cur": true, "device": true, mapping.DiscountsColumn: true, mapping.OrderColumn: true, mapping.ValueColumn: true, mapping.ItemColumn: true}
		for i, line := range lines {
			stored := imported.Stored[line["user"]]
			for column := range mapped {
				cell := strings.TrimPrefix(line[column], "-")
				if cell != "" && !isRejected[int64(i+2)] && !strings.Contains(strings.NewReplacer(" -", " ", "\n", " ").Replace(stored), " "+cell+" ") {
					lost[column]++
				}
			}
			if total := strings.TrimPrefix(line["total"], "-"); stored != "" && mapping.IsRefundType(line["event"]) && !strings.Contains(stored, " -"+total+" ") {
				t.Errorf("seed %d: the refund %v is stored as %s", seed, line, stored)
			}
		}
		if diff := cmp.Diff(lost, imported.Ignored); diff != "" {
			t.Fatalf("seed %d, %+v (-lost +reported):\n%s", seed, mapping, diff)
		}
		if feed == "" {
			continue
		}

		plan, all := convertFile(t, compileFeed(t, feed), file)
		fed := outcome{Stored: map[string]string{}, Rejected: plan.Rejected, Ignored: countIgnored(plan.Remarks)}
		for _, e := range all.Events {
			fed.addEvent(client.ImportedEvent{
				ID: e.ID.String(), Unit: e.Unit.ID, Type: e.Type, Value: e.Value, ItemsTotal: e.ItemsTotal, Discounts: e.Discounts,
				Currency: e.Currency, OrderID: e.Order, Properties: e.Properties,
			})
		}
		if diff := cmp.Diff(imported, fed); diff != "" {
			t.Fatalf("seed %d, %s (-import +feed):\n%s", seed, feed, diff)
		}
		if text := strings.Join(plan.Remarks, "; "); strings.Contains(text, "--") {
			t.Fatalf("seed %d: the feed's remarks name a flag: %s", seed, text)
		}
	}
}
