package writerecovery_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/internal/lostwrites"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// expectRecovery recovers the rows of lost, and compares the counts with lines such as "event recovered 2".
func (s site) expectRecovery(lost site, h lostwrites.History, want ...string) {
	s.t.Helper()
	var got []string
	for _, c := range s.recoverFrom(lost.save(h), rand.New(rand.NewPCG(1, 2))).Counts {
		got = append(got, fmt.Sprint(c.Kind, " ", c.Outcome, " ", c.Rows))
	}
	if diff := cmp.Diff(want, got); diff != "" {
		s.t.Errorf("counts (-want +got):\n%s", diff)
	}
}

func (s site) expect(sql, want string) {
	s.t.Helper()
	if got := s.query(sql); got != want {
		s.t.Errorf("%s: got %q, want %q", sql, got, want)
	}
}

func (s site) record(events ...experiment.Event) {
	s.t.Helper()
	testkit.Must(s.Record(s.t.Context(), events))(s.t)
}

func purchase(id, order string, no int, total int64) experiment.Event {
	return experiment.Event{ID: eventID(id, no), Unit: user(id), Type: "purchase", OccurredAt: time.Now(), Order: order, ItemsTotal: &total, Currency: "EUR"}
}

func TestRecovery_keepsEveryFieldOfEvents(t *testing.T) {
	t.Parallel()
	lost, current, h := startExperiment(t).fork()
	events := make([]experiment.Event, 1200) // more than one batch, and more than one part of the upload
	for i := range events {
		events[i] = purchase("tab\t\\N 'ü'", fmt.Sprint("order\\", i), i, 1<<53+1)
		events[i].Value, events[i].Sender, events[i].CreatedAt = new(0.1+float64(i)/3), experiment.Sender(1+i%3), time.Now()
		events[i].Properties = map[string]experiment.Value{
			"text": experiment.StringValue("a\n\"b\"\\" + strings.Repeat("x", 100)), "big": experiment.IntValue(1<<62 + 1), "version": experiment.StringValue("2.10"),
		}
	}
	lost.record(events...)
	current.expectRecovery(lost, h, "event recovered 1200")
	const allSQL = `SELECT md5(string_agg(e::text || u::text, '' ORDER BY e.id)) FROM event e JOIN unit u ON u.key = e.unit_key`
	current.expect(allSQL, lost.query(allSQL))
	current.expect(`SELECT count(*) FROM lost_write`, "0")
}

// The repeated purchase must not count as sent after its correction.
func TestRecovery_datesRepeatedEventsByTheirFirstArrival(t *testing.T) {
	t.Parallel()
	lost, current, h := startExperiment(t).fork()
	first, other := purchase("buyer", "A", 0, 1000), purchase("buyer", "B", 2, 700)
	lost.record(first, other)
	lost.record(purchase("buyer", "A", 1, 400))
	other.OccurredAt = time.Now() // The request had no time.
	current.record(first, other)
	current.expectRecovery(lost, h, "event recovered 3")
	const allSQL = `SELECT string_agg(concat_ws(' ', items_total, occurred_at, received_at), ', ' ORDER BY id) FROM event`
	current.expect(allSQL, lost.query(allSQL))
	h.ID = "standby"
	current.expectRecovery(lost, h, "event present 3")
}

// A plain difference of the two databases would revive the removed event.
func TestRecovery_revivesNoRemovedEvent(t *testing.T) {
	t.Parallel()
	shared, old, late := startExperiment(t), purchase("a", "", 0, 1), purchase("a", "", 2, 1)
	late.OccurredAt = time.Date(2026, 5, 2, 0, 0, 0, 0, time.UTC)
	shared.record(old)
	lost, current, h := shared.fork()
	lost.record(purchase("a", "", 1, 1), late)
	testkit.Must(current.pool.Exec(t.Context(), `DELETE FROM event; INSERT INTO moved_month (month, opened, events, checksum) VALUES ('2026-05', now(), 1, 0)`))(t)
	current.expectRecovery(lost, h, "event recovered 1", "event removed_month 1")
}

