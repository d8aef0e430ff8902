package feed_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/feed"
)

func TestParse_suggestsAValidColumnName(t *testing.T) {
	t.Parallel()
	for to, want := range map[string]string{
		"{table: {name: t, columns: {customer.id: text}}}":       `write customer_id, which matches the source column "customer.id"`,
		"{table: {name: t, columns: {Unit Price: number}}}":      `write unit_price, which matches`,
		"{table: {name: t, columns: {_parent.id: text}}}":        `write parent_id, which matches`,
		"{attributes: {unit: u, values: {customer.tier: text}}}": `write customer_tier, which matches`,
		"{table: {name: t, columns: {größe: text}}}":             `under columns`,
	} {
		if _, err := feed.Parse("name: a\nfrom: /a\nschedule: manual\nto: " + to); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %s", to, err, want)
		}
	}
}
