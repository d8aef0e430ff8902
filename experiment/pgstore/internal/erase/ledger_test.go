package erase_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/storetest"
	"github.com/xpd-platform/xpd/internal/erasure"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// site is a database with its own secret, and a store whose clock advances by one second for each action.
type site struct {
	*pgstore.Store

	t       *testing.T
	pool    *pgxpool.Pool
	seconds atomic.Int64
	ledger  erasure.Ledger
}

func newSite(t *testing.T) *site {
	t.Helper()
	s := &site{t: t, pool: storetest.NewDB(t)}
	o := storetest.Options(s.pool)
	o.Now, o.OnErasure = s.now, s.ledger.Merge
	s.Store = storetest.Start(t, o)
	for _, key := range []string{"early", "late"} {
		storetest.MustLayer(t, s.Store, key)
		storetest.MustRun(t, s.Store, storetest.EvenSplit(key, key, 0, 10000))
	}
	testkit.Must(s.PutSegment(t.Context(), experiment.Segment{Key: "staff"}, 0))(s.t)
	return s
}

func (s *site) now() time.Time {
	return storetest.Noon.Add(time.Duration(s.seconds.Load()) * time.Second)
}

// The first actions of act can also follow an erasure.
const laterActions, allActions = 2, 6

func (s *site) act(action, user int, key string) {
	ctx, u, step := s.t.Context(), storetest.User(user), int(s.seconds.Add(1))
	switch action {
	case 0:
		storetest.MustDecide(s.t, s.Store, u, key)
		testkit.Must(s.Expose(ctx, u, []experiment.ExposureRequest{{Experiment: key, At: s.now()}}))(s.t)
	case 1:
		testkit.Must(s.Record(ctx, []experiment.Event{storetest.PageView(step, u)}))(s.t)
	case 2: // The sender's clock is ahead.
		testkit.Must(s.Record(ctx, []experiment.Event{storetest.PageView(step+200, u)}))(s.t)
	case 3:
		testkit.NoError(s.t, s.Alias(ctx, storetest.User(100+step), u))
	case 4:
		testkit.NoError(s.t, s.ExcludeUnit(ctx, u, "a bot"))
	case 5:
		testkit.Must(s.pool.Exec(ctx, `WITH u AS (INSERT INTO unit VALUES ($1, 'user', $2) ON CONFLICT DO NOTHING)
INSERT INTO unit_attribute VALUES ($1, $3, '{"plan": "pro"}')`, [16]byte(u.Key()), u.ID, s.now()))(s.t)
	}
}

// play runs a seeded history: activity, erasures, and the activity of returning users. Without erase, it skips the erasures.
func (s *site) play(seed uint64, erase bool) {
	const users = 24
	r := rand.New(rand.NewPCG(seed, 0))
	for range 40 {
		s.act(r.IntN(allActions), r.IntN(users), "early")
	}
	var listed []experiment.UnitKey
	for _, user := range r.Perm(users + 6)[:20] { // Some IDs are only in the list.
		listed = append(listed, storetest.User(user).Key())
	}
	testkit.Must(s.ListUnits(s.t.Context(), "staff", listed))(s.t)
	for range 20 {
		user := r.IntN(users + 6)
		if s.seconds.Add(1); erase {
			testkit.Must(s.ForgetUnit(s.t.Context(), storetest.User(user)))(s.t)
		}
		s.act(1, r.IntN(users), "")
	}
	for range 10 {
		s.act(r.IntN(laterActions), r.IntN(users), "late")
	}
}

// describe lists all rows about users, with the user's number or as anonymous.
func (s *site) describe() (text string) {
	keys := make([][16]byte, 200)
	for i := range keys {
		keys[i] = storetest.User(i).Key()
	}
	testkit.NoError(s.t, s.pool.QueryRow(s.t.Context(), `
SELECT string_agg(line, E'\n' ORDER BY line) FROM (
	SELECT key, 'unit' FROM unit
	UNION ALL SELECT unit_key, concat('assignment ', assigned_at, ' exposed ', exposed_at) FROM assignment FULL JOIN exposure USING (unit_key, run_id)
	UNION ALL SELECT unit_key, 'event ' || id FROM event
	UNION ALL SELECT unit_key, 'alias' FROM alias UNION ALL SELECT person, 'person' FROM alias
	UNION ALL SELECT unit_key, 'excluded ' || reason FROM exclusion
	UNION ALL SELECT unit_key, 'attributes' FROM unit_attribute
	UNION ALL SELECT unit_key, 'listed among ' || listed FROM segment_unit JOIN segment USING (list)
	UNION ALL SELECT NULL, 'latest erasure ' || latest FROM erasure_state
) r (key, what), concat(coalesce((array_position($1::uuid[], key) - 1)::text, 'anonymous'), ' ', what) line`, keys).Scan(&text))
	return text
}

