package simulation_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/released"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/report/months"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// A release records a table of orders with the trigger and with a query feed. The orders change and are sent again at each
// step of a rolling upgrade. Every node must count each order once, with the table's latest total and buyer.
func TestCompat_storedOrders(t *testing.T) { //nolint:paralleltest // see faults_test.go
	slow(t)
	forReleases(t, released.All()[4:], upgradeOrders)
}

func upgradeOrders(t *testing.T, r released.Release) {
	t.Helper()
	u := newUpgrade(t, r, func(o *localcluster.Options) { o.KeepPostgres = true })
	released.Build(t, u.source, u.old, "./cmd/pgctl")
	c := u.use(t)
	ctx, cancel := context.WithTimeout(t.Context(), 5*faultTimeout)
	defer cancel()
	s := &storedOrders{orderTable: &orderTable{format2: format2{t, c, "n1"}}, archiveDir: t.TempDir()}
	session := &simulation.Session{Cluster: c}
	primary, standbys, err := session.Roles(ctx)
	testkit.NoError(s.t, err)

	s.create(ctx, filepath.Join(u.old, "pgctl"))
	s.storeFrozenRun(ctx, filepath.Join(u.old, "xpd"))
	s.storeRunningRuns(ctx)
	s.expectTableEverywhere(ctx, "before the upgrade")
	s.expectStoredResult(ctx)

	testkit.NoError(s.t, u.startNew())
	testkit.NoError(s.t, upgradeXPD(ctx, session, standbys[0]))
	s.expectStoredResult(ctx)
	s.changeAndExpect(ctx, "with a new standby")
	testkit.NoError(s.t, upgradeXPD(ctx, session, primary))
	s.expectFeedContinues(ctx)
	s.changeAndExpect(ctx, "with a new primary")
	s.switchOver(ctx, standbys[1])
	s.changeAndExpect(ctx, "with an old primary after a new primary")
	testkit.NoError(s.t, upgradeXPD(ctx, session, standbys[1]))
	s.changeAndExpect(ctx, "after the upgrade")

	s.applyTracking(ctx, clustertest.Program(t, "pgctl"))
	s.changeAndExpect(ctx, "with the current tracking functions")
	s.sendAgain(ctx) // as the upgrade notes say
	s.shiftTimes(ctx, "live")
	s.changeAndExpect(ctx, "with new times of placing")
	s.sendAgain(ctx)
	s.restoreArchive(ctx)
	s.expectTableEverywhere(ctx, "after restoring the archive")
	s.sendAgain(ctx)
	s.expectTableEverywhere(ctx, "after sending every order again")
	s.awaitRefresh(ctx)
	for _, command := range []string{"feed show orders", "retention show", "report past", "report live --recompute"} {
		runReleasedProgram(ctx, t, c, filepath.Join(u.old, "xpd"), strings.Fields(command)...)
	}
}

// storedOrders has runs on an orderTable. The run "past" is frozen while the orders of the period "past" are archived, and the run
// "restored" counts these orders afterwards. The runs "live" and "large" have the orders of the period "live", and "large" has
// enough units for a stored result.
type storedOrders struct {
	*orderTable

	archiveDir string
	pastStart  time.Time
	frozenSums orderSums // the sums of the period "past" at the time of archiving; nil after the restore
}

// storedResultUnits is the number of units from which xpd stores a result.
const storedResultUnits = 100_000

// storeFrozenRun stores a stopped run, archives its orders with the given xpd binary, and then changes the orders again.
func (s *storedOrders) storeFrozenRun(ctx context.Context, xpd string) {
	s.t.Helper()
	now := time.Now().UTC()
	start := time.Date(now.Year(), now.Month()-4, 1, 0, 0, 0, 0, time.UTC)
	s.startRun(ctx, "past", "past", start)
	s.placeOrders(ctx, "past", start)
	s.change(ctx, "past")
	s.change(ctx, "past")
	s.send(ctx, "POST /v1/experiments/past/stop")
	runReleasedProgram(ctx, s.t, s.cluster, xpd, "archive", s.archiveDir, "--yes", "--before", months.Name(start.AddDate(0, 1, 0)))
	s.pastStart, s.frozenSums = start, s.sumOrders(ctx, "past")
	s.change(ctx, "past")
}

