package edge_test

import (
	"context"
	"errors"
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
