package simulation_test

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/released"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/report/months"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// Releases 0.2 to 0.4 keep results in incremental aggregates, which are the only record of a run whose events are archived. Every
// node reports the same figures before a rolling upgrade, after each step, and after the tables of the aggregates are dropped.
func TestCompat_storedResults(t *testing.T) { //nolint:paralleltest // see faults_test.go
	forReleases(t, released.All()[1:4], upgradeResults)
}

// From release 0.5 on, a final result is the only record of a run whose events are archived. Every node reports the same figures at
// each step of a rolling upgrade, and an old node reads the final result that a new node has saved.
func TestCompat_finalResults(t *testing.T) { //nolint:paralleltest // see faults_test.go
	forReleases(t, released.All()[4:], upgradeFinalResults)
}

func upgradeFinalResults(t *testing.T, r released.Release) {
	t.Helper()
	u := newUpgrade(t, r, func(o *localcluster.Options) { o.KeepPostgres = true })
	c := u.use(t)
	ctx, cancel := context.WithTimeout(t.Context(), 3*faultTimeout)
	defer cancel()
	s := &storedResults{format2: format2{t, c, "n1"}, now: time.Now().UTC()}
	session := &simulation.Session{Cluster: c}
	primary, standbys, err := session.Roles(ctx)
	testkit.NoError(s.t, err)
	all := []pgcluster.NodeID{standbys[0], primary, standbys[1]}

	s.storeFinishedRuns(ctx, r)
	testkit.NoError(s.t, s.archive(ctx, filepath.Join(u.old, "xpd"), s.monthsAgo(2)))
	s.storeRecentRuns(ctx, r)
	s.want = s.readReports(ctx)
	s.checkCoverage(r)

	testkit.NoError(s.t, u.startNew())
	testkit.NoError(s.t, upgradeXPD(ctx, session, standbys[0]))
	s.expectOn(ctx, "with a new standby", all...)
	testkit.NoError(s.t, upgradeXPD(ctx, session, primary))
	s.expectOn(ctx, "with a new primary", all...)
	testkit.NoError(s.t, s.on(primary).archive(ctx, clustertest.Program(t, "xpd"), s.monthsAgo(1)))
	if report := s.on(standbys[1]).send(ctx, "GET /v1/experiments/stopped/report"); report["moved_out"] != true {
		t.Fatalf("the old node does not report the final result: %v", report)
	}
	s.want["live/report?by=device"] = s.on(standbys[1]).send(ctx, "GET /v1/experiments/live/report?by=device") // names the missing months
	s.expectOn(ctx, "after archiving another month", all...)
	testkit.NoError(s.t, upgradeXPD(ctx, session, standbys[1]))
	for _, id := range all {
		s.on(id).awaitEngine(ctx, "GET /v1/experiments/live/report")
	}
	s.expectOn(ctx, "after the upgrade", all...)
}

