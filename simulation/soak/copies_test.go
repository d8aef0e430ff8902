package soak_test

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/simulation/readback"
)

// The sink, the aggregates and the backups are derived from the primary's data. After the load, each must agree with that data.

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
	must(t, err)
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
		if r.Value("experiment") != experimentKey {
			continue
		}
		user := userIDs[r.Value("unit_key")]
		assignments[user] = fmt.Sprint(r.Value("treatment"))
		if _, isExposed := tables["exposures"][key]; isExposed {
			exposures[user] = assignments[user]
		}
	}
	expectSameRows(t, "the sink's events", c.queryPrimary(t.Context(), t, "xpd", eventsSQL), events)
	expectSameRows(t, "the sink's assignments", c.queryPrimary(t.Context(), t, "xpd", assignmentsSQL), assignments)
	expectSameRows(t, "the sink's exposures", c.queryPrimary(t.Context(), t, "xpd", exposuresSQL), exposures)
}

// enableAggregates registers all runs for incremental aggregates. xpd does that by itself only after a slow report.
func (c *cluster) enableAggregates(ctx context.Context, t *testing.T) {
	t.Helper()
	c.queryPrimary(ctx, t, "xpd", `INSERT INTO public.kept_run (run_id, scope, through) SELECT id, '', now() FROM public.run RETURNING run_id::text, scope`)
}

func (c *cluster) requestReport(ctx context.Context) error {
	_, err := c.api.Report(ctx, experimentKey)
	return err
}

func (c *cluster) verifyAggregates(t *testing.T) {
	t.Helper()
	loadEnd := time.Now()
	var incremental content.Report
	eventually(t.Context(), t, func(ctx context.Context) (err error) {
		if incremental, err = c.api.Report(ctx, experimentKey); err == nil && incremental.Watermark.Before(loadEnd) {
			return fmt.Errorf("the aggregates end at %s", incremental.Watermark)
		}
		return err
	})
	if !incremental.Watermark.Before(incremental.GeneratedAt) {
		t.Error("the report came from the raw events instead of the aggregates")
	}
	recomputed, err := c.api.ReportWith(t.Context(), experimentKey, content.Settings{Afresh: true})
	must(t, err)
	want := summarizeReport(recomputed)
	if diff := cmp.Diff(want, summarizeReport(incremental), cmpopts.EquateApprox(1e-9, 0)); diff != "" || len(want) == 0 {
		t.Errorf("the reports are empty or differ (-raw events +aggregates):\n%s", diff)
		return
	}
	t.Logf("all %d results from the aggregates match the raw events", len(want))
}

func summarizeReport(r content.Report) map[string][]float64 {
	results := map[string][]float64{}
	for i, m := range r.Metrics {
		for _, x := range m.Results {
			results[fmt.Sprintf("metric %d of %s", i, x.Treatment)] = []float64{float64(x.Units), float64(x.Converted), x.Value.Value, x.Variance.Value}
		}
	}
	return results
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
		must(t, exec.Command("sh", "-c", `kill -QUIT $(head -1 "$0")`, filepath.Join(dir, "data", "postmaster.pid")).Run())
	}()
	config, err := pgx.ParseConfig("user=xpd_admin port=5432 host=" + dir)
	must(t, err)
	for _, table := range []struct{ name, database, sql string }{
		{"assignments", "xpd", assignmentsSQL}, {"exposures", "xpd", exposuresSQL}, {"events", "xpd", eventsSQL}, {"orders", "shop", ordersSQL},
	} {
		restored, err := queryPairs(t.Context(), config, table.database, table.sql)
		must(t, err)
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
