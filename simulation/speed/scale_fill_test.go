package speed

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/internal/enginetest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// scaleCluster is a running cluster of the scale benchmark.
type scaleCluster struct {
	*Bench

	t       *testing.T
	program string // the path of the xpd binary
}

// openScaleCluster starts the cluster in dir, and stops it at the end of the test. The cluster is filled with the given
// number of assignments unless an earlier run has finished doing so.
func openScaleCluster(t *testing.T, dir, program string, assignments int) scaleCluster {
	t.Helper()
	ctx, marker := t.Context(), filepath.Join(dir, "filled")
	_, err := os.Stat(marker)
	isNew := errors.Is(err, fs.ErrNotExist)
	if isNew {
		testkit.NoError(t, os.RemoveAll(dir))
	}
	// Checkpoints are ten times as frequent as by default, so that every phase includes several.
	cluster, err := localcluster.Open(localcluster.Options{
		Dir: dir, Binary: program, Nodes: 3, PGUser: "postgres", Settings: []string{"checkpoint_timeout=30s"},
	})
	testkit.NoError(t, err)
	t.Cleanup(func() { testkit.NoError(t, cluster.Stop(context.WithoutCancel(ctx))) })
	testkit.NoError(t, cluster.Start())
	testkit.NoError(t, cluster.WaitReady(ctx))
	b, err := New(ctx, cluster, Options{Seed: uint64(time.Now().Unix()), Progress: t.Output()})
	testkit.NoError(t, err)
	t.Cleanup(func() { testkit.NoError(t, b.Close(ctx)) })
	c := scaleCluster{b, t, program}
	if isNew {
		c.fillSessions(assignments / len(simulation.Samples()))
		testkit.NoError(t, os.WriteFile(marker, nil, 0o600))
	}
	return c
}

func (c scaleCluster) exec(sql string, args ...any) {
	c.t.Helper()
	_, err := c.admin.Exec(c.t.Context(), sql, args...)
	testkit.NoError(c.t, err)
}

func (c scaleCluster) queryNumber(sql string) (n float64) {
	c.t.Helper()
	testkit.NoError(c.t, c.admin.QueryRow(c.t.Context(), `SELECT (`+sql+`)::float8`).Scan(&n))
	return n
}

// fillSessions stores the given number of sessions. Each has a unit, two assignments, one exposure and two events.
func (c scaleCluster) fillSessions(sessions int) {
	c.t.Helper()
	if sessions == 0 {
		return
	}
	ctx, started := c.t.Context(), time.Now()
	c.logf("Storing %d units and their assignments …", sessions)
	testkit.NoError(c.t, c.fill(ctx, sessions))
	c.logf("Storing exposures and events, after %s …", time.Since(started).Round(time.Second))
	c.exec(`CREATE PUBLICATION filling FOR TABLE event`) // A publication keeps xpd from starting a partition.
	defer c.exec(`DROP PUBLICATION filling`)
	const looseSQL = `ALTER INDEX exposure_pkey %[1]s; ALTER INDEX event_pkey %[1]s; ALTER INDEX event_unit_key %[1]s`
	c.exec(fmt.Sprintf(looseSQL, "SET (fillfactor = 70)"))
	// An event's ID begins like its unit's key. The IDs are thus spread evenly, but both indexes are filled in key order.
	const chunkSQL = `
WITH chunk AS (SELECT key FROM unit WHERE key BETWEEN $1::text::uuid AND $2::text::uuid ORDER BY key),
exposed AS (INSERT INTO exposure (unit_key, run_id, exposed_at) SELECT key, (` + exposedRunSQL + `), now() FROM chunk)
INSERT INTO event_intake (id, unit_key, occurred_at, received_at, type, items_total, discounts, currency)
SELECT overlay(key::text PLACING e.n::text FROM 36)::uuid, key, now(), now(), e.type, e.total, e.discounts, e.currency
FROM chunk, (VALUES (0, 'page_view', NULL, NULL, NULL), (1, 'purchase', 2500, 0, 'EUR')) e (n, type, total, discounts, currency)
ORDER BY key, e.n`
	for firstByte := range 256 {
		c.exec(chunkSQL, fmt.Sprintf("%02x000000000000000000000000000000", firstByte), fmt.Sprintf("%02xffffffffffffffffffffffffffffff", firstByte))
	}
	c.exec(fmt.Sprintf(looseSQL, "RESET (fillfactor)"))
	c.exec(`VACUUM (ANALYZE) exposure, event`)
	c.logf("The tables are filled, after %s.", time.Since(started).Round(time.Second))
}

// exposedRunSQL selects the run to which the stored sessions were exposed.
const exposedRunSQL = `SELECT run_id FROM experiment WHERE key = 'checkout_button'`

// awaitCopies waits until the columnar copies have the stored rows, so that no phase measures their first build.
func (c scaleCluster) awaitCopies() {
	c.t.Helper()
	ctx := c.t.Context()
	for _, m := range c.Cluster.Members() {
		if _, err := enginetest.FindPID(enginetest.Dir(c.Cluster, m.ID)); err != nil {
			continue // XPD names a binary without an engine.
		}
		testkit.NoError(c.t, poll.Until(ctx, time.Second, func(ctx context.Context) (bool, error) {
			ready, readyErr := enginetest.ReadMetric(ctx, c.Cluster, m.ID, "ready")
			lag, lagErr := enginetest.ReadMetric(ctx, c.Cluster, m.ID, "lag_seconds")
			return ready == 1 && lag < 10, errors.Join(readyErr, lagErr)
		}))
	}
	testkit.NoError(c.t, c.checkpoint(ctx, func(*pgx.Conn) error { return nil }))
}

// awaitPartition waits until a large cluster has closed the partition with the stored events.
func (c scaleCluster) awaitPartition() {
	c.t.Helper()
	testkit.NoError(c.t, poll.Until(c.t.Context(), time.Second, func(ctx context.Context) (done bool, err error) {
		err = c.admin.QueryRow(ctx, `SELECT count(*) > 1 OR max(heap_bytes) < 3e8 FROM event_partition`).Scan(&done)
		return done, err
	}))
}
