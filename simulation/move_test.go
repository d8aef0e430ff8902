package simulation_test

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// First one host gets a new address. Then every host gets the address of its neighbor.
func TestF47_HostsGetNewAddresses(t *testing.T) { //nolint:paralleltest // see faults_test.go
	slow(t)
	c := dedicated(t, &bed{tune: func(o *localcluster.Options) { o.Secure = true }}).use(t)
	ctx, cancel := context.WithTimeout(t.Context(), startTimeout)
	defer cancel()
	ctx, unguard := c.Guard(ctx)
	defer unguard()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err, context.Cause(ctx))
		}
	}
	onPrimary := func(sql string, into ...any) {
		t.Helper()
		primary, err := c.Primary(ctx)
		must(err)
		conn, err := c.Admin(ctx, primary)
		must(err)
		defer conn.Close(ctx)
		must(conn.QueryRow(ctx, sql).Scan(into...))
	}
	var before, after string
	onPrimary("SELECT lo_from_bytea(4711, 'kept')::text", &before)

	primary, err := c.Primary(ctx)
	must(err)
	moved := c.Members()[slices.IndexFunc(c.Members(), func(m pgcluster.Member) bool { return m.ID == primary })]
	moved.Host = "127.0.0.2"
	must(c.StopNode(ctx, primary))
	must(localcluster.Move(c, primary, moved))
	must(c.StartNode(primary))
	must(awaitAddresses(ctx, c))

	old := c.Members()
	for _, m := range old {
		must(c.StopNode(ctx, m.ID))
	}
	for i, m := range old {
		must(localcluster.Move(c, m.ID, old[(i+1)%len(old)]))
	}
	for _, m := range old {
		must(c.Recover(ctx, m.ID, c.Members()...))
		must(c.StartNode(m.ID))
	}
	must(awaitAddresses(ctx, c))
	for _, m := range old { // A node removes addresses.json once the Raft configuration has the new addresses.
		must(poll.Until(ctx, 50*time.Millisecond, func(context.Context) (bool, error) {
			_, err := os.Stat(filepath.Join(c.Dir(), string(m.ID), "raft", "addresses.json"))
			return errors.Is(err, fs.ErrNotExist), nil
		}))
	}
	must(c.WaitReady(ctx))
	if onPrimary("SELECT encode(lo_get(4711), 'escape')", &after); after != "kept" {
		t.Errorf("the data from before the move is %q", after)
	}
}

// awaitAddresses waits until the cluster is ready and reports the current address of every node.
func awaitAddresses(ctx context.Context, c *localcluster.Cluster) error {
	cl, err := c.Client(access.RoleDBA)
	if err != nil {
		return err
	}
	err = poll.Until(ctx, 50*time.Millisecond, func(ctx context.Context) (bool, error) {
		now, err := cl.Cluster(ctx)
		return err == nil && slices.EqualFunc(now.Members, c.Members(), func(a client.ClusterMember, b pgcluster.Member) bool {
			return a.HTTP == b.HTTPAddr() && a.Raft == b.RaftAddr() && a.Postgres == b.PGAddr()
		}), nil
	})
	return errors.Join(err, c.WaitReady(ctx))
}
