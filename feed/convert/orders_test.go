package convert_test

import (
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/feed/convert"
)

// convertFile returns the plan of a file, and all of its events and rejects in one part.
func convertFile(t *testing.T, c *convert.Converter, file string) (*convert.Plan, convert.Part) {
	t.Helper()
	plan, err := c.Survey(t.Context(), c.File("a", time.Time{}, []*io.SectionReader{io.NewSectionReader(strings.NewReader(file), 0, int64(len(file)))}), time.Now())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = plan.Close() })
	var all convert.Part
	err = plan.Parts(t.Context(), 7, 0, func(_ int, p *convert.Part, _ bool) error {
		all.Events, all.Rejects = append(all.Events, p.Events...), append(all.Rejects, p.Rejects...)
		return nil
	})
	if err != nil || int64(len(all.Rejects)) != plan.Rejected {
		t.Fatalf("%d lines were rejected, but the plan counted %d: %v", len(all.Rejects), plan.Rejected, err)
	}
	return plan, all
}

// orderLine is a generated line of an order, or the sum of such lines.
type orderLine struct {
	order, user, event string
	minute             int
	cents              int64 // 0 makes the line invalid
	shop               any
}

// sumInMemory returns the expected sums, the numbers of the rejected lines, and the number of ignored properties.
func sumInMemory(lines []orderLine) (sums []orderLine, rejected []int64, ignored int) {
	isBad := map[string]bool{}
	for range 2 { // The first round finds the rejected orders.
		sums, rejected, ignored = nil, nil, 0
		for n, l := range lines {
			if l.event == "test" {
				continue
			}
			if isBad[l.order] = isBad[l.order] || l.cents == 0; isBad[l.order] {
				rejected = append(rejected, int64(n+2))
				continue
			}
			if l.event == "refund" {
				l.cents = -l.cents
			}
			i := slices.IndexFunc(sums, func(s orderLine) bool {
				return s.order == l.order && s.user == l.user && s.event == l.event && (l.event != "refund" || s.minute == l.minute)
			})
			if i < 0 {
				sums = append(sums, l)
				continue
			}
			if sums[i].cents, sums[i].minute = sums[i].cents+l.cents, min(sums[i].minute, l.minute); l.shop != sums[i].shop {
				ignored++
			}
		}
		for _, s := range sums {
			isBad[s.order] = isBad[s.order] || max(s.cents, -s.cents) > experiment.MaxAmount
		}
	}
	return sums, rejected, ignored
}

func TestSumLines_matchesSumsInMemory(t *testing.T) {
	t.Parallel()
	for seed := range uint64(60) {
		r := rand.New(rand.NewPCG(seed, 0))
		lines, file := make([]orderLine, 1+r.IntN(150)), "order,user,event,at,cents,shop\n"
		for i := range lines {
			l := orderLine{
				fmt.Sprint(1 + r.IntN(1+len(lines)/4)), fmt.Sprint("u", r.IntN(8)/7), []string{"paid", "paid", "paid", "refund", "test"}[r.IntN(5)],
				r.IntN(3), 1 + r.Int64N(9999), []any{"web", true, int64(4), 4.5}[r.IntN(4)],
			}
			cents := []string{"", fmt.Sprint(experiment.MaxAmount), fmt.Sprint(l.cents)}[min(r.IntN(40), 2)]
			if _, err := fmt.Sscan(cents, &l.cents); err != nil {
				l.cents = 0
			}
			lines[i], file = l, file+fmt.Sprintf("%s,%s,%s,2026-01-01T10:%02d:00Z,%s,%v\n", l.order, l.user, l.event, l.minute, cents, l.shop)
		}
		c := compileFeed(t, "where: event != 'test'\nto: {events: {unit: user, occurred_at: at, type_column: event, purchase_types: paid, refund_types: refund, "+
			"items_total: cents, amounts: minor, currency: EUR, order: order, properties: [shop], sum_lines: true}}")
		c.SetSortRunBytes([]int{0, 1, 500}[seed%3])
		c.TempDir = t.TempDir()
		plan, all := convertFile(t, c, file)

		sums, rejected, ignored := sumInMemory(lines)
		var got, want []string
		for _, s := range sums {
			want = append(want, fmt.Sprintf("%s %s %d %d %#v", s.order, s.user, s.minute, s.cents, s.shop))
		}
		for _, e := range all.Events {
			got = append(got, fmt.Sprintf("%s %s %d %d %#v", e.Order, e.Unit.ID, e.OccurredAt.Minute(), *e.ItemsTotal, e.Properties["shop"].Any()))
		}
		for _, reject := range all.Rejects {
			got = append(got, fmt.Sprint("rejected ", reject.No))
		}
		for _, no := range rejected {
			want = append(want, fmt.Sprint("rejected ", no))
		}
		got, want = append(got, fmt.Sprint("ignored ", countIgnored(plan.Remarks)["shop"])), append(want, fmt.Sprint("ignored ", ignored))
		if diff := cmp.Diff(want, got); diff != "" {
			t.Fatalf("seed %d (-want +got):\n%s", seed, diff)
		}
	}
}

