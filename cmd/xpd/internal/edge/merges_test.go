package edge_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// The response to a merge is still outstanding when another edge has since reached the cluster.
func TestEdge_delaysResponseToMerge(t *testing.T) {
	t.Parallel()
	c := newCluster(t, true)
	o := c.edgeOptions()
	o.MergeDelay = time.Hour
	merging, other := startEdge(t, o), startEdge(t, c.edgeOptions())
	api := testkit.Must(client.NewWith([]string{merging.url}, client.Options{}))(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	result := make(chan error, 1)
	go func() {
		result <- api.Alias(ctx, client.Unit{Type: "user", ID: "phone"}, client.Unit{Type: "user", ID: "ann"})
	}()
	testkit.Await(t, "the merge is stored", func() bool { return c.count("alias") == 2 })
	other.want(200, `"confirmed"`, postExposures, exposureAt("ann", time.Now()))
	other.waitUntilExposuresAreSent()
	cancel()
	if err := <-result; !errors.Is(err, context.Canceled) {
		t.Errorf("Alias() = %v, want it to wait until it is canceled", err)
	}
}

// The spool keeps the merges through a restart during an outage. The first user of a shared device keeps the device.
func TestEdge_queuesMergesDuringOutage(t *testing.T) {
	t.Parallel()
	const postAliases, prefer = "POST /v1/aliases", "Prefer: wait=5, Respond-Async"
	secondUser := strings.Replace(aliasRequest, "eve", "max", 1)
	c := newCluster(t, false)
	o := c.edgeOptions()
	o.Drain = time.Millisecond
	e := startEdge(t, o)
	e.waitUntilLocal()
	c.cut.Store(true)
	e.want(202, `"id":"eve"`, postAliases, aliasRequest, prefer)
	e.want(202, `"id":"max"`, postAliases, secondUser, prefer)
	e.want(422, `"to.id"`, postAliases, strings.Replace(aliasRequest, "eve", "undefined", 1), prefer)
	e.want(200, `"spooled_merges":2`, "GET /status", "")
	e.stop()

	c.cut.Store(false)
	e = startEdge(t, o)
	testkit.Await(t, "the merges are sent", func() bool { return strings.Contains(e.send("GET /status", "").Body, `"spooled_merges":0`) })
	if n := c.count("alias JOIN unit ON key = person WHERE id = 'eve'"); n != 2 || c.count("alias") != 2 {
		t.Errorf("eve has %d IDs, want 2 and no other merged IDs", n)
	}
	e.want(200, "xpd_edge_merge_conflicts_total 1\n", "GET /metrics", "")
	e.want(200, "xpd_edge_spool_dropped_total 0\n", "GET /metrics", "")
	e.want(200, `"id":"eve"`, postAliases, aliasRequest)
	e.want(409, "not-joined", postAliases, secondUser)
}
