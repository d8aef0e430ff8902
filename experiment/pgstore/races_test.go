package pgstore_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/storetest"
	"github.com/xpd-platform/xpd/experiment/targeting"
	"github.com/xpd-platform/xpd/internal/pgtest"
)

// Many callers on two nodes request the same new units. All callers get the same decisions, and each row is stored
// once.
func TestTreatments_racingNodes(t *testing.T) {
	t.Parallel()
	pool := storetest.NewDB(t)
	a := storetest.Start(t, storetest.Options(pool))
	storetest.MustLayer(t, a, "page")
	storetest.MustLayer(t, a, "price")
	storetest.MustRun(t, a, storetest.EvenSplit("button", "page", 0, 10000))
	storetest.MustRun(t, a, storetest.EvenSplit("offer", "price", 0, 5000))
	o := storetest.Options(pool)
	o.DB = lostRepliesDB{pgtest.DB{Pool: pool}}
	b := storetest.Start(t, o)

	const units, callers = 100, 8
	answers := [callers][units][]experiment.Decision{}
	var wg sync.WaitGroup
	for c := range callers {
		wg.Go(func() {
			store := []*pgstore.Store{a, b}[c%2]
			for i := range units {
				d, err := store.Treatments(t.Context(), storetest.User(i), nil)
				if err != nil {
					t.Error(err)
					return
				}
				answers[c][i] = d
			}
		})
	}
	wg.Wait()
	enrolled := 0
	for i := range units {
		for c := range callers {
			for j, d := range answers[c][i] {
				if first := answers[0][i][j]; d.Experiment != first.Experiment || d.Treatment != first.Treatment || d.Reason != first.Reason {
					t.Errorf("unit %d: caller %d got %+v, caller 0 %+v", i, c, d, first)
				}
			}
		}
		for _, d := range answers[0][i] {
			if d.Reason == experiment.ReasonAssigned {
				enrolled++
			}
		}
	}
	if got := storetest.Count(t, pool, "SELECT count(*) FROM assignment"); got != enrolled {
		t.Errorf("%d rows, want %d", got, enrolled)
	}
	if got := storetest.Count(t, pool, "SELECT count(*) FROM unit"); got != units {
		t.Errorf("%d units, want %d", got, units)
	}
}

// interruptingDB runs the function in next, if set, once before its next operation.
type interruptingDB struct {
	pgtest.DB
	next *atomic.Pointer[func()]
}

func (d interruptingDB) Do(ctx context.Context, fn func(ctx context.Context, c *pgx.Conn) error) error {
	if f := d.next.Swap(nil); f != nil {
		(*f)()
	}
	return d.DB.Do(ctx, fn)
}

func (d interruptingDB) Read(ctx context.Context, fn func(ctx context.Context, c *pgx.Conn) error) error {
	return d.Do(ctx, fn)
}

// Once one node has acknowledged a pause, no other node enrolls units, even with an older snapshot.
func TestTreatments_pausedElsewhere(t *testing.T) {
	t.Parallel()
	pool := storetest.NewDB(t)
	a := storetest.Start(t, storetest.Options(pool))
	storetest.MustLayer(t, a, "page")
	storetest.MustRun(t, a, storetest.EvenSplit("button", "page", 0, 10000))
	var next atomic.Pointer[func()]
	o := storetest.Options(pool)
	o.DB = interruptingDB{pgtest.DB{Pool: pool}, &next}
	b := storetest.Start(t, o)
	for i := range 40 {
		storetest.MustDecide(t, b, storetest.User(1000+i), "button") // b serves the running experiment again
		paused := make(chan struct{})
		pause := func() {
			defer close(paused)
			if _, err := a.MoveExperiment(t.Context(), "button", experiment.StatePaused, 0); err != nil {
				t.Error(err) // Fatal is not allowed on the flusher's goroutine.
			}
		}
		next.Store(&pause)
		d := storetest.MustDecide(t, b, storetest.User(i), "button")
		<-paused
		rows := storetest.Count(t, pool, "SELECT count(*) FROM assignment a JOIN unit u ON u.key = a.unit_key WHERE u.id = $1", storetest.User(i).ID)
		if assigned := d.Reason == experiment.ReasonAssigned; assigned != (rows == 1) {
			t.Fatalf("unit %d: %s with %d rows", i, d.Reason, rows)
		}
		late := storetest.MustDecide(t, b, storetest.User(2000+i), "button")
		if n := storetest.Count(t, pool, "SELECT count(*) FROM unit WHERE id = $1", storetest.User(2000+i).ID); late.Reason != experiment.ReasonPaused || n != 0 {
			t.Fatalf("a unit that came after the pause: %s with %d rows", late.Reason, n)
		}
		storetest.MustMove(t, a, "button", experiment.StateRunning)
	}
}

