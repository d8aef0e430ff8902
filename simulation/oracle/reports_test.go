package oracle

import (
	"testing"
	"time"

	"github.com/xpd-platform/xpd/simulation/world"
)

func TestSumOrder_allowsBothOutcomesOnlyForChangesAfterTheStop(t *testing.T) {
	t.Parallel()
	stop := time.Unix(100, 0)
	before, after := stop.Add(-time.Millisecond), stop.Add(time.Millisecond)
	purchase := func(total int64, acceptedAt time.Time) Happened {
		return Happened{Event: world.Event{ItemsTotal: &total, Discounts: new(int64)}, At: stop.Add(-time.Second), AcceptedAt: acceptedAt}
	}
	for name, c := range map[string]struct {
		events []Happened
		want   totals
	}{
		"refund before the stop":  {[]Happened{purchase(620, before), purchase(-620, before)}, totals{}},
		"refund after the stop":   {[]Happened{purchase(620, before), purchase(-620, after)}, totals{bounds{0, 1}, bounds{0, 620}}},
		"purchase after the stop": {[]Happened{purchase(620, after)}, exactTotals(true, 620)},
		"refund before the total": {[]Happened{purchase(-20, after), purchase(620, after)}, totals{bounds{1, 1}, bounds{600, 620}}},
	} {
		if got := (subject{}).sumOrder(nil, c.events, &stop); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}
