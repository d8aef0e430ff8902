package writerecovery_test

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/writerecovery"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/experiment/targeting"
	"github.com/xpd-platform/xpd/internal/lostwrites"
	"github.com/xpd-platform/xpd/internal/lostwrites/wire"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// site is a store on its own database.
type site struct {
	*pgstore.Store

	t    *testing.T
	pool *pgxpool.Pool
	stop func()
}

func startSite(t *testing.T, pool *pgxpool.Pool, rewindMark int64) site {
	t.Helper()
	store := testkit.Must(pgstore.New(pgstore.Options{
		DB: pgtest.DB{Pool: pool}, Now: time.Now, Logger: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry(),
		Compile: targeting.Rules(), RewindMark: func() int64 { return rewindMark },
		ListenConn: func(ctx context.Context) (*pgx.Conn, error) { return pgx.ConnectConfig(ctx, pool.Config().ConnConfig) },
	}))(t)
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { _ = store.Run(ctx) })
	stop := func() { cancel(); wg.Wait() }
	t.Cleanup(stop)
	return site{store, t, pool, stop}
}

func splitButton(green int) experiment.Definition {
	return experiment.Definition{
		Key: "button", Layer: "page", Slots: []experiment.SlotRange{{From: 0, To: 10000}}, KeepAttributes: []string{"country"},
		Treatments: []experiment.Treatment{{Key: "control", Control: true, Weight: 1}, {Key: "green", Weight: green}},
	}
}

// startExperiment returns a site with the running experiment button.
func startExperiment(t *testing.T) site {
	t.Helper()
	s := startSite(t, apitest.NewDB(t), 0)
	testkit.Must(s.CreateLayer(t.Context(), experiment.Layer{Key: "page", UnitType: "user"}))(t)
	testkit.Must(s.CreateExperiment(t.Context(), splitButton(1)))(t)
	testkit.Must(s.MoveExperiment(t.Context(), "button", experiment.StateRunning, 0))(t)
	return s
}

// fork copies the site's database. Both copies are on one server, so all later transactions have higher IDs than the shared rows.
func (s site) fork() (lost, current site, h lostwrites.History) {
	s.stop()
	s.pool.Reset()
	ctx, config, other := s.t.Context(), s.pool.Config(), pgtest.New(s.t)
	original := config.ConnConfig.Database
	config.ConnConfig.Database += "_lost"
	testkit.Must(other.Exec(ctx, "CREATE DATABASE "+config.ConnConfig.Database+" TEMPLATE "+original+" STRATEGY file_copy"))(s.t)
	h = lostwrites.History{ID: "n1-1-0_1", Fork: "1:0/1", Epoch: 2}
	testkit.NoError(s.t, other.QueryRow(ctx, "SELECT pg_current_xact_id()::text::int8").Scan(&h.FirstLost))
	pool := testkit.Must(pgxpool.NewWithConfig(ctx, config))(s.t)
	s.t.Cleanup(func() {
		pool.Close()
		testkit.Must(other.Exec(context.WithoutCancel(ctx), "DROP DATABASE "+config.ConnConfig.Database+" WITH (FORCE)"))(s.t)
	})
	return startSite(s.t, pool, 0), startSite(s.t, s.pool, 1), h
}

func (s site) query(sql string, args ...any) (text string) {
	s.t.Helper()
	testkit.NoError(s.t, s.pool.QueryRow(s.t.Context(), "SELECT coalesce(("+sql+")::text, '')", args...).Scan(&text))
	return text
}

func user(id string) experiment.Unit { return experiment.Unit{Type: "user", ID: id} }

func (s site) assign(id string) string {
	s.t.Helper()
	q := experiment.Question{Unit: user(id), Experiments: []string{"button"}, Attributes: map[string]any{"country": "DE"}}
	return testkit.Must(s.Decide(s.t.Context(), q))(s.t).Decisions[0].Treatment
}

func (s site) save(h lostwrites.History) *writerecovery.Spool {
	spool := writerecovery.NewSpool(s.t.TempDir(), "n1", slog.New(slog.DiscardHandler))
	testkit.NoError(s.t, s.pool.AcquireFunc(s.t.Context(), func(c *pgxpool.Conn) error { return spool.Save(s.t.Context(), c.Conn(), h) }))
	return spool
}

var errCrash = errors.New("crash")

// crashingDB fails some writes, before or after their commit.
type crashingDB struct {
	pgtest.DB

	random *rand.Rand
}

func (d crashingDB) Do(ctx context.Context, fn func(context.Context, *pgx.Conn) error) error {
	switch d.random.IntN(8) {
	case 0:
		return errCrash
	case 1:
		if err := d.DB.Do(ctx, fn); err != nil {
			return err
		}
		return errCrash
	}
	return d.DB.Do(ctx, fn)
}

// recoverFrom stores the rows of a spool, and restarts after each of many crashes.
func (s site) recoverFrom(spool *writerecovery.Spool, random *rand.Rand) wire.Recovery {
	s.t.Helper()
	db := crashingDB{pgtest.DB{Pool: s.pool}, random}
	for isDone := false; !isDone; {
		var err error
		if isDone, err = spool.UploadPending(s.t.Context(), db, 0); err == nil {
			err = writerecovery.NewTask(db, pgstore.NewLateWriter(s.Store), slog.New(slog.DiscardHandler)).Step(s.t.Context())
		}
		if !errors.Is(err, errCrash) {
			testkit.NoError(s.t, err)
		}
	}
	all := testkit.Must(lostwrites.ListRecoveries(s.t.Context(), db))(s.t)
	r, sum := all[len(all)-1], int64(0)
	for _, c := range r.Counts {
		sum += c.Rows
	}
	if sum != r.Rows || r.FinishedAt.IsZero() {
		s.t.Errorf("the counts of the recovery add up to %d: %+v", sum, r)
	}
	return r
}
