package csvimport_test

import (
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/xpd-platform/xpd/api"
	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore"
)

// service is a client of an xpd test server that has its own database.
type service struct {
	*client.Client

	store *pgstore.Store
	pool  *pgxpool.Pool
	url   string
}

func serve(tb testing.TB, configure ...func(*api.Options)) service {
	tb.Helper()
	pool := apitest.NewDB(tb)
	server := apitest.Serve(tb, pool, configure...)
	c, err := client.New([]string{server.URL}, nil)
	if err != nil {
		tb.Fatal(err)
	}
	return service{c, server.Store, pool, server.URL}
}

// startExperiment creates and starts an experiment without traffic slots, so its units come only from imports.
func (s service) startExperiment(tb testing.TB, key string, metrics []experiment.Metric, treatments ...string) {
	tb.Helper()
	if _, err := s.store.CreateLayer(tb.Context(), experiment.Layer{Key: key, UnitType: "user"}); err != nil {
		tb.Fatal(err)
	}
	d := experiment.Definition{Key: key, Layer: key, Metrics: metrics}
	for i, t := range treatments {
		d.Treatments = append(d.Treatments, experiment.Treatment{Key: t, Control: i == 0, Weight: 1})
	}
	if _, err := s.store.CreateExperiment(tb.Context(), d); err != nil {
		tb.Fatal(err)
	}
	if _, err := s.store.MoveExperiment(tb.Context(), key, experiment.StateRunning, 0); err != nil {
		tb.Fatal(err)
	}
}

func (s service) count(tb testing.TB, sql string) int64 {
	tb.Helper()
	var n int64
	if err := s.pool.QueryRow(tb.Context(), sql).Scan(&n); err != nil {
		tb.Fatal(err)
	}
	return n
}
