package soak_test

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/simulation/internal/enginetest"
	"github.com/xpd-platform/xpd/simulation/readback"
)

// The sink, the columnar copies and the backups are derived from the primary's data. After the load, each must agree with that data.

const (
	sinkName       = "lake"
	repositoryName = "repository"
)

func (c *cluster) addSink(t *testing.T) {
	t.Helper()
	c.runProgram(t, "xpd", "sink", "add", sinkName, c.makeSharedDir(t, sinkName), "--every=2s")
}

func (c *cluster) verifySink(t *testing.T) {
	t.Helper()
	c.runProgram(t, "xpd", "sink", "wait", sinkName)
	exported, err := readback.Parquet(c.sharedPath(sinkName))
	testkit.NoError(t, err)
	tables := pipeline.Current(exported.Records, exported.Through)
	events, assignments, exposures := map[string]string{}, map[string]string{}, map[string]string{}
	for _, r := range tables["events"] {
		events[fmt.Sprint(r.Value("event_id"))] = fmt.Sprint(r.Value("items_total"))
	}
	userIDs := map[any]string{}
	for _, r := range tables["units"] {
		userIDs[r.Value("unit_key")] = fmt.Sprint(r.Value("unit_id"))
	}
	for key, r := range tables["assignments"] {
		user, hasID := userIDs[r.Value("unit_key")] // An erased user has no ID.
		if !hasID || r.Value("experiment") != experimentKey {
			continue
		}
		assignments[user] = fmt.Sprint(r.Value("treatment"))
		if exposure, isExposed := tables["exposures"][key]; isExposed {
			at, _ := exposure.Value("exposed_at").(time.Time)
			exposures[user] = fmt.Sprint(at.UnixMicro())
		}
	}
	expectSameRows(t, "the sink's events", c.queryPrimary(t.Context(), t, "xpd", eventsSQL), events)
	expectSameRows(t, "the sink's assignments", c.queryPrimary(t.Context(), t, "xpd", assignmentsSQL), assignments)
	expectSameRows(t, "the sink's exposures", c.queryPrimary(t.Context(), t, "xpd", exposuresSQL), exposures)
}

func (c *cluster) requestReport(ctx context.Context) error {
	_, err := c.api.Report(ctx, experimentKey)
	return err
}

// verifyReports checks a report from each node's engine against the primary's rows.
func (c *cluster) verifyReports(ctx context.Context, t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	testkit.NoError(t, enginetest.CheckReports(ctx, c.Cluster))
}

// verifyRestore restores the whole cluster to the restore point of verifyBackups. The columnar copies must forget a later order.
func (c *cluster) verifyRestore(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*waitTimeout)
	defer cancel()
	discarded, err := enginetest.AddBuyer(ctx, c.Cluster, c.engine)
	testkit.NoError(t, err)
	primary, err := c.Primary(ctx)
	testkit.NoError(t, err)
	c.runProgram(t, "pgctl", "restore", "--cluster", "--primary", string(primary), "--restore-point=end")
	testkit.NoError(t, c.WaitReady(ctx))
	c.verifyReports(ctx, t)
	testkit.NoError(t, discarded.AwaitAbsence(ctx))
	t.Log("every engine's report matches the primary's rows after a restore of the cluster")
}

// enableBackups uses intervals that are not whole minutes, so that the faults meet the jobs at different points.
func (c *cluster) enableBackups(t *testing.T) {
	t.Helper()
	c.runProgram(t, "pgctl", "backup", "set", "--yes", "--repository", c.makeSharedDir(t, repositoryName),
		"--every=110s", "--full-every=10m10s", "--test-every=5m10s")
	eventually(t.Context(), t, c.WaitReady)
}

// verifyBackups restores a scheduled backup and the WAL archive to a separate directory.
func (c *cluster) verifyBackups(t *testing.T) {
	t.Helper()
	c.queryPrimary(t.Context(), t, "xpd", `SELECT 'position', pg_create_restore_point('end')::text`)
	segment := c.queryPrimary(t.Context(), t, "xpd", `SELECT 'segment', pg_walfile_name(pg_switch_wal())`)["segment"]
	eventually(t.Context(), t, func(context.Context) error {
		if files, _ := filepath.Glob(c.sharedPath(repositoryName) + "/archive/*/*/*/" + segment + "-*"); len(files) == 0 {
			return fmt.Errorf("the WAL segment %s is not archived", segment)
		}
		return nil
	})
	t.Log(c.runProgram(t, "pgctl", "backup", "list")) // fails if a backup or a restore test has failed or is overdue
	dir := c.sharedPath("restored")
	c.runProgram(t, "pgctl", "restore", "--to", dir, "--restore-point=end")
	defer func() {
		testkit.NoError(t, exec.Command("sh", "-c", `kill -QUIT $(head -1 "$0")`, filepath.Join(dir, "data", "postmaster.pid")).Run())
	}()
	config, err := pgx.ParseConfig("user=xpd_admin port=5432 host=" + dir)
	testkit.NoError(t, err)
	for _, table := range []struct{ name, database, sql string }{
		{"assignments", "xpd", assignmentsSQL}, {"exposures", "xpd", exposuresSQL}, {"events", "xpd", eventsSQL}, {"orders", "shop", ordersSQL},
	} {
		restored, err := queryPairs(t.Context(), config, table.database, table.sql)
		testkit.NoError(t, err)
		expectSameRows(t, "the restored "+table.name, c.queryPrimary(t.Context(), t, table.database, table.sql), restored)
	}
}

func expectSameRows(t *testing.T, name string, primary, copied map[string]string) {
	t.Helper()
	if diff := cmp.Diff(primary, copied); diff != "" {
		t.Errorf("%s differ (-primary +copy):\n%.2000s", name, diff)
		return
	}
	t.Logf("%s match the primary's %d rows", name, len(primary))
}