// A targeting rule fails for a unit on one node, and another node then enrolls the unit. Both nodes return the
// treatment afterwards, whatever attributes a request has.
func TestTreatments_eligibleElsewhere(t *testing.T) {
	t.Parallel()
	pool := storetest.NewDB(t)
	o := storetest.Options(pool)
	o.Compile = targeting.Rules()
	a := storetest.Start(t, o)
	o = storetest.Options(pool)
	o.Compile = targeting.Rules()
	b := storetest.Start(t, o)
	storetest.MustLayer(t, a, "page")
	d := storetest.EvenSplit("button", "page", 0, experiment.SlotCount)
	d.Eligible = `country == "DE"`
	storetest.MustRun(t, a, d)
	wantReason := func(s *pgstore.Store, attributes map[string]any, want experiment.Reason) {
		t.Helper()
		got, err := s.Decide(t.Context(), experiment.Question{Unit: storetest.User(1), Attributes: attributes})
		if err != nil || len(got.Decisions) != 1 || got.Decisions[0].Reason != want {
			t.Errorf("with %v: %+v, %v; want %s", attributes, got.Decisions, err, want)
		}
	}
	wantReason(b, nil, experiment.ReasonRuleFailed)
	wantReason(a, map[string]any{"country": "DE"}, experiment.ReasonAssigned)
	wantReason(b, nil, experiment.ReasonAssigned)
	wantReason(b, map[string]any{"country": "FR"}, experiment.ReasonAssigned)
}

// A stored assignment can refer to a treatment that this node's snapshot does not have yet. The node reads the
// definitions version with the rows, and reloads the definitions first.
func TestTreatments_addedElsewhere(t *testing.T) {
	t.Parallel()
	pool := storetest.NewDB(t)
	a := storetest.Start(t, storetest.Options(pool))
	storetest.MustLayer(t, a, "page")
	storetest.MustRun(t, a, storetest.EvenSplit("button", "page", 0, 10000))
	var next atomic.Pointer[func()]
	o := storetest.Options(pool)
	o.DB = interruptingDB{pgtest.DB{Pool: pool}, &next}
	b := storetest.Start(t, o)
	d := storetest.EvenSplit("button", "page", 0, 10000)
	for i := range 20 {
		storetest.MustDecide(t, b, storetest.User(1000+i), "button")
		added := fmt.Sprintf("t%d", i)
		var told experiment.Decision
		done := make(chan struct{})
		add := func() {
			defer close(done)
			for j := range d.Treatments {
				d.Treatments[j].Weight = 0
			}
			d.Treatments = append(d.Treatments, experiment.Treatment{Key: added, Weight: 1})
			if _, err := a.ReviseExperiment(t.Context(), d, 0); err != nil {
				t.Error(err)
				return
			}
			ds, err := a.Treatments(t.Context(), storetest.User(i), []string{"button"})
			if err != nil {
				t.Error(err) // Fatal is not allowed on the flusher's goroutine.
				return
			}
			told = ds[0]
		}
		next.Store(&add)
		storetest.MustDecide(t, b, storetest.User(i), "button")
		<-done
		if got := storetest.MustDecide(t, b, storetest.User(i), "button"); got.Treatment != told.Treatment {
			t.Fatalf("unit %d got %q on one node and %q on the other", i, told.Treatment, got.Treatment)
		}
	}
}

