package outbox

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pipeline"
)

// simulateTraffic makes random changes of every kind until ctx ends.
func (b *fixture) simulateTraffic(ctx context.Context, seed uint64) error {
	rng, work := rand.New(rand.NewPCG(seed, 0)), context.WithoutCancel(ctx)
	for ctx.Err() == nil {
		n := rng.IntN(60)
		id, err := b.simulateVisit(work, n)
		if err != nil && !errors.Is(err, experiment.ErrNotFound) {
			return err
		}
		switch rng.IntN(8) { // The store rejects some of these calls, which then change nothing.
		case 0:
			_ = b.shop.VoidEvent(work, id)
		case 1:
			_ = b.shop.ExcludeUnit(work, unit(n), "staff")
		case 2:
			_ = b.shop.IncludeUnit(work, unit(n))
		case 3:
			_ = b.shop.Alias(work, unit(n), unit(rng.IntN(60)))
		case 4:
			_, _ = b.shop.ForgetUnit(work, unit(n))
		}
	}
	return nil
}

// A sink that is added under load, and that loses acknowledgments, must match the tables at every offset.
func TestRunner_consistentAtEveryOffset(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.insertEvents(300)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var shoppers errgroup.Group
	for seed := range uint64(4) {
		shoppers.Go(func() error { return b.simulateTraffic(ctx, seed) })
	}
	_, err := b.simulateVisit(t.Context(), 100)
	testkit.NoError(b.t, err)
	m := b.addSink("lake")
	m.acksToLose.Store(3)
	b.awaitStatus("lake", func(s pipeline.Status) bool { return s.Whole })
	var moments []tableSnapshot
	for seen := map[string]bool{}; len(moments) < 20 || !seen["sign_ins"] || !seen["exclusions"] || !seen["deleted units"] || !seen["deleted assignments"]; {
		if now, ok := b.readTables(); ok && (len(moments) == 0 || now.place != moments[len(moments)-1].place) {
			moments = append(moments, now)
		}
		if all, _ := b.List(t.Context()); all.Sinks[0].Whole { // A replay must not change the rows at earlier offsets.
			testkit.NoError(b.t, b.Replay(t.Context(), "lake", nil))
		}
		_, got := m.copyContents()
		for _, r := range got {
			if seen[r.Table.Name] = true; r.Deleted() {
				seen["deleted "+r.Table.Name] = true
			}
		}
		if len(moments) > 300 {
			t.Fatalf("only %v were seen", seen)
		}
	}
	stop()
	testkit.NoError(b.t, shoppers.Wait())
	b.expectSinkMatches("lake", moments...)

	batches, _ := m.copyContents()
	last := int64(0)
	for i, batch := range batches {
		if i > 0 && batch.ID == batches[i-1].ID {
			continue
		}
		for _, r := range batch.Records {
			if r.Position() < last || i > 0 && batch.ID < batches[i-1].ID {
				t.Fatalf("position %d of %s comes after %d", r.Position(), batch.ID, last)
			}
			last = r.Position()
		}
	}
}

// An assignment and an exposure that arrive late move the stored times, and the sink receives new versions of both rows.
func TestRunner_sendsEarlierTimes(t *testing.T) {
	t.Parallel()
	b, ctx := newFixture(t), t.Context()
	m := b.addSink("lake")
	_, err := b.simulateVisit(ctx, 1)
	testkit.NoError(b.t, err)
	b.expectSinkMatches("lake")
	decisions, err := b.shop.Treatments(ctx, unit(1), []string{"button"})
	testkit.NoError(b.t, err)
	d, earlier := decisions[0], time.Now().Add(-time.Hour).Truncate(time.Second)
	given := []experiment.Given{{Experiment: d.Experiment, Run: d.Run, Treatment: d.Treatment, Version: d.Version}}
	_, assignErr := b.shop.Leases().Write(ctx, []experiment.Decided{{Unit: unit(1), At: earlier, Treatments: given}})
	_, exposeErr := b.shop.Expose(ctx, unit(1), []experiment.ExposureRequest{{Experiment: "button", At: earlier}})
	testkit.NoError(b.t, errors.Join(assignErr, exposeErr))
	b.expectSinkMatches("lake")
	_, got := m.copyContents()
	for _, column := range []string{"assigned_at", "exposed_at"} {
		if !slices.ContainsFunc(got, func(r pipeline.Record) bool { at, _ := r.Value(column).(time.Time); return at.Equal(earlier) }) {
			t.Errorf("the sink has no row with %s = %s", column, earlier)
		}
	}
}