func upgradeResults(t *testing.T, r released.Release) {
	t.Helper()
	u := newUpgrade(t, r, func(o *localcluster.Options) { o.KeepPostgres = true })
	c := u.use(t)
	ctx, cancel := context.WithTimeout(t.Context(), 3*faultTimeout)
	defer cancel()
	s := &storedResults{format2: format2{t, c, "n1"}, now: time.Now().UTC()}
	session := &simulation.Session{Cluster: c}
	primary, standbys, err := session.Roles(ctx)
	testkit.NoError(s.t, err)
	all := []pgcluster.NodeID{standbys[0], primary, standbys[1]}

	s.storeFinishedRuns(ctx, r)
	testkit.NoError(s.t, s.archive(ctx, filepath.Join(u.old, "xpd"), s.monthsAgo(2)))
	if r.Format < 4 { // Release 0.4 corrected some statistics, so its reading of the older aggregates is the reference.
		released.Build(t, released.All()[3].Source(t), u.old, "./cmd/xpd")
		for _, id := range all {
			testkit.NoError(s.t, upgradeXPD(ctx, session, id))
		}
	}
	s.storeRecentRuns(ctx, r)
	s.want = s.readReports(ctx)
	s.checkCoverage(r)

	testkit.NoError(s.t, u.startNew())
	testkit.NoError(s.t, upgradeXPD(ctx, session, standbys[0]))
	s.expectOn(ctx, "with a new standby", all...)
	testkit.NoError(s.t, upgradeXPD(ctx, session, primary))
	s.expectOn(ctx, "with a new primary", all...)
	s.expectAggregatesKept(ctx, primary)
	s.importUnits(ctx, "live", s.now.AddDate(0, 0, -9), "blue", "green")
	s.want["live/report"] = s.on(standbys[1]).send(ctx, "GET /v1/experiments/live/report?afresh=1")
	s.want["live/report?by=device"] = s.on(standbys[1]).send(ctx, "GET /v1/experiments/live/report?afresh=1&by=device")
	s.expectOn(ctx, "with data that the aggregates lack", standbys[0], primary)
	testkit.NoError(s.t, c.StopNode(ctx, standbys[1]))
	testkit.NoError(s.t, c.RestartXPD(ctx, primary)) // The primary forgets what the old node has reported.
	s.expectAggregatesKept(ctx, primary)

	testkit.NoError(s.t, c.StartNode(standbys[1]))
	testkit.NoError(s.t, c.WaitReady(ctx))
	s.awaitAggregatesDropped(ctx)
	for _, id := range all {
		s.on(id).awaitEngine(ctx, "GET /v1/experiments/live/report")
	}
	s.expectOn(ctx, "without the aggregates", all...)
	testkit.NoError(s.t, s.archive(ctx, clustertest.Program(t, "xpd"), s.monthsAgo(1)))
	s.expectOn(ctx, "after archiving another month", all...)
}

// storedResults creates runs in the past, and compares their reports.
type storedResults struct {
	format2

	now  time.Time
	want map[string]any // the released reports, by path
}

const (
	basicMetrics = `{"key": "bought", "kind": "conversion", "event": "purchase"},
		{"key": "sales", "kind": "sales", "event": "purchase", "cap_quantile": 0.9},
		{"key": "soon", "kind": "conversion", "event": "purchase", "window": {"to_hours": 24}}`
	allMetrics = basicMetrics + `,
		{"key": "order_value", "kind": "sales", "event": "purchase", "per": "purchase"},
		{"key": "adjusted", "kind": "sales", "event": "purchase", "baseline_days": 7},
		{"key": "orders", "kind": "count", "event": "purchase", "guardrail": true, "margin": 0.5},
		{"key": "discounts", "kind": "discounts", "event": "purchase", "cap": 40},
		{"key": "mobile", "kind": "mean", "event": "visit", "where": {"device": "mobile"}},
		{"key": "returned", "kind": "retention", "event": "visit", "window": {"from_hours": 24, "to_hours": 48}},
		{"key": "checkout", "kind": "funnel", "event": "purchase", "steps": ["visit"]},
		{"key": "quick_checkout", "kind": "funnel", "event": "purchase", "steps": ["visit"], "window": {"to_hours": 24}},
		{"key": "median", "kind": "quantile", "event": "visit", "quantile": 0.5},
		{"key": "misspelt", "kind": "conversion", "event": "purchases"}`
	weightedTreatments = `"treatments": [{"key": "blue", "control": true, "weight": 1}, {"key": "green", "weight": %d}]`
)

func (s *storedResults) monthsAgo(n time.Month) time.Time {
	return time.Date(s.now.Year(), s.now.Month()-n, 1, 0, 0, 0, 0, time.UTC)
}

