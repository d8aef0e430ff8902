package apitest

import (
	"context"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/xpd-platform/xpd/api"
	"github.com/xpd-platform/xpd/report/reporttest"
)

// WithEngine returns an option for Serve that computes every report in the report engine.
func WithEngine(tb testing.TB) func(*api.Options) {
	tb.Helper()
	return func(o *api.Options) { o.ReportEngine = reporttest.Engine(tb) }
}

// StoreResults is an option for Serve that stores the results of small runs too.
func StoreResults(o *api.Options) { o.StoreReportsAbove = 1 }

// BlockReports keeps PostgreSQL from computing reports until release is called, by locking a table that they read.
func BlockReports(tb testing.TB, pool *pgxpool.Pool) (release func()) {
	tb.Helper()
	ctx := context.WithoutCancel(tb.Context())
	tx, err := pool.Begin(ctx)
	if err != nil {
		tb.Fatal(err)
	}
	release = sync.OnceFunc(func() {
		if err := tx.Rollback(ctx); err != nil {
			tb.Error(err)
		}
	})
	tb.Cleanup(release)
	if _, err := tx.Exec(ctx, `LOCK TABLE alias`); err != nil {
		tb.Fatal(err)
	}
	return release
}