func TestRunner_orderOfCommits(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	const insert = `INSERT INTO unit (key, type, id) VALUES (gen_random_uuid(), 'user', $1)`
	before, err := b.pool.Begin(t.Context())
	testkit.NoError(b.t, err)
	_, err = before.Exec(t.Context(), insert, "before the sink")
	testkit.NoError(b.t, err)
	m := b.addSink("lake", func(s *pipeline.Sink) { s.Tables = []string{"units"} })
	slow, err := b.pool.Begin(t.Context())
	testkit.NoError(b.t, err)
	for range 5 { // Give the Runner several chances to start the backfill too early.
		b.exec(insert, "tick")
		b.awaitStatus("lake", func(pipeline.Status) bool { s, _ := b.readSnapshot(t.Context()); return !s.hasUnnumbered })
	}
	testkit.NoError(b.t, before.Commit(t.Context()))
	b.awaitStatus("lake", isCaughtUp)
	_, err = slow.Exec(t.Context(), insert, "slow")
	testkit.NoError(b.t, err)
	b.exec(insert, "quick")
	b.awaitStatus("lake", isCaughtUp)
	testkit.NoError(b.t, slow.Commit(t.Context()))
	b.awaitStatus("lake", isCaughtUp)
	var ids []any
	_, got := m.copyContents()
	for _, r := range got {
		if id := r.Value("unit_id"); id != "tick" {
			ids = append(ids, id)
		}
	}
	if !slices.Equal(ids, []any{"before the sink", "quick", "slow"}) {
		t.Errorf("the sink got %v", ids)
	}
}

func TestRunner_aSinkThatIsDown(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	_, err := b.simulateVisit(t.Context(), 1)
	testkit.NoError(b.t, err)
	b.addSink("well")
	m := b.addSink("down", func(s *pipeline.Sink) { s.MaxBacklog = 1 << 20 })
	b.expectSinkMatches("down")

	m.down.Store(true)
	_, err = b.shop.ForgetUnit(t.Context(), unit(1))
	testkit.NoError(b.t, err)
	s := b.awaitStatus("down", func(s pipeline.Status) bool { return s.Error != "" })
	if s.LagRows == 0 || s.LagSeconds <= 0 || s.Backlog == 0 || s.Trouble(time.Now()) != "" || s.Trouble(time.Now().Add(time.Hour)) != "it is down" {
		t.Errorf("status: %+v", s)
	}
	b.insertEvents(6000)
	b.awaitStatus("down", func(s pipeline.Status) bool {
		return s.OverflowedAt != nil && s.Backlog == 0 && !s.Whole && s.LagRows > 6000
	})
	b.expectSinkMatches("well")
	b.awaitStatus("down", func(pipeline.Status) bool {
		var kept int
		testkit.NoError(b.t, b.pool.QueryRow(t.Context(), `SELECT count(*) FROM outbox WHERE NOT deleted`).Scan(&kept))
		return kept == 0 && strings.Contains(strings.Join(b.runner.Troubles(), ""), "the backlog was dropped")
	})

	m.down.Store(false)
	b.expectSinkMatches("down") // The sink must not keep the unit that was erased during the outage.
	testkit.NoError(b.t, errors.Join(b.Remove(t.Context(), "well"), b.Remove(t.Context(), "down")))
	b.insertEvents(1)
	var left int
	if testkit.NoError(b.t, b.pool.QueryRow(t.Context(), `SELECT count(*) FROM outbox`).Scan(&left)); left > 0 {
		t.Errorf("the outbox has %d rows after all sinks were removed", left)
	}
}

