package writerecovery_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// identityLog is what one history has acknowledged about devices and accounts.
type identityLog struct {
	accountOf map[string]string // by device
	isErased  map[string]bool
	unitOf    map[experiment.EventID]string
}

func (l identityLog) clone() identityLog {
	return identityLog{maps.Clone(l.accountOf), maps.Clone(l.isErased), maps.Clone(l.unitOf)}
}

func (l identityLog) knows(account string) bool {
	return slices.Contains(slices.Collect(maps.Values(l.accountOf)), account) || slices.Contains(slices.Collect(maps.Values(l.unitOf)), account)
}

// erase erases an ID with all IDs that are merged with it.
func (l identityLog) erase(id string) {
	if account, ok := l.accountOf[id]; ok {
		id = account
	}
	l.isErased[id] = true
	for device, account := range l.accountOf {
		if account == id {
			l.isErased[device] = true
			delete(l.accountOf, device)
		}
	}
}

// signInAndErase continues a history with random events, sign-ins and erasures. Half of the accounts have numbers as IDs.
func (s site) signInAndErase(random *rand.Rand, l identityLog, steps int, mayErase bool) identityLog {
	ctx := s.t.Context()
	l = l.clone()
	for range steps {
		device, account := fmt.Sprint("device", random.IntN(40)), fmt.Sprint([]string{"", "account"}[random.IntN(2)], 1+random.IntN(12))
		id := []string{device, account}[random.IntN(2)]
		switch action := random.IntN(10); {
		case l.isErased[device] || l.isErased[account]:
		case action < 5:
			e := experiment.Event{ID: eventID(id, random.Int()), Unit: user(id), Type: "view", OccurredAt: time.Now()}
			s.record(e)
			l.unitOf[e.ID] = id
		case action < 8 && l.accountOf[device] == "":
			testkit.NoError(s.t, s.Alias(ctx, user(device), user(account)))
			l.accountOf[device] = account
		case action == 9 && mayErase:
			testkit.Must(s.ForgetUnit(ctx, user(id)))(s.t)
			l.erase(id)
		}
	}
	return l
}

// mergeIdentityLogs is the model of the rules in docs/operations/lost-writes.md.
func mergeIdentityLogs(shared, lost, current identityLog) identityLog {
	want := current.clone()
	for device, account := range lost.accountOf {
		_, err := strconv.Atoi(account)
		switch mayBeReused := err == nil && !shared.knows(account); {
		case current.accountOf[device] != "" || current.isErased[device]:
		case current.isErased[account]:
			want.isErased[device] = true
		case !mayBeReused:
			want.accountOf[device] = account
		}
	}
	for event, id := range lost.unitOf {
		if !want.isErased[id] {
			want.unitOf[event] = id
		}
	}
	return want
}

func (s site) expectIdentities(want identityLog) {
	s.t.Helper()
	var merges, units []string
	for device, account := range want.accountOf {
		merges = append(merges, device+">"+account)
	}
	for _, id := range want.unitOf {
		if want.isErased[id] {
			id = "anonymous"
		}
		units = append(units, id)
	}
	s.expect(`SELECT string_agg(u.id || '>' || p.id, ' ' ORDER BY u.id || '>' COLLATE "C") FROM alias, unit u, unit p
WHERE u.key = unit_key AND p.key = person AND u.key <> p.key`, strings.Join(slices.Sorted(slices.Values(merges)), " "))
	s.expect(`SELECT string_agg(id, ' ' ORDER BY id COLLATE "C") FROM (SELECT coalesce(u.id, 'anonymous') AS id FROM event LEFT JOIN unit u ON u.key = unit_key) e`,
		strings.Join(slices.Sorted(slices.Values(units)), " "))
	for id := range want.isErased {
		const storedSQL = `SELECT id FROM unit WHERE id = $1 UNION ALL SELECT data::text FROM lost_write WHERE $1 IN (data #>> '{unit,id}', data #>> '{to,id}') LIMIT 1`
		if got := s.query(storedSQL, id); got != "" {
			s.t.Errorf("the erased ID %s is stored as %s", id, got)
		}
	}
}

