package pgstore_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgxpool"
	"golang.org/x/sync/errgroup"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/storetest"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// arrivals is a store that has granted an SDK lease, with the experiment "button". Times are minutes after storetest.Noon.
type arrivals struct {
	*pgstore.Store

	t       *testing.T
	pool    *pgxpool.Pool
	minutes atomic.Int64 // the store's clock
	rewinds atomic.Int64
}

func minute(n int) time.Time { return storetest.Noon.Add(time.Duration(n) * time.Minute) }

// onlyControl returns a definition whose units all get the treatment "control", so that a test need not compute the bucketing.
func onlyControl(key string) experiment.Definition {
	d := storetest.EvenSplit(key, key, 0, experiment.SlotCount)
	d.Treatments[1].Weight = 0
	return d
}

func newArrivals(t *testing.T) *arrivals {
	t.Helper()
	a := &arrivals{t: t, pool: storetest.NewDB(t)}
	a.Store = a.startNode()
	a.start("button")
	testkit.Must(a.Leases().Renew(t.Context(), uuid.New(), experiment.Renewal{Form: experiment.LeaseForm, Name: "edge", Seconds: 1, No: 1, End: true}))(a.t)
	a.minutes.Store(100)
	return a
}

func (a *arrivals) startNode() *pgstore.Store {
	o := storetest.Options(a.pool)
	o.Now = func() time.Time { return minute(int(a.minutes.Load())) }
	o.RewindMark = a.rewinds.Load
	return storetest.Start(a.t, o)
}

func (a *arrivals) start(key string) {
	storetest.MustLayer(a.t, a.Store, key)
	storetest.MustRun(a.t, a.Store, onlyControl(key))
}

func decided(user, at int, experiments ...string) []experiment.Decided {
	d := experiment.Decided{Unit: storetest.User(user), At: minute(at)}
	for _, key := range experiments {
		d.Treatments = append(d.Treatments, experiment.Given{Experiment: key, Run: 1, Treatment: "control", Version: 2})
	}
	return []experiment.Decided{d}
}

// assign delivers an SDK's assignment in the first run.
func (a *arrivals) assign(user, at int) experiment.Written {
	a.t.Helper()
	written, err := a.Leases().Write(a.t.Context(), decided(user, at, "button"))
	testkit.NoError(a.t, err)
	return written
}

func (a *arrivals) expose(user, at int) experiment.ExposureResult {
	a.t.Helper()
	return a.send(user, experiment.ExposureRequest{Experiment: "button", At: minute(at)})
}

func (a *arrivals) send(user int, r experiment.ExposureRequest) experiment.ExposureResult {
	a.t.Helper()
	results, err := a.Expose(a.t.Context(), storetest.User(user), []experiment.ExposureRequest{r})
	testkit.NoError(a.t, err)
	return results[0]
}

// want checks the user's assignments, newest first. Each has the form "ASSIGNED/EXPOSED", with - for a missing exposure.
func (a *arrivals) want(user int, want ...string) {
	a.t.Helper()
	h, err := a.UnitHistory(a.t.Context(), storetest.User(user))
	testkit.NoError(a.t, err)
	var got []string
	for _, row := range h.Assignments {
		exposed := "-"
		if row.ExposedAt != nil {
			exposed = fmt.Sprint(row.ExposedAt.Sub(storetest.Noon).Minutes())
		}
		got = append(got, fmt.Sprint(row.AssignedAt.Sub(storetest.Noon).Minutes(), "/", exposed))
	}
	if !slices.Equal(got, want) {
		a.t.Errorf("user %d has the assignments and exposures %q, want %q", user, got, want)
	}
}

func (a *arrivals) wantRows(want int, table string) {
	a.t.Helper()
	if got := storetest.Count(a.t, a.pool, "SELECT count(*) FROM "+table); got != want {
		a.t.Errorf("%s has %d rows, want %d", table, got, want)
	}
}

