package console_test

import (
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// These are the limits for a page's median response time and for its size in bytes.
const (
	slowest = 200 * time.Millisecond
	largest = 150_000
)

// TestSpeed measures each page as a browser with JavaScript requests it. The database has many experiments, and one experiment has
// millions of units. Run the test with make bench-console.
func TestSpeed(t *testing.T) { //nolint:paralleltest // it takes the whole machine
	if os.Getenv("XPD_BENCH") != "console" {
		t.Skip("make bench-console runs this test")
	}
	number := func(name string, otherwise int) int {
		if n, err := strconv.Atoi(os.Getenv(name)); err == nil && n > 0 {
			return n
		}
		return otherwise
	}
	pool := pgtest.New(t)
	b := bench{newShopOn(t, pool, apitest.WithEngine(t)), t, pool}
	b.exec(`ALTER SYSTEM SET jit = off`) // A real cluster also disables JIT.
	b.exec(`SELECT pg_reload_conf()`)
	experiments, units := number("EXPERIMENTS", 1000), number("UNITS", 10_000_000)
	b.measureStep(fmt.Sprintf("%d experiments are made", experiments), func() { b.createExperiments(experiments) })
	b.measureStep(fmt.Sprintf("%d units are loaded, each with an event, a tenth with a purchase", units), func() { b.loadUnits(units) })
	b.cookies["xpd_zone"] = "Europe%2FBerlin"

	b.measurePage("experiments/large", "")
	b.awaitResult("experiments/large?")
	for _, page := range [][2]string{
		{"experiments", "Rows 1 to 50"},
		{"experiments?state=all&sort=experiments.0.down&rows=experiments.2", "Rows 51 to"},
		{"experiments?q=team+3", "Team 3"},
		{"experiments/large", "Chance to beat control"},
		{"experiments/large?tab=health", "The sample ratio mismatch (SRM) check passed"},
		{"approvals", ""},
		{"approvals/count", ""},
		{"setup", ""},
		{"experiments/experiment_0?tab=setup", "Audience and treatments"},
		{"experiments/large/breakdown", "country"},
		{"experiments/large/breakdown?by=device", ""},
		{"experiments/large/history", ""},
		{"experiments/large/edit", ""},
		{"experiments/large/steps/stop", ""},
		{"experiments/large/testers", ""},
		{"experiments/large/links", ""},
		{"new-experiment", ""},
		{"new-experiment?copy=large", ""},
		{"overview", "Consequence"},
		{"overview/lessons", "had a significant result"},
		{"power", ""},
		{"power?lift=10&rate=4&units_per_day=5000", "78,9"},
		{"power?lift=1&experiment=large", ""},
		{"domains/everyone/result", ""},
		{"figures", ""},
		{"figures?experiment=large", ""},
		{"customers?type=user&id=somebody", ""},
		{"metrics", ""},
		{"domains", ""},
		{"domains/everyone", ""},
		{"segments", ""},
		{"excluded", ""},
		{"upload", ""},
	} {
		b.measurePage(page[0], page[1])
	}

	printProgress("Results that load after their page, and the same page afterwards:")
	for _, page := range [][2]string{
		{"experiments/experiment_0?", ""},
		{"experiments/large/history?", "Data table"},
		{"figures?", ""},
		{"power?lift=1&experiment=large&", ""},
		{"experiments/large/breakdown?by=country&", "other values"},
	} {
		b.awaitResult(page[0])
		b.measurePage(page[0], page[1])
	}
}

type bench struct {
	shop

	t    *testing.T
	pool *pgxpool.Pool
}

// printProgress writes a line to standard output immediately, because the benchmark runs for a long time.
func printProgress(format string, args ...any) { fmt.Fprintf(os.Stdout, format+"\n", args...) }

func (b bench) measureStep(what string, do func()) {
	began := time.Now()
	do()
	printProgress("%-70s %8s", what, time.Since(began).Round(100*time.Millisecond))
}

// measurePage measures the response time and size of a page, and checks that the page contains text.
func (b bench) measurePage(path, text string) {
	took, size := make([]time.Duration, 7), 0
	for i := range took {
		began := time.Now()
		w := b.get("/console/" + path)
		if took[i], size = time.Since(began), w.Body.Len(); w.Code != http.StatusOK || !strings.Contains(w.Body.String(), text) {
			b.t.Errorf("%s: status %d, or no %q", path, w.Code, text)
		}
	}
	slices.Sort(took)
	median := took[len(took)/2]
	printProgress("%-70s %8s, at most %6s %4d kB", path, median.Round(time.Millisecond), took[len(took)-1].Round(time.Millisecond), size/1000)
	if median > slowest || size > largest {
		b.t.Errorf("%s takes %s and has %d bytes", path, median, size)
	}
}

// awaitResult polls for a page's result as the script does, and prints how long that takes. path ends with ? or &.
func (b bench) awaitResult(path string) {
	b.measureStep(path+" is computed", func() {
		for late := true; late; {
			late = strings.Contains(b.get("/console/"+path+"part=1").Body.String(), "data-again")
		}
	})
}

func (b bench) exec(sql string, args ...any) {
	_, err := b.pool.Exec(b.t.Context(), sql, args...)
	testkit.NoError(b.t, err)
}

// createExperiments creates n experiments, each in its own layer. A fifth of them are running, and the others have stopped. It creates
// two through the store and copies them with SQL, because each change through the store gets slower as the number of experiments grows.
func (b bench) createExperiments(n int) {
	ctx := b.t.Context()
	_, err := b.api.Targets().PutDomain(ctx, experiment.Domain{Key: experiment.EveryoneDomain, Holdout: 500}, 0)
	testkit.NoError(b.t, err)
	metrics := []experiment.Metric{
		{Key: "buyers", Name: "Buyers", Kind: experiment.MetricConversion, Event: "purchase"}, {Key: "sales", Name: "Sales", Kind: experiment.MetricSales, Event: "purchase"},
	}
	for i, key := range []string{"experiment_0", "experiment_1"} {
		d := b.startInOwnLayer(b.t, key, metrics...)
		d.Name, d.Owner, d.Description = "The name of "+key, "Team 3", "Whether more people buy if the page tells them early what shipping costs."
		d.Slots, d.Treatments[1].Name, d.Treatments[1].Values = []experiment.SlotRange{{To: 5000}}, "The new one", map[string]experiment.Value{key: experiment.IntValue(1)}
		_, err = b.store.ReviseExperiment(ctx, d, 0)
		if testkit.NoError(b.t, err); i == 1 {
			_, err = b.store.MoveExperiment(ctx, key, experiment.StateStopped, 0)
			testkit.NoError(b.t, err)
		}
		_, err = b.api.Reports().Gist(ctx, key)
		testkit.NoError(b.t, err)
	}
	b.exec(fmt.Sprintf(`
CREATE TABLE copy AS
SELECT 1000 + i AS id, 'experiment_' || i AS key, e.id AS model, e.key AS was
FROM generate_series(2, %d) i JOIN experiment e ON e.key = 'experiment_' || (i %% 5 > 0)::integer;
INSERT INTO layer (id, key, unit_type, salt, created_at) OVERRIDING SYSTEM VALUE SELECT id, key, 'user', sha256(key::bytea), now() FROM copy;
INSERT INTO experiment (id, key, layer_id, state, version, created_at, updated_at) OVERRIDING SYSTEM VALUE
SELECT c.id, c.key, c.id, state, version, created_at, updated_at FROM copy c JOIN experiment e ON e.id = model;
INSERT INTO run (id, experiment_id, no, salt, started_at) OVERRIDING SYSTEM VALUE SELECT c.id, c.id, no, salt, started_at FROM copy c JOIN run ON experiment_id = model;
UPDATE experiment SET run_id = id WHERE id > 1000;
INSERT INTO experiment_version SELECT id, version, replace(definition::text, was, key)::jsonb, state, gen_random_uuid(), at FROM copy JOIN experiment_version ON experiment_id = model;
INSERT INTO treatment SELECT id, no, t.key, control FROM copy JOIN treatment t ON experiment_id = model;
INSERT INTO report_gist SELECT id, at, replace(gist::text, was, key)::jsonb FROM copy JOIN report_gist ON experiment_id = model;
SELECT bump_definitions()`, n-2))
	b.startInOwnLayer(b.t, "large", metrics...)
}

// loadUnits inserts units that were exposed in the last 50 days. Their keys are evenly distributed, like hashes. The keys are inserted
// in order only to make the load fast.
func (b bench) loadUnits(units int) {
	const crowd = `
WITH unit AS (
	SELECT (lpad(to_hex(i * (4294967295 / $1::bigint)), 8, '0') || repeat('0', 24))::uuid AS key, hashint8(i) & 2147483647 AS luck,
		date_trunc('day', now()) - i * 7919 % (50 * 86400) * interval '1 second' AS at, i
	FROM generate_series(1, $1::bigint) i
)`
	b.exec(crowd+`INSERT INTO assignment (unit_key, assigned_at, version, run_id, treatment)
SELECT unit.key, at, version, run_id, i % 2 FROM unit, experiment WHERE experiment.key = 'large'`, units)
	b.exec(`INSERT INTO exposure (unit_key, exposed_at, run_id) SELECT unit_key, assigned_at, run_id FROM assignment`)
	b.exec(crowd+`INSERT INTO event (id, unit_key, occurred_at, received_at, type, properties)
SELECT key, key, at, at, 'session', jsonb_build_object('device', 'd' || luck % 3, 'country', 'c' || luck / 3 % 30) FROM unit`, units)
	b.exec(crowd+`INSERT INTO event (id, unit_key, occurred_at, received_at, type, items_total, discounts, currency)
SELECT overlay(key::text PLACING '1' FROM 36)::uuid, key, at, at, 'purchase', 1000 + luck % 997, 0, 'EUR' FROM unit WHERE luck / 90 % 1000 < 100 + i % 2`, units)
	b.exec(`VACUUM ANALYZE`)
}