// storeRunningRuns stores two runs with the same orders, some of whose buyers are erased.
func (s *storedOrders) storeRunningRuns(ctx context.Context) {
	s.t.Helper()
	start := time.Now().AddDate(0, 0, -10)
	s.startRun(ctx, "live", "live", start)
	s.placeOrders(ctx, "live", start)
	s.change(ctx, "live")
	s.change(ctx, "live")

	s.startRun(ctx, "large", "live", start)
	treatments := orderTreatments()
	for first := 0; first < storedResultUnits; first += client.MaxImportRows {
		visitors := make([]client.ImportedAssignment, client.MaxImportRows)
		for i := range visitors {
			visitors[i] = client.ImportedAssignment{Unit: fmt.Sprint("visitor-", first+i), Treatment: treatments[i%len(treatments)], AssignedAt: start}
		}
		s.importAssignments(ctx, "large", visitors)
	}
	s.eraseBuyers(ctx, "live")
	s.awaitEngine(ctx, "GET /v1/experiments/live/report")
	s.send(ctx, "GET /v1/experiments/large/report?afresh=1")
}

// startRun starts an experiment, and exposes the buyers of a period at the time start.
func (s *storedOrders) startRun(ctx context.Context, key, period string, start time.Time) {
	s.t.Helper()
	var arms []client.Arm
	for i, treatment := range orderTreatments() {
		arms = append(arms, client.Arm{Key: treatment, Control: i == 0, Weight: 1})
	}
	s.send(ctx, fmt.Sprintf(`POST /v1/layers {"key": %q, "unit_type": "buyer"}`, key))
	s.send(ctx, fmt.Sprintf(`POST /v1/experiments {"key": %q, "layer": %[1]q, "slots": [{"from": 0, "to": 10000}], "treatments": %s, "metrics": [
		{"key": "sales", "kind": "sales", "event": "purchase"},
		{"key": "orders", "kind": "count", "event": "purchase"},
		{"key": "buyers", "kind": "conversion", "event": "purchase"}]}`, key, s.toJSON(arms)))
	s.send(ctx, "POST /v1/experiments/"+key+"/start")
	s.importAssignments(ctx, key, listBuyers(period, start))
}

func (s *storedOrders) importAssignments(ctx context.Context, key string, rows []client.ImportedAssignment) {
	s.t.Helper()
	batch := client.AssignmentImport{Experiment: key, UnitType: "buyer", Exposed: true, Rows: rows}
	if rejected := firstOf(s.send(ctx, "POST /v1/import/assignments "+s.toJSON(batch)), "rejected"); rejected != nil {
		s.t.Fatalf("the import rejected an assignment: %v", rejected)
	}
}

// changeAndExpect compares the reports with the table before and after a round of changes.
func (s *storedOrders) changeAndExpect(ctx context.Context, when string) {
	s.t.Helper()
	s.expectTableEverywhere(ctx, when)
	s.change(ctx, "live")
	s.expectTableEverywhere(ctx, when+" and more changes")
}

func (s *storedOrders) expectTableEverywhere(ctx context.Context, when string) {
	s.t.Helper()
	runs := map[string]orderSums{"live": s.sumOrders(ctx, "live")}
	if s.frozenSums != nil {
		runs["past"] = s.frozenSums
	} else {
		runs["restored"] = s.sumOrders(ctx, "past")
	}
	for key, want := range runs {
		for _, m := range s.cluster.Members() {
			report := s.on(m.ID).send(ctx, "GET /v1/experiments/"+key+"/report")
			if diff := cmp.Diff(want, s.sumReport(report)); diff != "" {
				s.t.Fatalf("the run %s on %s %s (-table +report):\n%s", key, m.ID, when, diff)
			}
			if got, want := report["moved_out"] == true, key == "past"; got != want {
				s.t.Fatalf("the run %s on %s %s is frozen: got %t, want %t", key, m.ID, when, got, want)
			}
		}
	}
}