// In each visit, some SDK assigns the user and may then expose the user. The deliveries are shuffled and duplicated, and
// reach two nodes, sequentially for some users and concurrently for the others.
func TestArrivalOrder_earliestTimesWin(t *testing.T) {
	t.Parallel()
	const users, seed = 150, 72
	a, random := newArrivals(t), rand.New(rand.NewPCG(seed, 0))
	nodes := []*pgstore.Store{a.Store, a.startNode()}
	for user := range users {
		if user == users/2 { // Other statements apply once any IDs are merged.
			testkit.NoError(a.t, a.Alias(t.Context(), storetest.User(-1), storetest.User(-2)))
		}
		var deliveries []func() error
		assigned, exposed := 100, 100
		for visit := range 1 + random.IntN(3) {
			at, delay := random.IntN(90), random.IntN(3)
			node, other := nodes[random.IntN(2)], nodes[random.IntN(2)]
			assigned = min(assigned, at)
			deliveries = append(deliveries, func() error {
				_, err := node.Leases().Write(t.Context(), decided(user, at, "button"))
				return err
			})
			if visit > 0 && random.IntN(2) == 0 {
				continue
			}
			exposed = min(exposed, at+delay)
			deliveries = append(deliveries, func() error {
				_, err := other.Expose(t.Context(), storetest.User(user), []experiment.ExposureRequest{{Experiment: "button", At: minute(at + delay)}})
				return err
			})
		}
		deliveries = append(deliveries, deliveries[:random.IntN(2)*random.IntN(len(deliveries))]...)
		var g errgroup.Group
		g.SetLimit([]int{1, -1, -1}[user%3])
		for _, i := range random.Perm(len(deliveries)) {
			g.Go(deliveries[i])
		}
		testkit.NoError(a.t, g.Wait())
		a.want(user, fmt.Sprint(assigned, "/", exposed))
	}
}

// An exposure arrives while the transaction of its assignment has already looked for early exposures, but has not committed.
func TestExpose_duringCommitOfAssignment(t *testing.T) {
	t.Parallel()
	a := newArrivals(t)
	gate, err := a.pool.Begin(t.Context())
	testkit.NoError(a.t, err)
	defer func() { _ = gate.Rollback(t.Context()) }()
	testkit.Must(a.pool.Exec(t.Context(), `
CREATE FUNCTION await_gate() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM pg_advisory_xact_lock(1); RETURN NULL; END $$;
CREATE CONSTRAINT TRIGGER await_gate AFTER INSERT ON assignment INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION await_gate()`))(a.t)
	testkit.Must(gate.Exec(t.Context(), `SELECT pg_advisory_xact_lock(1)`))(a.t)
	var finished atomic.Int64
	var g errgroup.Group
	for i, deliver := range []func() (any, error){
		func() (any, error) { return a.Leases().Write(t.Context(), decided(1, 10, "button")) },
		func() (any, error) {
			return a.Expose(t.Context(), storetest.User(1), []experiment.ExposureRequest{{Experiment: "button", At: minute(11)}})
		},
	} {
		g.Go(func() error {
			defer finished.Add(1)
			_, err := deliver()
			return err
		})
		for waiting := 0; waiting+int(finished.Load()) <= i; {
			testkit.NoError(a.t, gate.QueryRow(t.Context(), `
SELECT count(*) FROM pg_locks, pg_sleep(0.01)
WHERE locktype = 'advisory' AND NOT granted AND database = (SELECT oid FROM pg_database WHERE datname = current_database())`).Scan(&waiting))
		}
	}
	testkit.NoError(t, gate.Rollback(t.Context()))
	testkit.NoError(t, g.Wait())
	a.want(1, "10/11")
}

func TestExpose_beforeAssignment(t *testing.T) {
	t.Parallel()
	a := newArrivals(t)
	if got := a.expose(1, 11); got.Outcome != experiment.ExposureNotAssigned || !got.Pending {
		t.Errorf("Expose() = %+v, want not_assigned and pending", got)
	}
	a.assign(1, 10)
	a.want(1, "10/11")
	a.wantRows(0, "early_exposure")

	// An application may report exposures of users who have no treatment. Such an exposure does not count for a later assignment.
	a.expose(2, 10)
	a.assign(2, 50)
	a.want(2, "50/-")
	a.expose(3, 10)
	a.expose(3, 50)
	a.assign(3, 50)
	a.want(3, "50/50")

	// A visitor signs in before the visitor's assignments arrive.
	a.expose(4, 21)
	testkit.NoError(a.t, a.Alias(t.Context(), storetest.User(4), storetest.User(5)))
	a.assign(4, 20)
	a.want(5, "20/21")
	a.expose(4, 11)
	if got := a.assign(4, 10); got.Present != 1 || got.Stored != 0 {
		t.Errorf("the earlier assignment was counted as %+v, want present", got)
	}
	a.want(5, "10/11")

	// The browser SDK reports each exposure for all units of a user.
	device := experiment.Unit{Type: "device", ID: "phone"}
	if got, err := a.Expose(t.Context(), device, []experiment.ExposureRequest{{Experiment: "button", At: minute(10)}}); err != nil || got[0].Pending {
		t.Errorf("Expose() with another unit type = %+v, %v, want no pending exposure", got, err)
	}
}

func TestExpose_beforeOverriddenAssignment(t *testing.T) {
	t.Parallel()
	a := newArrivals(t)
	a.start("overrider") // It sets the same parameter, and the greater key takes precedence.
	a.expose(1, 11)
	a.expose(2, 11)
	testkit.Must(a.Leases().Write(t.Context(), slices.Concat(decided(1, 10, "button", "overrider"), decided(2, 10, "button"), decided(3, 10, "button", "overrider"))))(a.t)
	a.wantRows(2, "exposure")
	a.wantRows(1, "assignment_conflict")
	a.wantRows(1, "assignment_conflict JOIN unit ON key = unit_key WHERE id = 'u1' AND overridden")
}

