// Package apitest runs the real A/B testing service for this module's tests, on a single PostgreSQL server instead of a
// cluster. Applications should use client/clienttest, which needs no database.
package apitest

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/api"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/migrations"
)

// Server is one node, which runs until its test ends.
type Server struct {
	*api.Service

	Routes http.Handler // serves the node's HTTP API
	URL    string       // the base URL of Routes
}

// NewDB returns a new database with xpd's schema. Serve also accepts an empty database, but starts
// faster on this one.
func NewDB(tb testing.TB) *pgxpool.Pool {
	tb.Helper()
	return pgtest.NewMigrated(tb, migrations.Apply)
}

// Serve starts a node on the database of pool, which several nodes may share. Each function in configure may modify the
// node's options. The node requires no tokens unless such a function replaces Options.Guard.
func Serve(tb testing.TB, pool *pgxpool.Pool, configure ...func(*api.Options)) Server {
	tb.Helper()
	if err := pgtest.UseCurrentSchema(tb.Context(), pool.Config().ConnConfig, migrations.Apply); err != nil {
		tb.Fatal(err)
	}
	logger := slog.New(slog.DiscardHandler)
	o := api.Options{
		DB: pgtest.DB{Pool: pool}, Now: time.Now, Logger: logger, Registry: prometheus.NewRegistry(),
		ListenConn: func(ctx context.Context) (*pgx.Conn, error) { return pgx.ConnectConfig(ctx, pool.Config().ConnConfig) },
		Guard:      access.New(access.Options{Logger: logger, Registry: prometheus.NewRegistry()}),
	}
	for _, f := range configure {
		f(&o)
	}
	s, err := api.New(o)
	if err != nil {
		tb.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.WithoutCancel(tb.Context()))
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx) }()
	routes := s.Handler(api.Node{Ready: s.Store.Ready, Metrics: http.NotFoundHandler()})
	server := httptest.NewServer(routes)
	tb.Cleanup(func() {
		server.Close()
		stop()
		if err := <-ended; err != nil {
			tb.Errorf("Run() = %v, want nil", err)
		}
	})
	return Server{Service: s, Routes: routes, URL: server.URL}
}