// During a long transaction, such as that of pg_dump, the work of a round must not grow with the number of changes since the transaction began.
func TestRunner_duringALongTransaction(t *testing.T) {
	t.Parallel()
	b, ctx := newFixture(t), t.Context()
	b.addSink("lake")
	dump, err := b.pool.BeginTx(ctx, pgx.TxOptions{IsoLevel: pgx.RepeatableRead})
	testkit.NoError(b.t, err)
	defer func() { testkit.NoError(b.t, dump.Rollback(ctx)) }()
	_, err = dump.Exec(ctx, `SELECT`)
	testkit.NoError(b.t, err)
	b.exec(`DO $$ BEGIN FOR i IN 1..500 LOOP INSERT INTO unit (key, type, id) VALUES (gen_random_uuid(), 'user', i); END LOOP; END $$`)
	b.awaitStatus("lake", func(s pipeline.Status) (few bool) {
		_, err := b.pool.Exec(ctx, `INSERT INTO unit (key, type, id) VALUES (gen_random_uuid(), 'user', 0)`) // Transactions of other tests can hold back stream.open_xid for a while.
		testkit.NoError(b.t, err)
		testkit.NoError(b.t, pgx.BeginFunc(ctx, b.pool, func(tx pgx.Tx) error {
			const readSQL = `SELECT pg_stat_get_xact_tuples_returned('outbox_position'::regclass) + pg_stat_get_xact_tuples_returned('outbox'::regclass)`
			var before, after int
			err := errors.Join(tx.QueryRow(ctx, readSQL).Scan(&before), new(snapshot).read(ctx, tx), tx.QueryRow(ctx, readSQL).Scan(&after))
			few = after-before < 250
			return err
		}))
		return few && s.Whole && s.Place.Position > 500
	})
}

func TestRunner_largeCopy(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.exec(`ALTER TABLE event SET (fillfactor = 10)`) // The table gets many blocks with few rows each.
	b.insertEvents(12_000)
	m := b.sink("lake")
	m.acksToLose.Store(1 << 30)
	b.addSink("lake", func(s *pipeline.Sink) { s.Tables = []string{"events"} })
	b.awaitStatus("lake", func(s pipeline.Status) bool { return s.Error != "" })
	b.epoch.Store(0)
	b.awaitStatus("lake", func(pipeline.Status) bool { return len(b.runner.statuses()) == 0 })
	b.exec(`UPDATE sink SET state = jsonb_set(state, '{copy}', state -> 'copy' || jsonb_build_object('block', 512, 'blocks', 9999, 'file', pg_relation_filenode('event')::int8))`) // Simulate that the first chunk was acknowledged.
	b.exec(`ALTER TABLE event RESET (fillfactor); CLUSTER event USING event_pkey`)
	m.acksToLose.Store(0)
	b.epoch.Store(1)
	s := b.awaitStatus("lake", isCaughtUp)
	if _, got := m.copyContents(); len(pipeline.Current(got, s.Place)["events"]) != 12_000 {
		t.Errorf("the sink has %d events after the table was rewritten during the backfill, want 12,000", len(pipeline.Current(got, s.Place)["events"]))
	}
}

func TestStore_pauseAndReplay(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.insertEvents(10)
	b.exec(`UPDATE event SET occurred_at = '2020-01-01', received_at = '2020-01-01'`)
	m := b.addSink("lake")
	b.expectSinkMatches("lake")
	testkit.NoError(b.t, b.Pause(t.Context(), "lake", true))
	b.insertEvents(3)
	b.exec(`BEGIN; SET LOCAL xpd.moves_out = on; DELETE FROM event WHERE id = (SELECT id FROM event WHERE occurred_at < '2021-01-01' LIMIT 1); COMMIT`)
	b.addSink("other")
	b.awaitStatus("other", isCaughtUp)
	if s := b.awaitStatus("lake", func(pipeline.Status) bool { return true }); s.LagRows != 3 || s.State() != "paused" {
		t.Errorf("status of a paused sink after three events were inserted and one was archived: %+v", s)
	}
	testkit.NoError(b.t, b.Pause(t.Context(), "lake", false))
	b.awaitStatus("lake", isCaughtUp)

	_, before := m.copyContents()
	testkit.NoError(b.t, b.Replay(t.Context(), "lake", new(time.Date(2021, 1, 1, 0, 0, 0, 0, time.UTC))))
	b.awaitStatus("lake", isCaughtUp)
	_, got := m.copyContents()
	if again := slices.DeleteFunc(got[len(before):], func(r pipeline.Record) bool { return r.Table.Name != "events" }); len(again) != 3 {
		t.Errorf("the replay sent %d events, want the 3 events after its start time", len(again))
	}
	def := b.awaitStatus("lake", isCaughtUp).Sink
	other := def
	other.Every = 5
	twin := def
	twin.Name = "twin"
	if errs := []error{b.Add(t.Context(), def, nil, false), b.Add(t.Context(), other, nil, false), b.Add(t.Context(), twin, nil, false), b.Pause(t.Context(), "none", true)}; !slices.Equal(errs, []error{nil, pipeline.ErrExists, pipeline.ErrSameAsTo, pipeline.ErrNoSink}) {
		t.Errorf("errors: %v", errs)
	}
	def.To += "/elsewhere"
	testkit.NoError(b.t, errors.Join(b.Pause(t.Context(), "lake", true), b.Add(t.Context(), def, nil, true)))
	if s := b.awaitStatus("lake", func(pipeline.Status) bool { return true }); s.Whole {
		t.Error("the backfill is complete at a new address that has received nothing")
	}
}