func TestRecovery_includesTransactionThatRanAtFork(t *testing.T) {
	t.Parallel()
	lost, current, h := startExperiment(t).fork()
	lost.record(purchase("early", "", 0, 1))
	lost.record(purchase("committed before the fork", "", 0, 1))
	h.Unfinished = make([]uint64, 1)
	testkit.NoError(t, lost.pool.QueryRow(t.Context(), `SELECT min(xmin::text::int8), max(xmin::text::int8) + 1 FROM event`).Scan(&h.Unfinished[0], &h.FirstLost))
	current.expectRecovery(lost, h, "event recovered 1")
	current.expect(`SELECT id FROM unit`, "early")
}

func TestRecovery_skipsApplicationTransactions(t *testing.T) {
	t.Parallel()
	ctx, shared := t.Context(), startExperiment(t)
	track := func(s site, id, order string) {
		version := experiment.OrderVersion{Event: purchase(id, order, 0, 500)}
		version.CreatedAt = time.Now()
		testkit.NoError(t, s.RecordOrders(ctx, []experiment.OrderVersion{version}))
	}
	track(shared, "kept", "1")
	lost, current, h := shared.fork()
	track(lost, "trigger", "2")
	testkit.Must(lost.Record(lostwrites.WithSQLOrigin(ctx), []experiment.Event{purchase("track", "3", 0, 500)}))(t)
	around := func(_ context.Context, _ pgx.Tx, store func() (experiment.ImportResult, error)) error {
		_, err := store()
		return err
	}
	query := pgstore.EventFile{IDs: experiment.IDsFromContent, IsQuery: true}
	testkit.NoError(t, lost.Feeding().StoreFileEvents(ctx, query, []experiment.Event{purchase("query", "", 0, 500)}, around))
	lost.record(purchase("kept", "1", 1, -100), purchase("trigger", "2", 1, -100), purchase("api", "4", 0, 500))
	current.expectRecovery(lost, h, "event recovered 2", "event from_sql 3", "event order_version 1")
	current.expect(`SELECT string_agg(order_id || ':' || items_total, ' ' ORDER BY order_id, items_total) FROM event`, "1:-100 1:500 4:500")
}

func TestRecovery_mergeChangesNoTreatment(t *testing.T) {
	t.Parallel()
	lost, current, h := startExperiment(t).fork()
	want, conflicts := map[string]string{}, 0
	for i := range 20 {
		visitor, account := fmt.Sprint("visitor", i), fmt.Sprint("account", i)
		want[account] = lost.assign(visitor)
		testkit.Must(lost.Expose(t.Context(), user(visitor), []experiment.ExposureRequest{{Experiment: "button", At: time.Now()}}))(t)
		testkit.NoError(t, lost.Alias(t.Context(), user(visitor), user(account)))
		if i > 0 {
			if treatment := current.assign(account); treatment != want[account] {
				want[account], conflicts = treatment, conflicts+1
			}
		}
	}
	testkit.NoError(t, lost.Alias(t.Context(), user("shared device"), user("first owner")))
	testkit.NoError(t, current.Alias(t.Context(), user("shared device"), user("second owner")))
	current.recoverFrom(lost.save(h), rand.New(rand.NewPCG(1, 2)))
	for account, treatment := range want {
		if got := current.assign(account); got != treatment || current.assign(strings.Replace(account, "account", "visitor", 1)) != treatment {
			t.Errorf("%s has the treatment %s, want %s for both IDs", account, got, treatment)
		}
	}
	current.expect(`SELECT count(*) FROM assignment_conflict`, fmt.Sprint(conflicts))
	current.expect(`SELECT count(*) FROM exposure JOIN assignment USING (unit_key, run_id)`, fmt.Sprint(len(want)-conflicts))
	current.expect(`SELECT string_agg(outcome || rows, ' ' ORDER BY outcome) FROM recovery_count WHERE kind = 'merge'`, "conflicting1 recovered20")
}

