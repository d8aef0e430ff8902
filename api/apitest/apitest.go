// Package apitest runs the real experiment side for this module's tests, on one PostgreSQL
// instead of a cluster. Shops use client/clienttest, which needs none.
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
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/pgtest"
)

// Server is one node, which runs until its test ends.
type Server struct {
	*api.Service

	Routes http.Handler
	URL    string // where Routes are served
}

// Serve starts a node on the database of pool, which several may share. It asks for no
// tokens unless change gives it another guard.
func Serve(tb testing.TB, pool *pgxpool.Pool, change ...func(*api.Options)) Server {
	tb.Helper()
	if err := pgstore.Migrate(tb.Context(), pool.Config().ConnConfig); err != nil {
		tb.Fatal(err)
	}
	logger := slog.New(slog.DiscardHandler)
	o := api.Options{
		DB: pgtest.DB{Pool: pool}, Now: time.Now, Logger: logger, Registry: prometheus.NewRegistry(),
		ListenConn: func(ctx context.Context) (*pgx.Conn, error) { return pgx.ConnectConfig(ctx, pool.Config().ConnConfig) },
		Guard:      access.New(access.Options{Logger: logger, Registry: prometheus.NewRegistry()}),
	}
	for _, f := range change {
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