// An experiment overrides an exposure only if the unit had joined that experiment by the exposure's time.
func TestExpose_arrivesAfterOverridingAssignment(t *testing.T) {
	t.Parallel()
	a := newArrivals(t)
	a.start("overrider")
	for user, exposedAt := range []int{11, 11, 21, 21} {
		testkit.Must(a.Leases().Write(t.Context(), decided(user, 20, "overrider")))(a.t)
		if user%2 == 0 {
			a.assign(user, 10)
		}
		a.expose(user, exposedAt)
		a.assign(user, 10)
	}
	a.wantRows(4, "exposure")
	a.wantRows(2, "assignment_conflict")
	a.wantRows(2, "assignment_conflict JOIN unit ON key = unit_key WHERE id IN ('u2', 'u3')")
}

func TestExpose_untrustedTimeCannotBackdate(t *testing.T) {
	t.Parallel()
	a := newArrivals(t)
	backdated := experiment.ExposureRequest{Experiment: "button", At: minute(11), Untrusted: true}
	a.assign(1, 10)
	a.expose(1, 50)
	a.send(1, backdated)
	a.want(1, "10/50")

	a.expose(2, 50)
	a.send(2, backdated)
	a.assign(2, 10)
	a.want(2, "10/50")

	a.assign(3, 10) // A browser that was offline sends the first exposure.
	a.send(3, backdated)
	a.want(3, "10/11")
}

func TestExpose_afterNewRun(t *testing.T) {
	t.Parallel()
	a := newArrivals(t)
	a.assign(1, 10)
	a.minutes.Store(200)
	testkit.Must(a.StepExperiment(t.Context(), "button", experiment.Step{NewRun: true}, 0))(a.t)
	storetest.MustDecide(t, a.Store, storetest.User(1), "button")
	a.expose(1, 12)
	a.want(1, "200/-", "10/12")

	// A page still shows the treatment of the first run.
	a.send(1, experiment.ExposureRequest{Experiment: "button", At: minute(200), Run: 1})
	a.send(1, experiment.ExposureRequest{Experiment: "button", At: minute(11), Run: 1})
	a.send(1, experiment.ExposureRequest{Experiment: "button", At: minute(10), Run: 1, Untrusted: true})
	a.want(1, "200/-", "10/11")
	a.send(1, experiment.ExposureRequest{Experiment: "button", At: minute(200), Run: 2})
	a.want(1, "200/200", "10/11")

	a.expose(2, 11)
	a.assign(2, 10)
	a.want(2, "10/11")
}

func TestForgetUnit_discardsLateDeliveries(t *testing.T) {
	t.Parallel()
	a, ctx := newArrivals(t), t.Context()
	testkit.NoError(a.t, a.Alias(ctx, storetest.User(1), storetest.User(2)))
	a.expose(1, 11)
	testkit.Must(a.ForgetUnit(ctx, storetest.User(2)))(a.t)
	testkit.Must(a.ForgetUnit(ctx, storetest.User(3)))(a.t) // The store has not heard of this user yet.
	a.minutes.Store(200)
	for user := 1; user <= 3; user++ {
		if got := a.expose(user, 99); got.Pending {
			t.Errorf("Expose() = %+v, want no pending exposure", got)
		}
		if got := a.assign(user, 10); len(got.Rejected) != 1 || got.Stored != 0 {
			t.Errorf("the assignment was counted as %+v, want rejected", got)
		}
		testkit.NoError(a.t, a.AliasAt(ctx, storetest.User(user), storetest.User(9), minute(99)))
		testkit.NoError(a.t, a.AliasAt(ctx, storetest.User(8), storetest.User(user), minute(99)))
	}
	for _, table := range []string{"unit", "assignment", "exposure", "early_exposure", "erasure JOIN alias ON unit_hash = erasure_hash(unit_key)"} {
		a.wantRows(0, table)
	}
	for user := 1; user <= 3; user++ {
		key := storetest.User(user).Key()
		if storetest.Count(t, a.pool, `SELECT count(*) FROM erasure WHERE unit_hash IN ($1, substring(sha256($1) FOR 16))`, key[:]) > 0 {
			t.Errorf("the erasure of user %d can be recognized without the secret", user)
		}
	}

	// The user returns.
	a.assign(1, 150)
	a.expose(1, 99)
	a.want(1, "150/-")
	a.expose(1, 151)
	testkit.NoError(a.t, a.AliasAt(ctx, storetest.User(1), storetest.User(2), minute(152)))
	a.want(2, "150/151")
}