func TestRecovery_keepsTheIDThatAnExposureNamed(t *testing.T) {
	t.Parallel()
	lost, current, h := startExperiment(t).fork()
	lost.assign("account")
	testkit.NoError(t, lost.Alias(t.Context(), user("visitor"), user("account")))
	testkit.Must(lost.Expose(t.Context(), user("visitor"), []experiment.ExposureRequest{{Experiment: "button", At: time.Now()}}))(t)
	current.expectRecovery(lost, h, "merge recovered 1", "assignment recovered 1", "exposure recovered 1")
	current.expect(`SELECT a.id || ' ' || r.id FROM exposure JOIN unit a ON a.key = unit_key JOIN unit r ON r.key = reported_key`, "account visitor")
}

// The new primary knows no merges, so its erasures have missed the other IDs of these users. As with any late merge, the erasure of an
// anonymous ID does not extend to the account, because the device may be shared.
func TestRecovery_extendsErasureToMergedIDs(t *testing.T) {
	t.Parallel()
	ctx, shared := t.Context(), startExperiment(t)
	testkit.Must(shared.ForgetUnit(ctx, user("returned")))(t)
	shared.assign("phone1")
	lost, current, h := shared.fork()
	for _, ids := range [][2]string{{"phone1", "account1"}, {"laptop1", "account1"}, {"phone2", "account2"}, {"laptop2", "account2"}, {"phone3", "returned"}, {"kiosk", "account1"}} {
		lost.assign(ids[0])
		lost.record(purchase(ids[0], "", 0, 1))
		testkit.NoError(t, lost.Alias(ctx, user(ids[0]), user(ids[1])))
	}
	testkit.NoError(t, current.Alias(ctx, user("kiosk"), user("stranger")))
	testkit.Must(current.ForgetUnit(ctx, user("account1")))(t)
	testkit.Must(current.ForgetUnit(ctx, user("phone2")))(t)
	for _, h.ID = range []string{"primary", "standby"} {
		current.recoverFrom(lost.save(h), rand.New(rand.NewPCG(1, 2)))
		current.expect(`SELECT string_agg(id, ' ' ORDER BY id) FROM unit`, "account2 kiosk laptop2 phone3 returned stranger")
		current.expect(`SELECT count(*) FROM lost_write WHERE data::text ~ 'phone[12]|(laptop|account)1'`, "0")
	}
}

func TestRecovery_storesAssignmentsAfterHarmlessChanges(t *testing.T) {
	t.Parallel()
	ctx, described := t.Context(), splitButton(1)
	lost, current, h := startExperiment(t).fork()
	described.Description, described.MaxUnits, described.End = "Green sells.", 20_000, new(time.Now().Add(time.Hour))
	testkit.Must(lost.MoveExperiment(ctx, "button", experiment.StatePaused, 0))(t)
	testkit.Must(lost.MoveExperiment(ctx, "button", experiment.StateRunning, 0))(t)
	testkit.Must(lost.ReviseExperiment(ctx, described, 0))(t)
	lost.assign("recovered")
	testkit.Must(lost.ReviseExperiment(ctx, splitButton(2), 0))(t)
	lost.assign("listed")
	current.expectRecovery(lost, h, "change lost_definition 4", "assignment recovered 1", "assignment lost_definition 1")
	current.expect(`SELECT id || ' ' || version FROM assignment JOIN unit ON key = unit_key`, "recovered 2")
	current.assign("listed") // The unit may get another treatment than before the loss.
	current.expect(`SELECT string_agg(id, ' ') FROM assignment_conflict JOIN unit ON key = unit_key`, "listed")
}

// Both histories start a second run, and the two runs get the same number.
func TestRecovery_listsRowsOfLostRun(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	lost, current, h := startExperiment(t).fork()
	row := experiment.ImportedAssignment{Unit: user("imported"), Treatment: "green"}
	testkit.Must(lost.ImportAssignments(ctx, experiment.AssignmentImport{Experiment: "button", UnitType: "user", Rows: []experiment.ImportedAssignment{row}}))(t)
	for _, s := range []site{lost, current} {
		testkit.Must(s.MoveExperiment(ctx, "button", experiment.StateStopped, 0))(t)
		testkit.Must(s.StepExperiment(ctx, "button", experiment.Step{To: experiment.StateRunning, NewRun: true}, 0))(t)
	}
	lost.assign("secret")
	testkit.NoError(t, lost.ExcludeUnit(ctx, user("secret"), "staff"))
	current.expectRecovery(lost, h, "change lost_definition 3", "assignment recovered 1", "assignment lost_definition 1")
	current.expect(`SELECT string_agg(r.no::text, '') FROM assignment JOIN run r ON r.id = run_id`, "1")

	const listedSQL = `SELECT count(*) FROM lost_write WHERE data::text LIKE '%secret%' OR unit_key IS NOT NULL`
	current.expect(listedSQL, "2")
	testkit.Must(current.ForgetUnit(ctx, user("secret")))(t)
	current.expect(listedSQL, "0")
}