// Two nodes serve requests while a third edits the experiments. Assignments stay sticky, and each unit is in at most
// one experiment of the layer.
func TestTreatments_whileDefinitionsChange(t *testing.T) {
	t.Parallel()
	pool := storetest.NewDB(t)
	editor := storetest.Start(t, storetest.Options(pool))
	storetest.MustLayer(t, editor, "page")
	storetest.MustRun(t, editor, storetest.EvenSplit("a", "page", 0, 5000))
	storetest.MustRun(t, editor, storetest.EvenSplit("b", "page", 5000, 10000))
	nodes := []*pgstore.Store{storetest.Start(t, storetest.Options(pool)), storetest.Start(t, storetest.Options(pool))}

	var over atomic.Bool
	var told sync.Map // unit and run → treatment
	var enrolled atomic.Int64
	var wg sync.WaitGroup
	for c := range 4 {
		wg.Go(func() {
			rng := rand.New(rand.NewPCG(1, uint64(c)))
			for !over.Load() {
				u := storetest.User(rng.IntN(300))
				ds, err := nodes[c%2].Treatments(t.Context(), u, nil)
				if err != nil {
					t.Error(err)
					return
				}
				for _, d := range ds {
					if d.Reason != experiment.ReasonAssigned {
						continue
					}
					first, seen := told.LoadOrStore([2]any{u, d.RunID}, d.Treatment)
					if !seen {
						enrolled.Add(1)
					} else if first != d.Treatment {
						t.Errorf("unit %v of %s received %v, now %s", u, d.Experiment, first, d.Treatment)
					}
				}
			}
		})
	}
	rng := rand.New(rand.NewPCG(2, 0))
	for edits := 0; edits < 60 || enrolled.Load() < 200 && !t.Failed(); edits++ {
		split := 1 + rng.IntN(9999)
		weight := rng.IntN(3)
		// One experiment must release slots before the other takes them.
		for _, d := range []experiment.Definition{storetest.EvenSplit("a", "page", 0, 1), storetest.EvenSplit("b", "page", split, 10000), storetest.EvenSplit("a", "page", 0, split)} {
			d.Treatments[1].Weight = weight
			if _, err := editor.ReviseExperiment(t.Context(), d, 0); err != nil {
				t.Error(err)
			}
		}
	}
	over.Store(true)
	wg.Wait()
	const claims = `SELECT count(*) FROM (SELECT unit_key FROM assignment GROUP BY unit_key HAVING count(*) > 1) AS twice`
	if got := storetest.Count(t, pool, claims); got != 0 {
		t.Errorf("%d units are in two experiments of one layer", got)
	}
	if got := storetest.Count(t, pool, "SELECT count(DISTINCT version) FROM assignment"); got < 5 {
		t.Errorf("units were enrolled under only %d versions, too few to exercise the race", got)
	}
}

// gatedDB blocks every operation until gate is closed.
type gatedDB struct {
	pgtest.DB
	gate <-chan struct{}
}