// expectStoredResult checks the large run on every node. The table must not have changed since the result was stored.
func (s *storedOrders) expectStoredResult(ctx context.Context) {
	s.t.Helper()
	if s.queryNumber(ctx, `SELECT count(*) FROM report_result WHERE request ->> 'experiment' = 'large' AND result IS NOT NULL`) == 0 {
		s.t.Fatal("the large run has no stored result")
	}
	want := s.sumOrders(ctx, "live")
	for _, m := range s.cluster.Members() {
		if diff := cmp.Diff(want, s.sumReport(s.on(m.ID).send(ctx, "GET /v1/experiments/large/report"))); diff != "" {
			s.t.Fatalf("the stored result on %s (-table +report):\n%s", m.ID, diff)
		}
	}
}

// awaitRefresh makes the stored results due, and waits until the large run's result has the table's current orders.
func (s *storedOrders) awaitRefresh(ctx context.Context) {
	s.t.Helper()
	s.queryNumber(ctx, `WITH due AS (UPDATE report_result SET computed_at = computed_at - refresh_after RETURNING key) SELECT count(*) FROM due`)
	want := s.sumOrders(ctx, "live")
	s.await(ctx, "GET /v1/experiments/large/report", func(report map[string]any) bool { return cmp.Equal(want, s.sumReport(report)) })
}

// expectFeedContinues checks that the feed keeps its cursor, and that the unchanged rows of its overlap add no events.
func (s *storedOrders) expectFeedContinues(ctx context.Context) {
	s.t.Helper()
	const countSQL = `SELECT count(*) FROM event`
	want := s.queryNumber(ctx, countSQL)
	feed := s.runFeed(ctx, "{}")
	if got := s.queryNumber(ctx, countSQL); got != want {
		s.t.Fatalf("a run of the feed without new rows changed the number of events from %d to %d", want, got)
	}
	cursor, err := time.Parse(time.RFC3339, fmt.Sprint(feed["cursor"]))
	testkit.NoError(s.t, err)
	if want := s.findLastUpdate(ctx); !cursor.Truncate(time.Second).Equal(want.Truncate(time.Second)) {
		s.t.Fatalf("the feed's cursor is %v, want %v", cursor, want)
	}
}

func (s *storedOrders) switchOver(ctx context.Context, to pgcluster.NodeID) {
	s.t.Helper()
	c, err := s.cluster.Client()
	testkit.NoError(s.t, err)
	_, err = c.Switchover(ctx, to, "compatibility test")
	testkit.NoError(s.t, err)
	_, err = s.cluster.WaitStatus(ctx, "the switchover", func(status failover.Status) bool { return status.Primary == to && isWritableAndIdle(status) })
	testkit.NoError(s.t, err)
	testkit.NoError(s.t, s.cluster.WaitReady(ctx))
}

// restoreArchive imports the release's archive files with the current xpd, and waits until the frozen run is live again.
func (s *storedOrders) restoreArchive(ctx context.Context) {
	s.t.Helper()
	files, err := os.ReadDir(s.archiveDir)
	testkit.NoError(s.t, err)
	args := []string{"import", "archived"}
	for _, file := range files {
		args = append(args, filepath.Join(s.archiveDir, file.Name()))
	}
	runReleasedProgram(ctx, s.t, s.cluster, clustertest.Program(s.t, "xpd"), args...)
	s.await(ctx, "GET /v1/experiments/past/report", func(report map[string]any) bool { return report["moved_out"] != true })
	s.frozenSums = nil
	s.startRun(ctx, "restored", "past", s.pastStart)
}