func TestRecovery_repeatsImportOfPastAssignments(t *testing.T) {
	t.Parallel()
	lost, current, h := startExperiment(t).fork()
	rows := []experiment.ImportedAssignment{{Unit: user("imported"), Treatment: "green", At: time.Now().Add(-48 * time.Hour)}}
	testkit.Must(lost.ImportAssignments(t.Context(), experiment.AssignmentImport{Experiment: "button", UnitType: "user", Exposed: true, Rows: rows}))(t)
	current.expectRecovery(lost, h, "assignment recovered 1", "exposure recovered 1")
	const timesSQL = `SELECT concat_ws(' ', assigned_at, exposed_at, a.imported_at IS NOT NULL) FROM assignment a JOIN exposure USING (unit_key)`
	current.expect(timesSQL, lost.query(timesSQL))
}

func TestRecovery_repeatsImportThatPredatesLiveAssignment(t *testing.T) {
	t.Parallel()
	shared := startExperiment(t)
	rows := []experiment.ImportedAssignment{{Unit: user("live"), Treatment: shared.assign("live"), At: time.Now().Add(-48 * time.Hour)}}
	testkit.Must(shared.Expose(t.Context(), user("live"), []experiment.ExposureRequest{{Experiment: "button", At: time.Now()}}))(t)
	lost, current, h := shared.fork()
	testkit.Must(lost.ImportAssignments(t.Context(), experiment.AssignmentImport{Experiment: "button", UnitType: "user", Exposed: true, Rows: rows}))(t)
	current.expectRecovery(lost, h, "assignment recovered 1", "exposure recovered 1")
	const timesSQL = `SELECT concat_ws(' ', assigned_at, exposed_at, attributes) FROM assignment a JOIN exposure USING (unit_key)`
	current.expect(timesSQL, lost.query(timesSQL))
}

// The exposure has overtaken its assignment, so the lost history has only the unit's key.
func TestRecovery_keepsExposureThatWaitsForItsAssignment(t *testing.T) {
	t.Parallel()
	lost, current, h := startExperiment(t).fork()
	current.assign("early")
	testkit.Must(lost.pool.Exec(t.Context(), `INSERT INTO early_exposure (unit_key, run_id, first_at, last_at, received_at) SELECT $1, id, now(), now(), now() FROM run`,
		[16]byte(user("early").Key())))(t)
	current.expectRecovery(lost, h, "exposure recovered 1")
	current.expect(`SELECT u.id FROM exposure JOIN unit u ON u.key = unit_key`, "early")
}

func TestRecovery_listsDeletions(t *testing.T) {
	t.Parallel()
	shared := startExperiment(t)
	testkit.Must(shared.PutSegment(t.Context(), experiment.Segment{Key: "staff"}, 0))(t)
	lost, current, h := shared.fork()
	testkit.NoError(t, lost.DeleteSegment(t.Context(), "staff"))
	current.expectRecovery(lost, h, "change lost_definition 1")
	current.expect(`SELECT concat_ws(' ', data ->> 'object', data ->> 'key', data ->> 'state') FROM lost_write`, "segment staff deleted")
}

