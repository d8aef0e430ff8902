package pgstore_test

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/storetest"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
)

func startPartition(t *testing.T, pool *pgxpool.Pool, no int) {
	t.Helper()
	for {
		_, err := pool.Exec(t.Context(), `SELECT start_event_partition($1)`, fmt.Sprint("event_", no))
		if err == nil {
			return
		}
		if !tables.HasCode(err, pgerrcode.LockNotAvailable) {
			t.Fatal(err)
		}
	}
}

// Three nodes and an import send the same IDs with different times, while partitions start.
func TestEvents_areUniqueAcrossPartitions(t *testing.T) {
	t.Parallel()
	pool := storetest.NewDB(t)
	var next, stored atomic.Int64
	var isOver atomic.Bool
	var writers sync.WaitGroup
	defer writers.Wait()
	defer isOver.Store(true)
	progress := make(chan struct{})
	for writer := range 4 {
		s := storetest.Start(t, storetest.Options(pool))
		writers.Go(func() {
			for !isOver.Load() {
				e := storetest.PageView(int(next.Add(1)/4), storetest.User(writer))
				e.OccurredAt = storetest.Noon.AddDate(0, -writer, 0)
				var err error
				if writer == 0 {
					var result experiment.ImportResult
					result, err = s.ImportEvents(t.Context(), []experiment.Event{e})
					stored.Add(int64(result.Inserted))
				} else {
					var results []experiment.EventResult
					if results, err = s.Record(t.Context(), []experiment.Event{e}); err == nil && results[0].Outcome == experiment.EventAccepted {
						stored.Add(1)
					}
				}
				if err != nil {
					t.Error(err)
				}
				select {
				case progress <- struct{}{}:
				default:
				}
			}
		})
	}
	for no := range 20 {
		for range 8 {
			<-progress
		}
		startPartition(t, pool, no)
	}
	isOver.Store(true)
	writers.Wait()
	rows, ids := storetest.Count(t, pool, `SELECT count(*) FROM event`), storetest.Count(t, pool, `SELECT count(DISTINCT id) FROM event`)
	if sent := storetest.Count(t, pool, `SELECT count(DISTINCT n / 4) FROM generate_series(1, $1::int) n`, next.Load()); rows != sent || ids != sent || int(stored.Load()) != sent {
		t.Errorf("%d IDs were sent and %d acknowledged as new, but the table has %d rows with %d IDs", sent, stored.Load(), rows, ids)
	}
	if n := storetest.Count(t, pool, `SELECT count(DISTINCT tableoid) FROM event`); n < 10 {
		t.Errorf("only %d partitions have events", n)
	}
}

// A writer that waits for the start of a partition must see what was committed in the previous partition during its wait.
func TestRecord_seesCommitsBeforeANewPartition(t *testing.T) {
	t.Parallel()
	pool, ctx := storetest.NewDB(t), t.Context()
	s, e := storetest.Start(t, storetest.Options(pool)), storetest.PageView(1, storetest.User(1))
	if _, err := s.Record(ctx, []experiment.Event{storetest.PageView(0, e.Unit)}); err != nil { // This prepares the statement.
		t.Fatal(err)
	}
	tx, err := pool.Begin(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = tx.Rollback(ctx) }()
	if _, err := tx.Exec(ctx, `INSERT INTO event_intake (id, unit_key, type, occurred_at, received_at) VALUES ($1, $1, 'view', now(), now())`, [16]byte(e.ID)); err != nil {
		t.Fatal(err)
	}
	if _, err := tx.Exec(ctx, `SELECT start_event_partition('event_next')`); err != nil {
		t.Fatal(err)
	}
	done := make(chan []experiment.EventResult)
	go func() {
		results, err := s.Record(ctx, []experiment.Event{e})
		if err != nil {
			t.Error(err)
		}
		done <- results
	}()
	for storetest.Count(t, pool, `SELECT count(*) FROM pg_stat_activity, pg_sleep(0.01) WHERE datname = current_database() AND wait_event = 'relation'`) == 0 {
		t.Log("the writer is not waiting yet")
	}
	if err := tx.Commit(ctx); err != nil {
		t.Fatal(err)
	}
	if results := <-done; len(results) != 1 || results[0].Outcome != experiment.EventDuplicate {
		t.Errorf("Record() = %v, want a duplicate", results)
	}
}