func (s *site) erasedAt(user int) (at string) {
	testkit.NoError(s.t, s.pool.QueryRow(s.t.Context(), `SELECT erased_at($1)::text`, [16]byte(storetest.User(user).Key())).Scan(&at))
	return at
}

// apply applies a ledger from two nodes at once.
func (s *site) apply(l erasure.Ledger) {
	var nodes sync.WaitGroup
	for range 2 {
		nodes.Go(func() {
			if err := pgstore.NewErasureLedger(pgtest.DB{Pool: s.pool}).Apply(s.t.Context(), l); err != nil {
				s.t.Error(err)
			}
		})
	}
	nodes.Wait()
}

// A database that has lost its erasures and then gets the ledger identifies the same rows as a database that never lost them.
func TestApply_equalsTheOriginalErasures(t *testing.T) {
	t.Parallel()
	for seed := range uint64(4) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			original, restored := newSite(t), newSite(t)
			original.play(seed, true)
			restored.play(seed, false)
			if seed%2 == 0 { // Otherwise the backup is older than the secret.
				testkit.Must(restored.pool.Exec(t.Context(), `UPDATE erasure_state SET secret = $1`, original.ledger.Secrets[0][:]))(restored.t)
			}
			want := original.describe()
			if restored.describe() == want {
				t.Fatal("the history erases nothing")
			}
			restored.apply(original.ledger)
			if got := restored.describe(); got != want {
				t.Errorf("got:\n%s\nwant:\n%s", got, want)
			}
			for user := range 30 {
				if got, want := restored.erasedAt(user), original.erasedAt(user); got != want {
					t.Errorf("erased_at of user %d = %s, want %s", user, got, want)
				}
			}
			stored, err := pgstore.NewErasureLedger(pgtest.DB{Pool: restored.pool}).Read(t.Context())
			if missing := original.ledger.Without(stored); err != nil || !missing.IsEmpty() {
				t.Errorf("the database lacks %v, error %v", missing, err)
			}
		})
	}
}

// Undoing a restore brings back a merge that did not exist when the user was erased.
func TestApply_followsRestoredMerges(t *testing.T) {
	t.Parallel()
	original, restored := newSite(t), newSite(t)
	restored.act(0, 2, "early")
	testkit.NoError(restored.t, restored.Alias(t.Context(), storetest.User(2), storetest.User(1)))
	original.seconds.Store(10)
	testkit.Must(original.ForgetUnit(t.Context(), storetest.User(1)))(original.t)
	restored.apply(original.ledger)
	if storetest.Count(t, restored.pool, `SELECT count(*) FROM unit`) != 0 || restored.erasedAt(2) != original.erasedAt(1) {
		t.Errorf("the merged ID is not erased:\n%s", restored.describe())
	}

	testkit.Must(restored.ListUnits(t.Context(), "staff", []experiment.UnitKey{storetest.User(1).Key()}))(restored.t)
	restored.apply(original.ledger)
	if storetest.Count(t, restored.pool, `SELECT count(*) FROM segment_unit`) != 1 {
		t.Error("an erasure that was already applied has removed later data")
	}
}

// The erasure of a device's ID was lost, and someone has since signed in on that device.
func TestApply_sparesTheAccountOfALaterMerge(t *testing.T) {
	t.Parallel()
	const device, account = 1, 2
	original, restored := newSite(t), newSite(t)
	for _, s := range []*site{original, restored} {
		s.act(0, device, "early")
		s.act(1, device, "")
		s.act(0, account, "late")
		s.act(1, account, "")
		if s.seconds.Add(1); s == original {
			testkit.Must(s.ForgetUnit(t.Context(), storetest.User(device)))(t)
		}
		s.act(1, device, "")
		testkit.NoError(t, s.Alias(t.Context(), storetest.User(device), storetest.User(account)))
	}
	restored.apply(original.ledger)
	if got, want := restored.describe(), original.describe(); got != want || restored.erasedAt(account) != original.erasedAt(account) {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}

func TestApply_sparesTheAccountOfAQueuedMerge(t *testing.T) {
	t.Parallel()
	const device, account = 1, 2
	original, restored := newSite(t), newSite(t)
	restored.act(1, account, "")
	signedIn := restored.now()
	original.seconds.Store(10)
	testkit.Must(original.ForgetUnit(t.Context(), storetest.User(device)))(t)
	restored.seconds.Store(20)
	testkit.NoError(t, restored.AliasAt(t.Context(), storetest.User(device), storetest.User(account), signedIn))
	restored.apply(original.ledger)
	if got := restored.describe(); !strings.Contains(got, "2 event") {
		t.Errorf("the account has lost its event:\n%s", got)
	}
}