func TestSpool_discardsRowsAfterRestore(t *testing.T) {
	t.Parallel()
	lost, current, h := startExperiment(t).fork()
	lost.assign("discarded")
	spool := lost.save(h)
	if findings := spool.Findings(); len(findings) != 1 || !strings.Contains(findings[0].Problem, "has saved 1 row") {
		t.Errorf("the findings are %+v, want the saved row", findings)
	}
	for _, restoredEpoch := range []uint64{h.Epoch + 1, 0} {
		if isDone, err := spool.UploadPending(t.Context(), pgtest.DB{Pool: current.pool}, restoredEpoch); !isDone || err != nil {
			t.Errorf("UploadPending() = %t, %v; want true", isDone, err)
		}
	}
	current.expect(`SELECT count(*) FROM recovery`, "0")
	if !spool.IsSaved(h.ID) {
		t.Error("the node would save the history again")
	}
}

// The sign-ups of the accounts 2 and 3 are lost, so the application gives these numbers to other users.
func TestRecovery_skipsMergesIntoReusableAccountIDs(t *testing.T) {
	t.Parallel()
	ctx, shared := t.Context(), startExperiment(t)
	shared.assign("1")
	lost, current, h := shared.fork()
	for _, ids := range [][2]string{{"known", "1"}, {"alice", "2"}, {"erased", "3"}, {"random", "7f3a"}} {
		testkit.NoError(t, lost.Alias(ctx, user(ids[0]), user(ids[1])))
	}
	testkit.NoError(t, current.Alias(ctx, user("bob"), user("2")))
	testkit.NoError(t, current.Alias(ctx, user("carol"), user("3")))
	testkit.Must(current.ForgetUnit(ctx, user("erased")))(t)
	current.expectRecovery(lost, h, "merge recovered 2", "merge erased 1", "merge new_account 1")
	current.expect(`SELECT string_agg(u.id || '>' || p.id, ' ' ORDER BY u.id) FROM alias, unit u, unit p WHERE u.key = unit_key AND p.key = person AND u.key <> p.key`,
		"bob>2 carol>3 known>1 random>7f3a")
}

func TestRecovery_repeatsChangesOfStoredEvents(t *testing.T) {
	t.Parallel()
	ctx, shared := t.Context(), startExperiment(t)
	shared.assign("voided")
	enriched, voided := purchase("enriched", "", 0, 500), purchase("voided", "", 0, 500)
	shared.record(enriched, voided)
	lost, current, h := shared.fork()
	testkit.NoError(t, lost.VoidEvent(ctx, voided.ID))
	for s, properties := range map[*site]string{&lost: `{"device": "phone", "plan": "free"}`, &current: `{"plan": "pro"}`} {
		testkit.Must(s.pool.Exec(ctx, `UPDATE event SET properties = $1 WHERE id = $2`, properties, [16]byte(enriched.ID)))(t) // as an import does
	}
	current.expectRecovery(lost, h, "event recovered 2")
	current.expect(`SELECT string_agg(concat(type, properties), ' ' ORDER BY properties) FROM event`, `purchase{"plan": "pro", "device": "phone"} (purchase)`)
	current.expect(`SELECT count(*) FROM input_change WHERE kind = 'retractions'`, "1")
}

// Among files without times of change, the last load decides. A load that changes nothing leaves no trace, so the recovery cannot
// know whether the new primary has since confirmed the stored total.
func TestRecovery_listsFileTotalsOfStoredOrders(t *testing.T) {
	t.Parallel()
	shared, placedAt := startExperiment(t), time.Now().Add(-time.Hour)
	load := func(s site, id, order string, total int64) {
		e := purchase(id, order, 0, total)
		e.ID, e.OccurredAt = experiment.EventID(uuid.NewSHA1(uuid.Nil, fmt.Append(nil, id, order, total))), placedAt
		testkit.Must(s.ImportEvents(t.Context(), []experiment.Event{e}))(t)
	}
	load(shared, "ann", "A", 1000)
	lost, current, h := shared.fork()
	load(lost, "ann", "A", 100000)
	load(lost, "bob", "B", 500)
	load(lost, "cem", "C", 300)
	load(current, "ann", "A", 1000)
	load(current, "eva", "B", 500)
	current.expectRecovery(lost, h, "event recovered 1", "event order_version 2")
	current.expect(`SELECT string_agg(concat_ws(' ', u.id, order_id, items_total), ', ' ORDER BY order_id) FROM event JOIN unit u ON key = unit_key`,
		"ann A 1000, eva B 500, cem C 300")
}