// The new primary erases users and merges devices without knowing the lost merges. The erasure ledger, not the recovery, repeats lost erasures.
func TestRecovery_matchesModelOfIdentities(t *testing.T) {
	t.Parallel()
	for seed := range *seeds {
		t.Run(strconv.Itoa(seed), func(t *testing.T) {
			t.Parallel()
			random, shared := rand.New(rand.NewPCG(uint64(seed), 99)), startExperiment(t)
			sharedLog := shared.signInAndErase(random, identityLog{map[string]string{}, map[string]bool{}, map[experiment.EventID]string{}}, 30, true)
			lost, current, h := shared.fork()
			lostLog := lost.signInAndErase(random, sharedLog, 120, false)
			want := mergeIdentityLogs(sharedLog, lostLog, current.signInAndErase(random, sharedLog, 80, true))
			for _, h.ID = range []string{"primary", "standby"} {
				current.recoverFrom(lost.save(h), random)
				current.expectIdentities(want)
			}
			for i := range 12 { // These erasures also reach the devices of the merges that were left out.
				account := strconv.Itoa(1 + i)
				testkit.Must(current.ForgetUnit(t.Context(), user(account)))(t)
				for device, to := range lostLog.accountOf {
					if to == account && want.accountOf[device] == "" {
						want.erase(device)
					}
				}
				want.erase(account)
			}
			current.expectIdentities(want)
		})
	}
}

// An exposure belongs to the assignment that the user saw, even if the merge is left out and the account's number has a new owner.
func TestRecovery_keepsExposureWhoseMergeIsLeftOut(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	lost, current, h := startExperiment(t).fork()
	for i := range 8 {
		device, account := fmt.Sprint("device", i), strconv.Itoa(i)
		lost.assign(device)
		testkit.NoError(t, lost.Alias(ctx, user(device), user(account)))
		testkit.Must(lost.Expose(ctx, user(account), []experiment.ExposureRequest{{Experiment: "button", At: time.Now()}}))(t)
		if i > 1 {
			current.assign(account)
		}
	}
	current.expectRecovery(lost, h, "merge new_account 8", "assignment recovered 8", "exposure recovered 8")
	current.expect(`SELECT count(*) FROM exposure JOIN unit ON key = unit_key WHERE id LIKE 'device%' AND reported_key IS NULL`, "8")
	current.expect(`SELECT count(*) FROM exposure`, "8")
}

// A restore returns rows whose users are in no other table. The ledger of erasures must find these users too.
func TestRecovery_rowsThatAreLeftOutStayErasedAfterARestore(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	lost, current, h := startExperiment(t).fork()
	testkit.Must(lost.ReviseExperiment(ctx, splitButton(2), 0))(t)
	lost.assign("enrolled")
	testkit.NoError(t, lost.Alias(ctx, user("device"), user("42")))
	current.expectRecovery(lost, h, "change lost_definition 1", "merge new_account 1", "assignment lost_definition 1")
	for _, id := range []string{"enrolled", "42"} { // The other database stands for the history that the restore undoes.
		testkit.Must(lost.ForgetUnit(ctx, user(id)))(t)
	}
	ledger := testkit.Must(pgstore.NewErasureLedger(pgtest.DB{Pool: lost.pool}).Read(ctx))(t)
	testkit.NoError(t, pgstore.NewErasureLedger(pgtest.DB{Pool: current.pool}).Apply(ctx, ledger))
	current.expect(`SELECT count(*) FROM lost_write WHERE data ?| '{unit,to}' OR unit_key IS NOT NULL`, "0")
	current.expect(`SELECT count(*) FROM assignment_conflict WHERE erased_at(unit_key) > 'epoch'`, "0")
}
