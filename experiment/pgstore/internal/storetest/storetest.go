// Package storetest starts stores on temporary databases, for the tests of pgstore and its packages.
package storetest

import (
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/migrations"
)

// NewDB returns a migrated database.
func NewDB(tb testing.TB) *pgxpool.Pool {
	tb.Helper()
	return pgtest.NewMigrated(tb, migrations.Apply)
}

// Options returns the options of a store that uses pool.
func Options(pool *pgxpool.Pool) pgstore.Options {
	return pgstore.Options{
		DB: pgtest.DB{Pool: pool},
		ListenConn: func(ctx context.Context) (*pgx.Conn, error) {
			return pgx.ConnectConfig(ctx, pool.Config().ConnConfig)
		},
		Now:      time.Now,
		Logger:   slog.New(slog.DiscardHandler),
		Registry: prometheus.NewRegistry(),
	}
}

// Start runs a store until the test ends.
func Start(tb testing.TB, o pgstore.Options) *pgstore.Store {
	tb.Helper()
	s, err := pgstore.New(o)
	if err != nil {
		tb.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(tb.Context()))
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	tb.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			tb.Errorf("Run() = %v, want nil", err)
		}
	})
	return s
}

// EvenSplit returns a definition with two treatments of equal weight. from and to give its range of traffic slots.
func EvenSplit(key, layer string, from, to int) experiment.Definition {
	return experiment.Definition{
		Key: key, Layer: layer, Slots: []experiment.SlotRange{{From: from, To: to}},
		Treatments: []experiment.Treatment{
			{Key: "control", Control: true, Weight: 1, Values: map[string]experiment.Value{"button": experiment.StringValue("blue")}},
			{Key: "green", Weight: 1, Values: map[string]experiment.Value{
				"button": experiment.StringValue("green"), "columns": experiment.IntValue(4), "ratio": experiment.FloatValue(1),
			}},
		},
	}
}

// MustLayer creates a layer of users.
func MustLayer(tb testing.TB, s *pgstore.Store, key string) experiment.Layer {
	tb.Helper()
	l, err := s.CreateLayer(tb.Context(), experiment.Layer{Key: key, UnitType: "user"})
	if err != nil {
		tb.Fatal(err)
	}
	return l
}

// MustRun creates an experiment and starts it.
func MustRun(tb testing.TB, s *pgstore.Store, d experiment.Definition) experiment.Experiment {
	tb.Helper()
	if _, err := s.CreateExperiment(tb.Context(), d); err != nil {
		tb.Fatal(err)
	}
	return MustMove(tb, s, d.Key, experiment.StateRunning)
}

// MustMove changes the state of an experiment.
func MustMove(tb testing.TB, s *pgstore.Store, key string, to experiment.State) experiment.Experiment {
	tb.Helper()
	e, err := s.MoveExperiment(tb.Context(), key, to, 0)
	if err != nil {
		tb.Fatal(err)
	}
	return e
}

// User returns the user with the number i.
func User(i int) experiment.Unit { return experiment.Unit{Type: "user", ID: fmt.Sprintf("u%d", i)} }

// MustDecide requests the treatment of u in the experiment with the given key, and returns the single decision.
func MustDecide(tb testing.TB, s *pgstore.Store, u experiment.Unit, key string) experiment.Decision {
	tb.Helper()
	d, err := s.Treatments(tb.Context(), u, []string{key})
	if err != nil {
		tb.Fatal(err)
	}
	if len(d) != 1 || d[0].Experiment != key {
		tb.Fatalf("Treatments(%s) = %+v, want one decision", key, d)
	}
	return d[0]
}

// Count returns the number that a query selects.
func Count(tb testing.TB, pool *pgxpool.Pool, sql string, args ...any) int {
	tb.Helper()
	var n int
	if err := pool.QueryRow(tb.Context(), sql, args...).Scan(&n); err != nil {
		tb.Fatal(err)
	}
	return n
}

// Noon is a fixed time.
var Noon = time.Date(2026, 11, 21, 12, 0, 0, 0, time.UTC) //nolint:gochecknoglobals // a time cannot be a constant

// PageView returns event number i, a page view of u.
func PageView(i int, u experiment.Unit) experiment.Event {
	e := experiment.Event{Unit: u, Type: "page_view", Sender: experiment.SenderServer, OccurredAt: Noon.Add(time.Duration(i) * time.Second)}
	binary.BigEndian.PutUint64(e.ID[8:], uint64(i+1)) //nolint:gosec // i is not negative
	return e
}

// Properties returns one property of each type.
func Properties() map[string]experiment.Value {
	return map[string]experiment.Value{
		"device": experiment.StringValue(`"5" <äöü>`), "items": experiment.IntValue(1<<62 + 1), "rate": experiment.FloatValue(3), "gift": experiment.BoolValue(true),
	}
}

// WithoutTraffic defines an experiment without traffic slots, so that it gets units only from imports.
func WithoutTraffic(key string) experiment.Definition {
	d := EvenSplit(key, "checkout", 0, 1)
	d.Slots = nil
	return d
}

// Imported returns an import row for User(i).
func Imported(i int, treatment string) experiment.ImportedAssignment {
	return experiment.ImportedAssignment{Unit: User(i), Treatment: treatment}
}