// storeFinishedRuns stores the runs whose events the released xpd archives.
func (s *storedResults) storeFinishedRuns(ctx context.Context, r released.Release) {
	s.t.Helper()
	start := s.monthsAgo(4)
	plan := map[int]string{2: `"fixed_horizon": true, `, 3: `"planned_units": 1000, `, 4: `"planned_units": 1000, "follow_up_hours": 48, `}[min(r.Format, 4)]
	s.startRun(ctx, "kinds", start, `"metrics": [`+allMetrics+`]`)
	s.startRun(ctx, "planned", start, plan+`"metrics": [`+basicMetrics+`]`)
	s.startRun(ctx, "strata", start, `"metrics": [`+allMetrics+`]`)
	if r.Format >= 4 {
		s.send(ctx, `PATCH /v1/experiments/strata {`+fmt.Sprintf(weightedTreatments, 2)+`}`)
		s.importUnits(ctx, "strata", start.AddDate(0, 0, 10), "blue", "green", "green")
	}
	for _, action := range []string{"kinds/stop", "planned/stop", "strata/stop"} {
		s.send(ctx, "POST /v1/experiments/"+action)
	}
}

// storeRecentRuns stores a stopped run that is not frozen, and a running run with incremental aggregates if the release has them.
func (s *storedResults) storeRecentRuns(ctx context.Context, r released.Release) {
	s.t.Helper()
	s.startRun(ctx, "stopped", s.monthsAgo(2).AddDate(0, 0, 10), `"metrics": [`+basicMetrics+`]`)
	s.send(ctx, "POST /v1/experiments/stopped/stop")
	s.startRun(ctx, "live", s.now.AddDate(0, 0, -10), `"metrics": [`+allMetrics+`]`)
	if hasAggregates(r) {
		s.enableAggregates(ctx, "GET /v1/experiments/live/report")
	}
}

// startRun starts an experiment whose definition has the given JSON fields, and imports its units.
func (s *storedResults) startRun(ctx context.Context, key string, start time.Time, fields string) {
	s.t.Helper()
	s.send(ctx, fmt.Sprintf(`POST /v1/layers {"key": %q, "unit_type": "buyer"}`, key))
	s.send(ctx, fmt.Sprintf(`POST /v1/experiments {"key": %q, "layer": %q, "slots": [{"from": 0, "to": 10000}], %s, `+weightedTreatments+`}`, key, key, fields, 1))
	s.send(ctx, "POST /v1/experiments/"+key+"/start")
	s.importUnits(ctx, key, start, "blue", "green")
}

// importUnits imports 600 exposed units, which get the treatments in turn. Their events are up to three days from the exposure.
func (s *storedResults) importUnits(ctx context.Context, key string, start time.Time, treatments ...string) {
	s.t.Helper()
	random := rand.New(rand.NewPCG(1, uint64(len(treatments))))
	units, events := client.AssignmentImport{Experiment: key, UnitType: "buyer", Exposed: true}, client.EventImport{UnitType: "buyer"}
	for i := range 600 {
		unit, exposed := fmt.Sprint(key, "-", start.Day(), "-", i), start.Add(time.Duration(i)*5*time.Minute)
		units.Rows = append(units.Rows, client.ImportedAssignment{Unit: unit, Treatment: treatments[i%len(treatments)], AssignedAt: exposed})
		device := map[string]experiment.Value{"device": experiment.StringValue([]string{"mobile", "desktop"}[random.IntN(2)])}
		for range random.IntN(7) {
			e := client.ImportedEvent{ID: uuid.NewString(), Unit: unit, Properties: device, OccurredAt: exposed.Add(time.Duration(random.IntN(100)-30) * time.Hour)}
			if random.IntN(2) == 0 {
				e.Type, e.Value = "visit", new(random.Float64()*10)
			} else {
				e.Type, e.ItemsTotal, e.Discounts, e.Currency = "purchase", new(100+random.Int64N(9000)), new(random.Int64N(50)), "EUR"
				if i%23 == 0 {
					e.Currency = "USD"
				}
			}
			events.Rows = append(events.Rows, e)
		}
	}
	for path, batch := range map[string]any{"assignments": units, "events": events} {
		if rejected := firstOf(s.send(ctx, "POST /v1/import/"+path+" "+s.toJSON(batch)), "rejected"); rejected != nil {
			s.t.Fatalf("the import of %s rejected a row: %v", path, rejected)
		}
	}
}

