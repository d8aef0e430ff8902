package drain

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

const listMergesSQL = `SELECT u.id || '>' || p.id FROM alias JOIN unit u ON u.key = unit_key JOIN unit p ON p.key = person WHERE unit_key <> person`

func TestAlias_storesCommittedMergesInOrder(t *testing.T) {
	t.Parallel()
	s := startShop(t)
	s.createTrigger()
	s.change("BEGIN; SELECT xpd.alias('user', 'undone', 1); ROLLBACK")
	s.change("BEGIN; SELECT pg_current_xact_id()") // The earlier transaction makes the later call.
	s.exec("shop", "SELECT xpd.alias('user', 'shared', 1), xpd.alias('user', 'undefined', 1)")
	s.change("SELECT xpd.alias('user', 'shared', 2); INSERT INTO orders (user_id) VALUES (2); COMMIT")
	s.change("SELECT xpd.alias('user', 3, 'account'); SELECT xpd.expose('e', 'user', 'account')")
	s.change("SELECT xpd.alias('user', 'erased', 4)")
	_, err := s.server.Store.ForgetUnit(t.Context(), user("4"))
	testkit.NoError(t, err)
	s.drain()
	s.expect("postgres", listMergesSQL, "3>account | shared>1")
	s.expect("shop", "SELECT left(reason, 20) || ' ' || (data #>> '{to,id}') FROM xpd.rejected", `conflict: from_id is 2 | from_id: "undefined" 1`)
	s.expect("postgres", "SELECT items_total FROM event", "10000")

	s.change("SELECT xpd.alias('user', 'cookie-' || i, 'user-' || i / 2) FROM generate_series(1, 2500) i")
	s.drain()
	s.expect("postgres", "SELECT count(*) FROM alias WHERE unit_key <> person", "2502")
	s.expect("shop", "SELECT count(*) FROM xpd.queue", "0")
}

func TestAlias_storesMergesThatAnEarlierReleaseRejected(t *testing.T) {
	t.Parallel()
	f := startFixture(t, "")
	f.exec("shop", `SELECT xpd.alias('user', 'a', 1), xpd.alias('user', 'a', 2), xpd.alias('user', 'b', 2), xpd.enqueue('other', '{}');
		WITH removed AS (DELETE FROM xpd.queue RETURNING *)
		INSERT INTO xpd.rejected SELECT now(), seq, kind, 'kind: must be event, order or exposure', data::jsonb FROM removed;
		SELECT xpd.alias('user', 'b', 3)`)
	f.drain()
	f.expect("postgres", listMergesSQL, "a>1 | b>2")
	f.expect("shop", "SELECT concat(left(reason, 8), data #>> '{to,id}') FROM xpd.rejected", "conflict2 | conflict3 | kind: mu")
}

func TestGroupMerges_keepsTheResultOfTheCalls(t *testing.T) {
	t.Parallel()
	join := func(merges []merge) experiment.People {
		people := experiment.People{}
		for _, m := range merges {
			_, _ = people.Join(m.from.Key(), m.to.Key())
		}
		return people
	}
	random := rand.New(rand.NewPCG(1, 1))
	for range 500 {
		merges := make([]merge, 12)
		for i := range merges {
			merges[i] = merge{from: user(fmt.Sprint(random.IntN(12))), to: user(fmt.Sprint(random.IntN(12)))}
		}
		groups := groupMerges(merges)
		for _, group := range groups {
			slices.Reverse(group)
		}
		if !maps.Equal(join(slices.Concat(groups...)), join(merges)) {
			t.Fatalf("the groups %v change the result of %v", groups, merges)
		}
	}
	var signIns []merge
	for i := range batchRows {
		signIns = append(signIns, merge{from: user(fmt.Sprint("cookie-", i)), to: user(fmt.Sprint(i % 10))})
	}
	if n := len(groupMerges(signIns)); n != 2 {
		t.Errorf("independent sign-ins need %d groups, want 2", n)
	}
}
