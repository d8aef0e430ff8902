package edge_test

import (
	"fmt"
	"testing"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// The edge that has the purchase is cut off, so the correction reaches the cluster first.
func TestEdge_correctionOvertakesPurchase(t *testing.T) {
	t.Parallel()
	c := newCluster(t, true)
	fastOptions := c.edgeOptions()
	fastOptions.Cluster.Servers = []string{c.url}
	slow, fast := startEdge(t, c.edgeOptions()), startEdge(t, fastOptions)
	total := func(cents int, stamp string) string {
		return fmt.Sprintf(`{"events":[{"id":%q,"unit":{"type":"user","id":"ann"},"type":%q,"order_id":"a","currency":"EUR","items_total":%d%s}]}`,
			experiment.EventID{byte(cents)}, experiment.EventPurchase, cents, stamp)
	}
	c.cut.Store(true)
	slow.want(200, `"accepted":1`, "POST /v1/events", total(30, ""))
	fast.want(200, `"accepted":1`, "POST /v1/events", total(50, ""))
	fast.want(200, `"accepted":1`, "POST /v1/events", total(10, `,"created_at":"2026-01-01T00:00:00Z"`)) // An SDK has queued this event.
	testkit.Await(t, "the correction is stored", func() bool { return c.count("event") == 2 })
	c.cut.Store(false)
	testkit.Await(t, "the purchase is stored", func() bool { return c.count("event") == 3 })
	if n := c.count("event a, event b WHERE a.items_total < b.items_total AND a.created_at < b.created_at"); n != 3 {
		t.Errorf("%d of 3 pairs of totals have their stamps in the order of creation", n)
	}
}
