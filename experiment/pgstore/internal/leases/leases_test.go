package leases_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/leases"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/storetest"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// leaseFixture has a store that is not running, so a test builds and cleans up the filters itself. The experiment in
// the layer l has an end time, so the filter lists its members.
type leaseFixture struct {
	*testing.T

	s    *pgstore.Store
	pool *pgxpool.Pool
}

func newLeaseFixture(t *testing.T) leaseFixture {
	t.Helper()
	pool := storetest.NewDB(t)
	s, err := pgstore.New(storetest.Options(pool))
	l := leaseFixture{T: t, s: s, pool: pool}
	testkit.NoError(l, err)
	testkit.Must(l.s.CreateLayer(t.Context(), experiment.Layer{Key: "l", UnitType: "user"}))(l)
	testkit.Must(l.s.CreateExperiment(t.Context(), experiment.Definition{
		Key: "e", Layer: "l", Slots: []experiment.SlotRange{{From: 0, To: 10000}}, End: new(time.Now().Add(time.Hour)),
		Treatments: []experiment.Treatment{{Key: "a", Control: true, Weight: 1}},
	}))(l)
	testkit.Must(l.s.MoveExperiment(t.Context(), "e", experiment.StateRunning, 0))(l)
	return l
}

func (l leaseFixture) execSQL(text string) {
	l.Helper()
	testkit.Must(l.pool.Exec(l.Context(), text))(l)
}

func (l leaseFixture) queryBool(condition string) (result bool) {
	l.Helper()
	testkit.NoError(l, l.pool.QueryRow(l.Context(), "SELECT "+condition).Scan(&result))
	return result
}

func (l leaseFixture) renew(no int64, after experiment.Grant) experiment.Grant {
	l.Helper()
	g, err := l.tryRenew(no, after)
	testkit.NoError(l, err)
	return g
}

func (l leaseFixture) tryRenew(no int64, after experiment.Grant) (experiment.Grant, error) {
	return l.s.Leases().Renew(l.Context(), [16]byte{1}, experiment.Renewal{
		Form: 1, Name: "web", Seconds: 3600, No: no, Holds: after.Holds, Version: after.Version, Cursor: after.Cursor,
	})
}

func (l leaseFixture) writeDecision(id string) experiment.Print {
	l.Helper()
	u := experiment.Unit{Type: "user", ID: id}
	testkit.Must(l.s.Leases().Write(l.Context(), []experiment.Decided{{Unit: u, At: time.Now(), Treatments: []experiment.Given{{Experiment: "e", Run: 1, Treatment: "a", Version: 2}}}}))(l)
	return u.Key().Print()
}

// isLayerHeld reports whether a lease would block a change of the layer l.
func (l leaseFixture) isLayerHeld() bool {
	l.Helper()
	held, err := leases.IsHeld(l.Context(), l.pool, "l")
	testkit.NoError(l, err)
	return held
}

func TestRenew_outOfOrder(t *testing.T) {
	t.Parallel()
	l := newLeaseFixture(t)
	testkit.NoError(l, l.s.Leases().BuildFilters(t.Context()))
	l.renew(2, experiment.Grant{})
	l.execSQL(`INSERT INTO lease_recall VALUES ('l', 'infinity')`)
	if _, err := l.tryRenew(1, experiment.Grant{}); !errors.Is(err, experiment.ErrConflict) {
		t.Errorf("Renew() with an earlier number = %v, want ErrConflict", err)
	}
	if g := l.renew(2, experiment.Grant{}); g.Holds["l"] != 0 || !l.queryBool(`'l' = ANY (holds) FROM lease`) {
		t.Errorf("a repeated renewal is granted %v; want no layer, while the lease still holds the layer of the first attempt", g.Holds)
	}
	if l.renew(3, experiment.Grant{}); l.isLayerHeld() {
		t.Error("the next renewal did not release the layer")
	}
}

func TestLease_onAnotherPrimary(t *testing.T) {
	t.Parallel()
	l := newLeaseFixture(t)
	testkit.NoError(l, l.s.Leases().BuildFilters(t.Context()))
	l.renew(1, experiment.Grant{})
	l.execSQL(`UPDATE lease SET ends_at = now() - interval '1 minute'`)
	if l.isLayerHeld() {
		t.Error("a lease that has ended holds the layer")
	}
	l.execSQL(`UPDATE lease SET server = server - interval '1 day'`)
	if all, err := l.s.Leases().Leases(t.Context()); err != nil || len(all) != 1 {
		t.Errorf("Leases() = %v, %v, want the one that an edit would wait for", all, err)
	}
	if !l.isLayerHeld() {
		t.Error("a lease expired based on the clock of another server")
	}
}