func (d gatedDB) Do(ctx context.Context, fn func(ctx context.Context, c *pgx.Conn) error) error {
	select {
	case <-d.gate:
		return d.DB.Do(ctx, fn)
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (d gatedDB) Read(ctx context.Context, fn func(ctx context.Context, c *pgx.Conn) error) error {
	return d.Do(ctx, fn)
}

// signalingDB is a gatedDB that signals on entered when an operation reaches the gate.
type signalingDB struct {
	gatedDB
	entered chan<- struct{}
}

func (d signalingDB) Do(ctx context.Context, fn func(ctx context.Context, c *pgx.Conn) error) error {
	select {
	case d.entered <- struct{}{}:
	default:
	}
	return d.gatedDB.Do(ctx, fn)
}

func (d signalingDB) Read(ctx context.Context, fn func(ctx context.Context, c *pgx.Conn) error) error {
	return d.Do(ctx, fn)
}

// A request honors its own deadline while a caller without a deadline is loading the definitions.
func TestDefinitions_deadline(t *testing.T) {
	t.Parallel()
	o := storetest.Options(storetest.NewDB(t))
	db, _ := o.DB.(pgtest.DB)
	gate, entered := make(chan struct{}), make(chan struct{}, 1)
	o.DB = signalingDB{gatedDB{db, gate}, entered}
	s := storetest.Start(t, o)
	<-entered // Run has started to load the definitions.
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	answered := make(chan error, 1)
	go func() {
		_, err := s.Treatments(ctx, storetest.User(1), nil)
		answered <- err
	}()
	select {
	case err := <-answered:
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Treatments() = %v, want DeadlineExceeded", err)
		}
	case <-time.After(30 * time.Second):
		t.Error("Treatments() is still waiting long after its deadline")
	}
	close(gate)
}

// countingDB is a gatedDB that records the peak number of concurrent operations.
type countingDB struct {
	gatedDB
	running, most *atomic.Int64
}

func (d countingDB) Do(ctx context.Context, fn func(ctx context.Context, c *pgx.Conn) error) error {
	n := d.running.Add(1)
	defer d.running.Add(-1)
	for most := d.most.Load(); n > most; most = d.most.Load() {
		if d.most.CompareAndSwap(most, n) {
			break
		}
	}
	return d.gatedDB.Do(ctx, fn)
}

func (d countingDB) Read(ctx context.Context, fn func(ctx context.Context, c *pgx.Conn) error) error {
	return d.Do(ctx, fn)
}

// Concurrent imports use only one connection, which leaves the pool to other requests.
func TestImportAssignments_leavesConnections(t *testing.T) {
	t.Parallel()
	pool := storetest.NewDB(t)
	s := storetest.Start(t, storetest.Options(pool))
	storetest.MustLayer(t, s, "page")
	storetest.MustRun(t, s, storetest.EvenSplit("button", "page", 0, 10000))
	o := storetest.Options(pool)
	var running, most atomic.Int64
	gate := make(chan struct{})
	o.DB = countingDB{gatedDB{pgtest.DB{Pool: pool}, gate}, &running, &most}
	s, err := pgstore.New(o) // The store is not running, so nothing else uses the database.
	if err != nil {
		t.Fatal(err)
	}
	const senders, wait = 60, 16
	var stored, refused atomic.Int64
	var wg sync.WaitGroup
	for i := range senders {
		wg.Go(func() {
			_, err := s.ImportAssignments(t.Context(), experiment.AssignmentImport{
				Experiment: "button", UnitType: "user",
				Rows: []experiment.ImportedAssignment{{Unit: storetest.User(i), Treatment: "green"}},
			})
			switch {
			case err == nil:
				stored.Add(1)
			case errors.Is(err, experiment.ErrOverloaded):
				if refused.Add(1) == senders-wait { // Imports that exceed the queue are refused while the database is blocked.
					close(gate)
				}
			default:
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if most.Load() != 1 {
		t.Errorf("%d connections were in use at a time, want 1", most.Load())
	}
	if got := storetest.Count(t, pool, "SELECT count(*) FROM assignment"); int64(got) != stored.Load() || refused.Load() != senders-wait {
		t.Errorf("%d stored, %d acknowledged, %d refused at once", got, stored.Load(), refused.Load())
	}
}

// While the database is blocked, a bounded number of requests wait and the others are refused immediately. The waiting
// requests succeed when the database recovers.
func TestRecord_overload(t *testing.T) {
	t.Parallel()
	pool := storetest.NewDB(t)
	gate := make(chan struct{})
	o := storetest.Options(pool)
	o.DB, o.MaxQueue = gatedDB{pgtest.DB{Pool: pool}, gate}, 1000
	s := storetest.Start(t, o)
	const senders, each = 40, 100 // 1,000 events may wait while up to 1,000 are being flushed
	var refused, accepted atomic.Int64
	var wg sync.WaitGroup
	answered := make(chan struct{}, senders)
	for i := range senders {
		wg.Go(func() {
			events := make([]experiment.Event, each)
			for j := range events {
				events[j] = storetest.PageView(i*each+j, storetest.User(i))
			}
			_, err := s.Record(t.Context(), events)
			switch {
			case errors.Is(err, experiment.ErrOverloaded):
				refused.Add(1)
			case err == nil:
				accepted.Add(1)
			default:
				t.Error(err)
			}
			answered <- struct{}{}
		})
	}
	for range senders - 20 {
		<-answered // Requests that exceed the queue are refused while the database is blocked.
	}
	if accepted.Load() != 0 {
		t.Error("an event was acknowledged while the database was blocked")
	}
	close(gate)
	wg.Wait()
	if refused.Load()+accepted.Load() != senders || refused.Load() < senders-20 {
		t.Errorf("%d refused and %d accepted of %d", refused.Load(), accepted.Load(), senders)
	}
	if got := storetest.Count(t, pool, "SELECT count(*) FROM event"); got != int(accepted.Load())*each {
		t.Errorf("%d events are stored, want %d", got, accepted.Load()*each)
	}
}

// A request fails at its deadline, and the store does not execute it later.
func TestTreatments_deadline(t *testing.T) {
	t.Parallel()
	pool := storetest.NewDB(t)
	setup := storetest.Start(t, storetest.Options(pool))
	storetest.MustLayer(t, setup, "page")
	storetest.MustRun(t, setup, storetest.EvenSplit("button", "page", 0, 10000))
	gate := make(chan struct{})
	o := storetest.Options(pool)
	o.DB = gatedDB{pgtest.DB{Pool: pool}, gate}
	s := storetest.Start(t, o)
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := s.Treatments(ctx, storetest.User(1), nil); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("Treatments() = %v, want DeadlineExceeded", err)
	}
	close(gate)
	if d := storetest.MustDecide(t, s, storetest.User(2), "button"); d.Reason != experiment.ReasonAssigned {
		t.Errorf("after the gate opened: %+v", d)
	}
	if got := storetest.Count(t, pool, "SELECT count(*) FROM unit"); got != 1 {
		t.Errorf("%d units are stored, want 1", got)
	}
}