// archive moves the events from before a month out of the database, with the given xpd binary.
func (f format2) archive(ctx context.Context, xpd string, before time.Time) error {
	cmd := exec.CommandContext(ctx, xpd, "archive", f.t.TempDir(), "--yes", "--before", months.Name(before), "--server", f.url())
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("xpd archive: %w\n%s", err, out)
	}
	return nil
}

func (f format2) readReports(ctx context.Context) map[string]any {
	f.t.Helper()
	reports := map[string]any{}
	for _, path := range []string{
		"kinds/report", "kinds/report?baseline=green", "planned/report", "strata/report", "stopped/report", "live/report", "live/report?by=device",
	} {
		report := f.send(ctx, "GET /v1/experiments/"+path)
		if warnings, ok := report["warnings"].([]any); ok {
			report["warnings"] = slices.DeleteFunc(warnings, isNewWarning)
		}
		reports[path] = report
	}
	return reports
}

// isNewWarning reports whether w is a correct warning about the test's data that no release gave. The load's purchases name
// another unit type, and the cap of the metric discounts limits over a third of the units.
func isNewWarning(w any) bool {
	text := fmt.Sprint(w)
	return strings.Contains(text, "name a unit of the type user") || strings.HasPrefix(text, "The cap of discounts limits")
}

// checkCoverage checks that the released reports have the features that the test is meant to compare.
func (s *storedResults) checkCoverage(r released.Release) {
	s.t.Helper()
	const frozen = `"moved_out":true`
	features := map[string][]string{"kinds": {frozen, `"other_currencies"`}, "planned": {frozen}, "strata": {frozen}}
	if r.Format >= 4 {
		features["planned"], features["strata"] = []string{frozen, `"analyses"`}, []string{frozen, `"stratified_z"`}
	}
	for key, parts := range features {
		for _, part := range parts {
			if report := s.toJSON(s.want[key+"/report"]); !strings.Contains(report, part) {
				s.t.Fatalf("the released report of %s lacks %s:\n%s", key, part, report)
			}
		}
	}
}

func (s *storedResults) expectOn(ctx context.Context, when string, nodes ...pgcluster.NodeID) {
	s.t.Helper()
	for _, id := range nodes {
		if diff := diffResponses(s.want, s.on(id).readReports(ctx), ignoreWording()); diff != "" {
			s.t.Fatalf("the reports of %s %s (-released +now):\n%s", id, when, diff)
		}
	}
}

// expectAggregatesKept checks that the new primary leaves the aggregates to a member that has the old release.
func (s *storedResults) expectAggregatesKept(ctx context.Context, primary pgcluster.NodeID) {
	s.t.Helper()
	err := s.on(primary).archive(ctx, clustertest.Program(s.t, "xpd"), s.monthsAgo(1))
	if err == nil || !strings.Contains(err.Error(), "upgrade") {
		s.t.Fatalf("freezing a run that an old node could not read: got %v, want a refusal", err)
	}
	s.on(primary).awaitCleanUp(ctx)
	if s.countAggregateObjects(ctx) == 0 {
		s.t.Fatal("the incremental aggregates were dropped while an old node is a member")
	}
}

// awaitCleanUp waits until the node has run the task that drops the aggregates once more.
func (f format2) awaitCleanUp(ctx context.Context) {
	f.t.Helper()
	counter := regexp.MustCompile(`xpd_task_steps_total.*"aggregates".*`)
	readSteps := func() string {
		resp, err := http.Get(f.url() + "/metrics")
		testkit.NoError(f.t, err)
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		testkit.NoError(f.t, err)
		return string(counter.Find(text))
	}
	before := readSteps()
	testkit.NoError(f.t, testkit.Until(ctx, "a step of the task aggregates", func() bool { return readSteps() != before }))
}