func TestRenew_printsSinceTheCursor(t *testing.T) {
	t.Parallel()
	l := newLeaseFixture(t)
	ann := l.writeDecision("ann")
	testkit.NoError(l, l.s.Leases().BuildFilters(t.Context()))
	first := l.renew(1, experiment.Grant{})
	bob := l.writeDecision("bob")
	second := l.renew(2, first)
	cy := l.writeDecision("cy")
	members := func(g experiment.Grant) []experiment.Print { return experiment.ParsePrints(g.Members["l"]) }
	if !slices.Equal(members(first), []experiment.Print{ann}) || !slices.Equal(members(second), []experiment.Print{bob}) || second.Definitions != nil {
		t.Errorf("the grants have %v and %v, want %d and then only %d", members(first), members(second), ann, bob)
	}
	for !l.queryBool(`count(*) = 1 FROM lease_print`) { // The merge succeeds once the transactions of other tests have ended.
		testkit.NoError(l, l.s.Leases().CleanUp(t.Context()))
	}
	third := l.renew(3, second)
	if !slices.Contains(members(third), cy) {
		t.Errorf("after a merge the grant has %v, want %d too", members(third), cy)
	}
	l.execSQL(`UPDATE lease SET no = 2`) // Simulate a restore from a backup.
	if g := l.renew(4, third); !g.Whole || len(members(g)) != 3 || g.Definitions == nil {
		t.Errorf("a database that is older than the cursor grants %+v, want a full grant", g)
	}

	l.execSQL(`UPDATE lease SET ends_at = now() - interval '2 hours'`)
	for range 2 {
		testkit.NoError(l, l.s.Leases().CleanUp(t.Context()))
	}
	if l.writeDecision("dee"); l.queryBool(`EXISTS (SELECT FROM lease UNION ALL SELECT FROM lease_filter UNION ALL SELECT FROM lease_print)`) {
		t.Error("lease data remains long after the last lease ended")
	}
}

func TestRenew_largeFiltersOneByOne(t *testing.T) {
	t.Parallel()
	l := newLeaseFixture(t)
	testkit.Must(l.s.CreateLayer(t.Context(), experiment.Layer{Key: "m", UnitType: "user"}))(l)
	testkit.NoError(l, l.s.Leases().BuildFilters(t.Context()))
	l.execSQL(`INSERT INTO lease_print (filter, stray, prints) SELECT id, true, repeat('abcd', 1100000)::bytea FROM lease_filter`)
	first := l.renew(1, experiment.Grant{})
	if second := l.renew(2, first); len(first.Holds) != 2 || len(first.Strays) != 1 || len(second.Holds) != 3 || len(second.Strays) != 1 {
		t.Errorf("the grants hold %v and %v, want one layer more each time", first.Holds, second.Holds)
	}
	l.execSQL(`INSERT INTO lease_print (filter, stray, prints) SELECT id, true, repeat('abcd', 8 << 20)::bytea FROM lease_filter WHERE layer = 'm'`)
	testkit.NoError(l, l.s.Leases().CleanUp(t.Context()))
	if !l.queryBool(`array_agg(state ORDER BY layer) = '{ready,"too large"}' FROM lease_filter`) {
		t.Error("a filter that has grown too large is still granted")
	}
}

func TestFilters_withAnOlderNode(t *testing.T) {
	t.Parallel()
	l := newLeaseFixture(t)
	testkit.NoError(l, l.s.Leases().BuildFilters(t.Context()))
	older, err := pgx.ConnectConfig(t.Context(), l.pool.Config().ConnConfig)
	testkit.NoError(l, err)
	defer older.Close(t.Context())
	l.execSQL(`SELECT bump_definitions()`) // an edit on the older node
	testkit.Must(older.Exec(t.Context(), `LISTEN xpd_definitions /* form 8 */`))(l)
	if err := l.s.Leases().BuildFilters(t.Context()); !errors.As(err, new(*experiment.InvalidError)) {
		t.Errorf("BuildFilters() = %v, want a refusal", err)
	}
	if g := l.renew(1, experiment.Grant{}); g.Holds["l"] != 0 {
		t.Errorf("the lease holds %v, want no layer", g.Holds)
	}
}
