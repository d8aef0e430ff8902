package pgstore_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/storetest"
	"github.com/xpd-platform/xpd/internal/pgtest"
)

// switchableDB is a DB whose pool a test can replace to simulate a failover. Locking reads blocks Read. The function in
// unlock, if set, runs once after the next Do.
type switchableDB struct {
	pool   atomic.Pointer[pgxpool.Pool]
	reads  sync.RWMutex
	unlock atomic.Pointer[func()]
}

func (m *switchableDB) Do(ctx context.Context, fn func(ctx context.Context, c *pgx.Conn) error) error {
	err := pgtest.DB{Pool: m.pool.Load()}.Do(ctx, fn)
	if unlock := m.unlock.Swap(nil); unlock != nil {
		(*unlock)()
	}
	return err
}

func (m *switchableDB) Read(ctx context.Context, fn func(ctx context.Context, c *pgx.Conn) error) error {
	m.reads.RLock()
	defer m.reads.RUnlock()
	return pgtest.DB{Pool: m.pool.Load()}.Read(ctx, fn)
}

// A node loads a definition change whose commit was cancelled, and that change is then lost in a failover. Another node
// makes a different change on the new primary, with the same version number. The first node must not mistake that
// change for the one it has loaded.
func TestTreatments_lostDefinitions(t *testing.T) {
	t.Parallel()
	cluster, pool := newPair(t)
	first := storetest.Start(t, storetest.Options(pool))
	storetest.MustLayer(t, first, "page")
	storetest.MustRun(t, first, storetest.EvenSplit("button", "page", 0, experiment.SlotCount))
	with := func(treatment string) experiment.Definition {
		d := storetest.EvenSplit("button", "page", 0, experiment.SlotCount)
		for i := range d.Treatments {
			d.Treatments[i].Weight = 0
		}
		d.Treatments = append(d.Treatments, experiment.Treatment{Key: treatment, Weight: 1})
		return d
	}

	cluster.Stop(1)
	changed := make(chan error, 1)
	go func() {
		_, err := first.ReviseExperiment(t.Context(), with("lost"), 0)
		changed <- err
	}()
	cluster.WaitUntil(0, "SELECT count(*) = 1 FROM pg_stat_activity WHERE wait_event = 'SyncRep'")
	cluster.Exec(0, "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'")
	if err := <-changed; err != nil { // Unlike the production pools, pgtest.DB trusts an interrupted commit.
		t.Fatal(err)
	}
	db := &switchableDB{}
	db.pool.Store(pool)
	o := storetest.Options(pool)
	o.DB = db
	second := storetest.Start(t, o)
	storetest.MustDecide(t, second, storetest.User(0), "nothing") // This loads the definitions.

	db.reads.Lock()
	unlock := db.reads.Unlock
	db.unlock.Store(&unlock)
	cluster.Kill9(0)
	cluster.Start(1)
	cluster.Promote(1)
	next, err := pgxpool.New(t.Context(), cluster.DSN(1))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(next.Close)
	db.pool.Store(next)
	third := storetest.Start(t, storetest.Options(next))
	if _, err := third.ReviseExperiment(t.Context(), with("kept"), 0); err != nil {
		t.Fatal(err)
	}
	told := storetest.MustDecide(t, second, storetest.User(1), "button").Treatment
	if now := storetest.MustDecide(t, third, storetest.User(1), "button").Treatment; told != now || now != "kept" {
		t.Errorf("a unit received %q from one node and %q from the other, want kept", told, now)
	}
}

// An import stores units before the rest of their part, without waiting for a standby. If the primary fails in between,
// the new primary may be missing those units, so the import must store them again.
func TestLoadAssignments_lostUnits(t *testing.T) {
	t.Parallel()
	cluster, pool := newPair(t)
	next, err := pgxpool.New(t.Context(), cluster.DSN(1))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(next.Close)
	db := &switchableDB{}
	db.pool.Store(pool)
	o := storetest.Options(pool)
	o.DB = db
	s := storetest.Start(t, o)
	storetest.MustLayer(t, s, "checkout")
	storetest.MustRun(t, s, storetest.WithoutTraffic("button"))
	lose := func() {
		cluster.Kill9(0)
		cluster.Promote(1)
		cluster.Exec(1, "DELETE FROM unit")
		db.pool.Store(next)
	}
	db.unlock.Store(&lose)
	got, err := s.LoadAssignments(t.Context(), experiment.ImportPart{Import: [16]byte{1}, No: 1, Last: true}, experiment.AssignmentImport{
		Experiment: "button", UnitType: "user", Exposed: true, Rows: []experiment.ImportedAssignment{storetest.Imported(1, "control"), storetest.Imported(2, "green")},
	})
	if diff := cmp.Diff(experiment.ImportResult{Inserted: 2}, got); err != nil || diff != "" {
		t.Fatalf("LoadAssignments() = %v (-want +got):\n%s", err, diff)
	}
	if got := storetest.Count(t, next, "SELECT count(*) FROM unit JOIN assignment ON unit_key = key"); got != 2 {
		t.Errorf("%d units have a stored ID, want 2", got)
	}
}