// An order that is loaded again after an upgrade must be recognized.
func TestSumLines_keepsReleasedEventIDs(t *testing.T) {
	t.Parallel()
	c := compileFeed(t, "to: {events: {unit: u, occurred_at: at, items_total: sum, discounts: off, amounts: major, currency: EUR, order: o, sum_lines: true}}")
	_, all := convertFile(t, c, "o,u,at,sum,off\n1,a,2026-01-01T10:01:00Z,5,\n1,a,2026-01-01T10:00:00.25Z,2.25,1\n")
	if len(all.Events) != 1 || all.Events[0].ID.String() != "9680267a-571d-5cff-88b0-52200bf7d932" {
		t.Errorf("got %+v", all.Events)
	}
}

func TestSumLines_keepsParentsApart(t *testing.T) {
	t.Parallel()
	const mixed = "the order is in several objects that differ"
	for _, tt := range []struct{ name, mapping, amounts, want, note string }{
		{"a copy of an order", "order: _parent.id, items_total: price", "30 30", "3 3", "occur several times"},
		{"versions of an order", "order: _parent.id, items_total: _parent.amount", "30 25", "30 25", "occur several times"},
		{"shipments", "order: _parent.order, items_total: price", "30 30", "6", "are added up"},
		{"shipments that repeat the total", "order: _parent.order, items_total: _parent.amount", "30 30", "30", "are added up"},
		{"shipments that disagree", "order: _parent.order, items_total: _parent.amount", "30 25", "", mixed},
		{"invalid shipments", "order: _parent.order, items_total: _parent.amount", "null null", "", "is empty"},
		{"equal refunds", "order: _parent.order, items_total: _parent.amount, type: refund, refund_types: refund", "10 10", "-20", "are added up"},
		{"different refunds", "order: _parent.order, items_total: _parent.amount", "-10 -15 -15", "-40", "are added up"},
	} {
		var file strings.Builder
		for amount := range strings.FieldsSeq(tt.amounts) {
			fmt.Fprintf(&file, `{"id":7,"order":7,"u":"ann","at":"2026-01-01T10:00:00Z","amount":%s,"lines":[{"price":1},{"price":2}]}`+"\n", amount)
		}
		c := compileFeed(t, "read: {rows: lines}\nto: {events: {unit: _parent.u, occurred_at: _parent.at, amounts: minor, currency: EUR, sum_lines: true, "+tt.mapping+"}}")
		plan, all := convertFile(t, c, file.String())
		var totals []string
		for _, e := range all.Events {
			totals = append(totals, fmt.Sprint(*e.ItemsTotal))
		}
		if got, notes := strings.Join(totals, " "), fmt.Sprint(plan.Remarks, all.Rejects); got != tt.want || !strings.Contains(notes, tt.note) {
			t.Errorf("%s: the totals are %q, want %q; the notes are %s, want %q", tt.name, got, tt.want, notes, tt.note)
		}
	}
}

func TestSumLines_cancelsAnOrderWhosePaymentIsReturned(t *testing.T) {
	t.Parallel()
	c := compileFeed(t, "to: {events: {unit: u, occurred_at: at, items_total: sum, discounts: off, amounts: minor, currency: EUR, order: o, sum_lines: true}}")
	for line, want := range map[string]int64{"02T10:00:00Z,-90": 0, "02T10:00:00Z,-89": 11, "01T10:00:00Z,-90": 10} { // The last line is a voucher.
		_, all := convertFile(t, c, "o,u,at,sum,off\n1,a,2026-01-01T10:00:00Z,100,10\n1,a,2026-01-"+line+",0\n")
		if len(all.Events) != 1 || *all.Events[0].ItemsTotal != want {
			t.Errorf("the line %s gives %+v, want the total %d", line, all.Events, want)
		}
	}
}

func TestSumLines_subtractsAnOrdersDiscountOnce(t *testing.T) {
	t.Parallel()
	const mapping = "to: {events: {unit: u, occurred_at: at, type_column: type, refund_types: refund, purchase_types: paid, items_total: price, " +
		"discounts: order.discount, order: order.id, amounts: minor, currency: EUR, sum_lines: true, own_refunds: %t}}"
	for _, tt := range []struct {
		lines      string
		ownRefunds bool
		want       string
	}{
		{"paid,40 paid,10 refund,10", false, "50/5 -10/0"},
		{"paid,40 paid,10 paid,-10", false, "40/5"},
		{"paid,40 paid,-40", false, "0/5"},
		{"paid,-10", false, "-10/0"},
		{"refund,10 refund,20", true, "-30/-5"}, // A credit note has its own number and its own discount.
	} {
		file := "type,price,u,at,order.id,order.discount\n" + strings.ReplaceAll(tt.lines+" ", " ", ",ann,2026-01-01T10:00:00Z,7,5\n")
		_, all := convertFile(t, compileFeed(t, fmt.Sprintf(mapping, tt.ownRefunds)), file)
		var got []string
		for _, e := range all.Events {
			var discounts int64
			if e.Discounts != nil {
				discounts = *e.Discounts
			}
			got = append(got, fmt.Sprint(*e.ItemsTotal, "/", discounts))
		}
		if strings.Join(got, " ") != tt.want {
			t.Errorf("%s gives the totals and discounts %q, want %q; rejected: %v", tt.lines, got, tt.want, all.Rejects)
		}
	}
}