// An erased user stays in the results anonymously, so importing the same file again must not add the user a second time.
func TestForgetUnit_discardsEarlierImportedAssignments(t *testing.T) {
	t.Parallel()
	a, ctx := newArrivals(t), t.Context()
	in := experiment.AssignmentImport{Experiment: "button", UnitType: storetest.User(1).Type, Exposed: true, Rows: []experiment.ImportedAssignment{
		{Unit: storetest.User(1), Treatment: "control", At: minute(10)}, {Unit: storetest.User(2), Treatment: "control"}, {Unit: storetest.User(3), Treatment: "control"},
	}}
	testkit.Must(a.ImportAssignments(ctx, in))(a.t)
	testkit.Must(a.ForgetUnit(ctx, storetest.User(1)))(a.t)
	testkit.Must(a.ForgetUnit(ctx, storetest.User(2)))(a.t)
	a.minutes.Store(200)
	small, err := a.ImportAssignments(ctx, in)
	testkit.NoError(a.t, err)
	large, err := a.LoadAssignments(ctx, experiment.ImportPart{Import: uuid.New(), No: 1, Last: true}, in)
	testkit.NoError(a.t, err)
	for _, got := range []experiment.ImportResult{small, large} {
		if got.Inserted != 0 || len(got.Rejected) != 0 || len(got.Remarks) != 1 {
			t.Errorf("the repeated import returned %+v, want only a warning", got)
		}
	}
	a.wantRows(3, "exposure")
	a.wantRows(1, "unit")

	in.Rows[0].At = minute(150) // The user returns.
	testkit.Must(a.ImportAssignments(ctx, in))(a.t)
	a.want(1, "150/150")
}

func TestForgetUnit_changesExposureEpoch(t *testing.T) {
	t.Parallel()
	a := newArrivals(t)
	var epochs []int32
	for range 3 {
		epoch := storetest.MustDecide(t, a.Store, storetest.User(1), "button").ExposureEpoch
		if slices.Contains(epochs, epoch) || (epoch == 0) != (epochs == nil) {
			t.Errorf("the epoch is %d after the epochs %v", epoch, epochs)
		}
		epochs = append(epochs, epoch)
		testkit.Must(a.ForgetUnit(t.Context(), storetest.User(1)))(a.t)
	}
}

func TestEarlyExposures_expire(t *testing.T) {
	t.Parallel()
	a := newArrivals(t)
	a.expose(1, 11)
	testkit.Must(a.pool.Exec(t.Context(), `
UPDATE early_exposure SET received_at = now() - interval '6 days';
INSERT INTO early_exposure SELECT gen_random_uuid(), now(), now(), now() - interval '8 days', 1 FROM generate_series(1, 6000)`))(a.t)
	testkit.NoError(a.t, a.ExpireEarlyExposures(t.Context()))
	a.wantRows(1, "early_exposure")
	a.assign(1, 10)
	a.want(1, "10/11")
}

// A restore or a site promotion can lose a run whose assignments are still in an edge's spool. A later run then gets the same number.
func TestArrivalOrder_assignmentOfLostRun(t *testing.T) {
	t.Parallel()
	a := newArrivals(t)
	a.assign(20, -2) // No run can be lost yet, so the time comes from a wrong clock.
	a.want(20, "-2/-")
	a.rewinds.Store(1)
	for user, run := range []string{"current", "earlier"} {
		if written := a.assign(user, -2); written.Stored != 0 || len(written.Rejected) != 1 {
			t.Errorf("an assignment from before the start of the %s run: %+v", run, written)
		}
		a.expose(user, -2)
		a.want(user)
		if written := a.assign(10+user, -1); written.Stored != 1 {
			t.Errorf("an assignment in the %s run from a clock that is a minute behind: %+v", run, written)
		}
		testkit.Must(a.StepExperiment(t.Context(), "button", experiment.Step{NewRun: true}, 0))(a.t)
	}
}

// Reports need the weights of each assignment's version, and a lost version has none.
func TestArrivalOrder_assignmentOfLostVersion(t *testing.T) {
	t.Parallel()
	a := newArrivals(t)
	a.rewinds.Store(1)
	testkit.Must(a.StepExperiment(t.Context(), "button", experiment.Step{}, 0))(a.t)
	for version, want := range map[int]int{2: 1, 3: 0, 10003: 1} {
		d := decided(version, 0, "button")
		d[0].Treatments[0].Version = int64(version)
		if got, err := a.Leases().Write(t.Context(), d); err != nil || got.Stored != want || len(got.Rejected) != 1-want {
			t.Errorf("an assignment of version %d: %+v, %v; want %d stored", version, got, err, want)
		}
	}
}