func TestEvents_canChangeInEarlierPartitions(t *testing.T) {
	t.Parallel()
	pool, ctx := storetest.NewDB(t), t.Context()
	s := storetest.Start(t, storetest.Options(pool))
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	expect := func(want int, condition string, args ...any) {
		t.Helper()
		if got := storetest.Count(t, pool, `SELECT count(*) FROM event WHERE `+condition, args...); got != want {
			t.Errorf("%d events have %s, want %d", got, condition, want)
		}
	}
	u := storetest.User(1)
	var events []experiment.Event
	for no := range 3 {
		e := storetest.PageView(no, u)
		events = append(events, e)
		e.Sender++ // a browser
		must(s.Record(ctx, []experiment.Event{e}))
		startPartition(t, pool, no)
	}
	// An import whose first part has only new events must still find the stored events in its second part.
	part := experiment.ImportPart{Import: [16]byte{1}, No: 1}
	must(s.LoadEvents(ctx, part, []experiment.Event{storetest.PageView(3, u)}))
	part.No++
	must(s.LoadEvents(ctx, part, events))
	must(s.Record(ctx, events))
	expect(4, `sender = $1`, int16(experiment.SenderServer))

	// Scripts and earlier releases insert into the table event.
	must(pool.Exec(ctx, `
INSERT INTO event (id, unit_key, type, occurred_at, received_at)
SELECT id, unit_key, 'script', now(), now() FROM (SELECT id, unit_key FROM event UNION ALL SELECT gen_random_uuid(), $1) e`, [16]byte(u.Key())))
	expect(1, `type = 'script' AND tableoid = 'event_2'::regclass`)
	expect(5, `true`)

	must(nil, s.VoidEvent(ctx, events[1].ID))
	expect(1, `type = '(page_view)'`)
	must(s.ForgetUnit(ctx, u))
	expect(0, `unit_key = $1`, [16]byte(u.Key()))
}

// Requests read no assignment of an archived experiment. A late exposure still finds one, also under a merged ID.
func TestTreatments_skipArchivedAssignments(t *testing.T) {
	t.Parallel()
	pool, ctx := storetest.NewDB(t), t.Context()
	s := storetest.Start(t, storetest.Options(pool))
	storetest.MustLayer(t, s, "checkout")
	storetest.MustRun(t, s, storetest.EvenSplit("old", "checkout", 0, 10000))
	visitor, user := storetest.User(1), storetest.User(2)
	storetest.MustDecide(t, s, visitor, "old")
	if err := s.Alias(ctx, visitor, user); err != nil {
		t.Fatal(err)
	}
	storetest.MustDecide(t, s, storetest.User(3), "old")
	storetest.MustMove(t, s, "old", experiment.StateStopped)
	storetest.MustMove(t, s, "old", experiment.StateArchived)

	// The driver cannot read this time, so a request that reads the row fails.
	if _, err := pool.Exec(ctx, `UPDATE assignment SET assigned_at = 'infinity' WHERE unit_key = $1`, [16]byte(storetest.User(3).Key())); err != nil {
		t.Fatal(err)
	}
	storetest.MustRun(t, s, storetest.EvenSplit("new", "checkout", 0, 10000))
	if d := storetest.MustDecide(t, s, storetest.User(3), "new"); d.Reason != experiment.ReasonAssigned {
		t.Errorf("the decision is %+v", d)
	}
	results, err := s.Expose(ctx, user, []experiment.ExposureRequest{{Experiment: "old", At: time.Now()}})
	if err != nil || results[0].Outcome != experiment.ExposureConfirmed {
		t.Errorf("Expose() = %+v, %v, want a confirmation", results, err)
	}
}