func TestRunner_aSinkThatWasEmptied(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.insertEvents(5)
	m := b.addSink("lake")
	for _, notice := range []func(){func() { b.insertEvents(1) }, func() { testkit.NoError(b.t, b.Pause(t.Context(), "lake", false)) }} {
		b.expectSinkMatches("lake")
		m.deleteContents()
		notice()
	}
	b.expectSinkMatches("lake")
	b.addSink("lake", func(s *pipeline.Sink) { s.Tables = []string{"events"} })
	if err := b.Add(t.Context(), pipeline.Sink{Name: "lake", To: "https://sink.example/lake"}, nil, true); !errors.Is(err, pipeline.ErrStale) {
		t.Errorf("adding back tables whose deletions the sink has missed = %v, want ErrStale", err)
	}
}

// A resume makes xpd check the destination. A batch that was in flight during the resume must not count as that check.
func TestSender_resumeDuringABatch(t *testing.T) {
	t.Parallel()
	b, ctx := newFixture(t), t.Context()
	b.addSink("lake")
	def := b.awaitStatus("lake", isCaughtUp).Sink
	b.stopRunner()
	f := &sender{r: b.runner, def: def}
	b.sink("lake").beforeAck.Store(new(func() { testkit.NoError(b.t, b.Pause(ctx, "lake", false)) }))
	for _, want := range []bool{false, true} {
		_, err := f.step(ctx)
		testkit.NoError(b.t, err)
		if s := b.awaitStatus("lake", func(pipeline.Status) bool { return true }); s.Whole != want {
			t.Errorf("the sink is complete: %t, want %t", s.Whole, want)
		}
	}
}

func TestRunner_generations(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.addSink("lake")
	b.awaitStatus("lake", isCaughtUp)
	b.insertEvents(5)
	first := b.awaitStatus("lake", isCaughtUp).Place
	startNewEpoch := func(past Past) pipeline.Status {
		b.past.Store(int64(past))
		epoch := b.epoch.Add(1)
		b.awaitStatus("lake", func(pipeline.Status) bool { s, _ := b.readSnapshot(t.Context()); return s.term.Epoch == epoch })
		return b.awaitStatus("lake", func(s pipeline.Status) bool { return s.Paused || isCaughtUp(s) })
	}
	if s := startNewEpoch(Kept); s.Place != first {
		t.Errorf("the offset is %v after a failover, want %v", s.Place, first)
	}
	if s := startNewEpoch(TakenBack); s.Place.Generation <= first.Generation || s.Paused {
		t.Errorf("status after a restore = %+v, want a later generation than %v", s, first)
	}
	b.expectSinkMatches("lake")
	if s := startNewEpoch(Foreign); !s.Paused || s.Whole || !strings.Contains(s.Trouble(time.Now()), "another cluster") {
		t.Errorf("in a copy of the cluster: %+v", s)
	}
	testkit.NoError(b.t, b.Pause(t.Context(), "lake", false))
	b.expectSinkMatches("lake")
}
