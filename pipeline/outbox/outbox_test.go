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
	"github.com/xpd-platform/xpd/pipeline"
)

// busy does all that changes rows, until ctx ends.
func (b *bed) busy(ctx context.Context, seed uint64) error {
	rng, work := rand.New(rand.NewPCG(seed, 0)), context.WithoutCancel(ctx)
	for ctx.Err() == nil {
		n := rng.IntN(60)
		id, err := b.visit(work, n)
		if err != nil && !errors.Is(err, experiment.ErrNotFound) {
			return err
		}
		switch rng.IntN(8) { // some are refused, which changes nothing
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

// A sink that is added in the midst of it all, and loses answers, shows at every place what the tables did.
func TestRunner_consistentAtEveryOffset(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	b.fill(300)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var shoppers errgroup.Group
	for seed := range uint64(4) {
		shoppers.Go(func() error { return b.busy(ctx, seed) })
	}
	_, err := b.visit(t.Context(), 100)
	b.must(err)
	m := b.add("lake")
	m.forgets.Store(3)
	b.await("lake", func(s pipeline.Status) bool { return s.Whole })
	var moments []moment
	for seen := map[string]bool{}; len(moments) < 20 || !seen["sign_ins"] || !seen["exclusions"] || !seen["deleted units"] || !seen["deleted assignments"]; {
		if now, ok := b.look(); ok && (len(moments) == 0 || now.place != moments[len(moments)-1].place) {
			moments = append(moments, now)
		}
		if all, _ := b.List(t.Context()); all.Sinks[0].Whole { // and copies do not change the past
			b.must(b.Replay(t.Context(), "lake", nil))
		}
		_, got := m.all()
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
	b.must(shoppers.Wait())
	b.expect("lake", moments...)

	batches, _ := m.all()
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

func TestRunner_orderOfCommits(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	const insert = `INSERT INTO unit (key, type, id) VALUES (gen_random_uuid(), 'user', $1)`
	before, err := b.pool.Begin(t.Context())
	b.must(err)
	_, err = before.Exec(t.Context(), insert, "before the sink")
	b.must(err)
	m := b.add("lake", func(s *pipeline.Sink) { s.Tables = []string{"units"} })
	slow, err := b.pool.Begin(t.Context())
	b.must(err)
	for range 5 { // the Runner has had its chances to copy too early
		b.exec(insert, "tick")
		b.await("lake", func(pipeline.Status) bool { s, _ := b.readSnapshot(t.Context()); return !s.hasUnnumbered })
	}
	b.must(before.Commit(t.Context()))
	b.await("lake", caughtUp)
	_, err = slow.Exec(t.Context(), insert, "slow")
	b.must(err)
	b.exec(insert, "quick")
	b.await("lake", caughtUp)
	b.must(slow.Commit(t.Context()))
	b.await("lake", caughtUp)
	var ids []any
	_, got := m.all()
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
	b := newBed(t)
	_, err := b.visit(t.Context(), 1)
	b.must(err)
	b.add("well")
	m := b.add("down", func(s *pipeline.Sink) { s.MaxBacklog = 1 << 20 })
	b.expect("down")

	m.down.Store(true)
	_, err = b.shop.ForgetUnit(t.Context(), unit(1))
	b.must(err)
	s := b.await("down", func(s pipeline.Status) bool { return s.Error != "" })
	if s.LagRows == 0 || s.LagSeconds <= 0 || s.Backlog == 0 || s.Trouble(time.Now()) != "" || s.Trouble(time.Now().Add(time.Hour)) != "it is down" {
		t.Errorf("status: %+v", s)
	}
	b.fill(6000)
	b.await("down", func(s pipeline.Status) bool {
		return s.OverflowedAt != nil && s.Backlog == 0 && !s.Whole && s.LagRows > 6000
	})
	b.expect("well")
	b.await("down", func(pipeline.Status) bool {
		var kept int
		b.must(b.pool.QueryRow(t.Context(), `SELECT count(*) FROM outbox WHERE NOT deleted`).Scan(&kept))
		return kept == 0 && strings.Contains(strings.Join(b.runner.Troubles(), ""), "the backlog was dropped")
	})

	m.down.Store(false)
	b.expect("down") // and so without the unit that was deleted meanwhile
	b.must(errors.Join(b.Remove(t.Context(), "well"), b.Remove(t.Context(), "down")))
	b.fill(1)
	var left int
	if b.must(b.pool.QueryRow(t.Context(), `SELECT count(*) FROM outbox`).Scan(&left)); left > 0 {
		t.Errorf("%d rows in the outbox of no sink", left)
	}
}

// As while pg_dump runs: the work of a round must not grow with all that has passed since.
func TestRunner_duringALongTransaction(t *testing.T) {
	t.Parallel()
	b, ctx := newBed(t), t.Context()
	b.add("lake")
	dump, err := b.pool.BeginTx(ctx, pgx.TxOptions{IsoLevel: pgx.RepeatableRead})
	b.must(err)
	defer func() { b.must(dump.Rollback(ctx)) }()
	_, err = dump.Exec(ctx, `SELECT`)
	b.must(err)
	b.exec(`DO $$ BEGIN FOR i IN 1..500 LOOP INSERT INTO unit (key, type, id) VALUES (gen_random_uuid(), 'user', i); END LOOP; END $$`)
	b.await("lake", func(s pipeline.Status) (few bool) {
		_, err := b.pool.Exec(ctx, `INSERT INTO unit (key, type, id) VALUES (gen_random_uuid(), 'user', 0)`) // transactions of other tests keep the bound back for a while
		b.must(err)
		b.must(pgx.BeginFunc(ctx, b.pool, func(tx pgx.Tx) error {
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
	b := newBed(t)
	b.exec(`ALTER TABLE event SET (fillfactor = 10)`) // many blocks of few rows
	b.fill(12_000)
	m := b.sink("lake")
	m.forgets.Store(1 << 30)
	b.add("lake", func(s *pipeline.Sink) { s.Tables = []string{"events"} })
	b.await("lake", func(s pipeline.Status) bool { return s.Error != "" })
	b.epoch.Store(0)
	b.await("lake", func(pipeline.Status) bool { return len(b.runner.statuses()) == 0 })
	b.exec(`UPDATE sink SET state = jsonb_set(state, '{copy}', state -> 'copy' || jsonb_build_object('block', 512, 'blocks', 9999, 'file', pg_relation_filenode('event')::int8))`) // as if the answer had come
	b.exec(`ALTER TABLE event RESET (fillfactor); CLUSTER event USING event_pkey`)
	m.forgets.Store(0)
	b.epoch.Store(1)
	s := b.await("lake", caughtUp)
	if _, got := m.all(); len(pipeline.Current(got, s.Place)["events"]) != 12_000 {
		t.Errorf("%d events of a table that was rewritten during its copy", len(pipeline.Current(got, s.Place)["events"]))
	}
}

func TestStore_pauseAndReplay(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	b.fill(10)
	b.exec(`UPDATE event SET occurred_at = '2020-01-01', received_at = '2020-01-01'`)
	m := b.add("lake")
	b.expect("lake")
	b.must(b.Pause(t.Context(), "lake", true))
	b.fill(3)
	b.exec(`BEGIN; SET LOCAL xpd.moves_out = on; DELETE FROM event WHERE id = (SELECT id FROM event WHERE occurred_at < '2021-01-01' LIMIT 1); COMMIT`)
	b.add("other")
	b.await("other", caughtUp)
	if s := b.await("lake", func(pipeline.Status) bool { return true }); s.LagRows != 3 || s.State() != "paused" {
		t.Errorf("a paused sink, after three events came and one was moved out: %+v", s)
	}
	b.must(b.Pause(t.Context(), "lake", false))
	b.await("lake", caughtUp)

	_, before := m.all()
	b.must(b.Replay(t.Context(), "lake", new(time.Date(2021, 1, 1, 0, 0, 0, 0, time.UTC))))
	b.await("lake", caughtUp)
	_, got := m.all()
	if again := slices.DeleteFunc(got[len(before):], func(r pipeline.Record) bool { return r.Table.Name != "events" }); len(again) != 3 {
		t.Errorf("%d events came again, want those since the time", len(again))
	}
	def := b.await("lake", caughtUp).Sink
	other := def
	other.Every = 5
	twin := def
	twin.Name = "twin"
	if errs := []error{b.Add(t.Context(), def, nil, false), b.Add(t.Context(), other, nil, false), b.Add(t.Context(), twin, nil, false), b.Pause(t.Context(), "none", true)}; !slices.Equal(errs, []error{nil, pipeline.ErrExists, pipeline.ErrSameAsTo, pipeline.ErrNoSink}) {
		t.Errorf("errors: %v", errs)
	}
	def.To += "/elsewhere"
	b.must(errors.Join(b.Pause(t.Context(), "lake", true), b.Add(t.Context(), def, nil, true)))
	if s := b.await("lake", func(pipeline.Status) bool { return true }); s.Whole {
		t.Error("a sink is whole at an address that has got nothing")
	}
}

func TestRunner_aSinkThatWasEmptied(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	b.fill(5)
	m := b.add("lake")
	for _, notice := range []func(){func() { b.fill(1) }, func() { b.must(b.Pause(t.Context(), "lake", false)) }} {
		b.expect("lake")
		m.mu.Lock()
		m.batches, m.received = nil, nil
		m.mu.Unlock()
		notice()
	}
	b.expect("lake")
	b.add("lake", func(s *pipeline.Sink) { s.Tables = []string{"events"} })
	if err := b.Add(t.Context(), pipeline.Sink{Name: "lake", To: "https://sink.example/lake"}, nil, true); !errors.Is(err, pipeline.ErrStale) {
		t.Errorf("a sink gets tables again whose deletions it has missed: %v", err)
	}
}

func TestRunner_generations(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	b.add("lake")
	b.await("lake", caughtUp)
	b.fill(5)
	first := b.await("lake", caughtUp).Place
	enter := func(past Past) pipeline.Status {
		b.past.Store(int64(past))
		epoch := b.epoch.Add(1)
		b.await("lake", func(pipeline.Status) bool { s, _ := b.readSnapshot(t.Context()); return s.term.Epoch == epoch })
		return b.await("lake", func(s pipeline.Status) bool { return s.Paused || caughtUp(s) })
	}
	if s := enter(Kept); s.Place != first {
		t.Errorf("after a failover at %v, and before at %v", s.Place, first)
	}
	if s := enter(TakenBack); s.Place.Generation <= first.Generation || s.Paused {
		t.Errorf("after a restore: %+v, and before at %v", s, first)
	}
	b.expect("lake")
	if s := enter(Foreign); !s.Paused || s.Whole || !strings.Contains(s.Trouble(time.Now()), "another cluster") {
		t.Errorf("in a copy of the cluster: %+v", s)
	}
	b.must(b.Pause(t.Context(), "lake", false))
	b.expect("lake")
}
