package pgfacts_test

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/migrations"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/tuning/checks"
)

// xpd's own schema and queries produce no findings at scale. The test runs a small workload and multiplies the
// statistics by 1,000.
func TestChecks_ownSchema(t *testing.T) {
	t.Parallel()
	one := pgtest.New(t).Config()
	one.MaxConns = 1                                       // One flush then publishes all statistics.
	one.ConnConfig.RuntimeParams["enable_seqscan"] = "off" // The planner behaves as if the tables were large.
	pool, err := pgxpool.NewWithConfig(t.Context(), one)
	if err != nil {
		t.Fatal(err)
	}
	defer pool.Close()
	conf := one.ConnConfig
	generateTraffic(t, conf, pgtest.DB{Pool: pool})
	if _, err := pool.Exec(t.Context(), "ANALYZE; SELECT pg_stat_force_next_flush()"); err != nil {
		t.Fatal(err)
	}
	f, err := newReader(conf).Read(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	f.Server.At = f.Server.At.Add(30 * 24 * time.Hour)
	for i := range f.Databases {
		scaleDatabase(&f.Databases[i], 1000)
	}
	for _, finding := range (checks.Cluster{Nodes: []checks.Facts{f}}).Judge(checks.All()).Findings {
		if finding.Database == conf.Database {
			t.Errorf("%s: %s: %s %q", finding.Code, finding.Problem, finding.Do, finding.SQL)
		}
	}
}

// scaleDatabase multiplies the sizes and the activity counters of a database.
func scaleDatabase(d *checks.Database, times int64) {
	for i := range d.Tables {
		t := &d.Tables[i]
		if t.Name == "public.goose_db_version" { // This table grows with releases, not with traffic.
			continue
		}
		t.Rows *= float64(times)
		for _, n := range []*int64{&t.Size, &t.Scans, &t.Lookups, &t.Updates, &t.HotUpdates, &t.Live} {
			*n *= times
		}
		t.ScanRows *= times * times // Both the number of scans and the rows per scan grow.
	}
	for i := range d.Indexes {
		d.Indexes[i].Size *= times
		d.Indexes[i].Rows *= float64(times)
	}
	for i := range d.Keys {
		d.Keys[i].Size *= times
	}
}

// generateTraffic runs an experiment with 200 users and reads its report.
func generateTraffic(t *testing.T, conf *pgx.ConnConfig, db pgtest.DB) {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(pgtest.UseCurrentSchema(ctx, conf.Copy(), migrations.Apply))
	store, err := pgstore.New(pgstore.Options{
		DB: db, Now: time.Now, Logger: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry(),
		ListenConn: func(ctx context.Context) (*pgx.Conn, error) { return pgx.ConnectConfig(ctx, conf.Copy()) },
	})
	must(err)
	ended := make(chan error, 1)
	go func() { ended <- store.Run(ctx) }()
	defer func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}()
	reporter, err := report.New(report.Options{DB: db, Experiments: store, Now: time.Now})
	must(err)
	_, err = store.CreateLayer(ctx, experiment.Layer{Key: "shop", UnitType: "user"})
	must(err)
	_, err = store.CreateExperiment(ctx, experiment.Definition{
		Key: "button", Layer: "shop", Slots: []experiment.SlotRange{{From: 0, To: 10_000}},
		Treatments: []experiment.Treatment{{Key: "blue", Control: true, Weight: 1}, {Key: "green", Weight: 1}},
	})
	must(err)
	_, err = store.MoveExperiment(ctx, "button", experiment.StateRunning, 0)
	must(err)
	for i := range 200 {
		u := experiment.Unit{Type: "user", ID: fmt.Sprint("u", i)}
		_, err := store.Treatments(ctx, u, []string{"button"})
		must(err)
		_, err = store.Expose(ctx, u, []experiment.ExposureRequest{{Experiment: "button"}})
		must(err)
		_, err = store.Record(ctx, []experiment.Event{{ID: experiment.EventID(uuid.New()), Unit: u, Type: "purchase", ItemsTotal: new(int64(100)), Currency: "EUR"}})
		must(err)
		if i%100 == 0 {
			_, err = store.UnitHistory(ctx, u)
			must(err)
			_, err = reporter.Report(ctx, "button")
			must(err)
		}
	}
}
