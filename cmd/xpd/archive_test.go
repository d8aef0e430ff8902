package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/xpd-platform/xpd/api"
	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/months"
)

// archiveFixture is a service whose events are several months old.
type archiveFixture struct {
	*pgstore.Store
	*report.Reporter

	pool       *pgxpool.Pool
	url        string
	archiveDir string
	before     func(r *http.Request) (serve bool) // before and after abort a request by returning false. Set them only between requests.
	after      func(r *http.Request) (tell bool)
}

// ago returns the start of the month n months before the current month.
func ago(n int) time.Time {
	year, month, _ := time.Now().UTC().Date()
	return time.Date(year, month-time.Month(n), 1, 0, 0, 0, 0, time.UTC)
}

func newArchiveFixture(t *testing.T) *archiveFixture {
	t.Helper()
	pool := apitest.NewDB(t)
	node := apitest.Serve(t, pool, func(o *api.Options) { o.ReportTimeout = time.Hour })
	s := &archiveFixture{Store: node.Store, Reporter: node.Reporter, pool: pool, archiveDir: filepath.Join(t.TempDir(), "events")}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if s.before != nil && !s.before(req) {
			panic(http.ErrAbortHandler)
		}
		answer := httptest.NewRecorder()
		node.Routes.ServeHTTP(answer, req)
		if s.after != nil && !s.after(req) {
			panic(http.ErrAbortHandler)
		}
		maps.Copy(w.Header(), answer.Header())
		w.WriteHeader(answer.Code)
		_, _ = w.Write(answer.Body.Bytes())
	}))
	t.Cleanup(server.Close)
	s.url = server.URL
	if _, err := s.CreateLayer(t.Context(), experiment.Layer{Key: "shop", UnitType: "user"}); err != nil {
		t.Fatal(err)
	}
	return s
}

// run runs an xpd command against the service.
func (s *archiveFixture) run(ctx context.Context, stdin string, args ...string) (stdout string, err error) {
	var out bytes.Buffer
	err = run(ctx, append(args, "--server", s.url), command.Streams{In: strings.NewReader(stdin), Out: &out, Err: io.Discard})
	return out.String(), err
}

func (s *archiveFixture) exec(t *testing.T, sql string, args ...any) {
	t.Helper()
	if _, err := s.pool.Exec(t.Context(), sql, args...); err != nil {
		t.Fatal(err)
	}
}

func (s *archiveFixture) count(t *testing.T, sql string, args ...any) (n int) {
	t.Helper()
	if err := s.pool.QueryRow(t.Context(), sql, args...).Scan(&n); err != nil {
		t.Fatal(err)
	}
	return n
}

func everyMetric() []experiment.Metric {
	return []experiment.Metric{
		{Key: "bought", Kind: experiment.MetricConversion, Event: "purchase"},
		{Key: "sales", Kind: experiment.MetricSales, Event: "purchase", CapQuantile: 0.9},
		{Key: "order_value", Kind: experiment.MetricSales, Event: "purchase", Per: "purchase"},
		{Key: "adjusted", Kind: experiment.MetricSales, Event: "purchase", BaselineDays: 14},
		{Key: "mobile", Kind: experiment.MetricMean, Event: "visit", Where: &experiment.Conditions{"device": experiment.StringValue("mobile")}},
		{Key: "steps", Kind: experiment.MetricFunnel, Event: "purchase", Steps: &experiment.Steps{"visit"}},
		{Key: "soon", Kind: experiment.MetricConversion, Event: "purchase", Window: &experiment.Window{ToHours: 24}},
		{Key: "nothing", Kind: experiment.MetricConversion, Event: "purchases"},
	}
}

// startExperiment starts an experiment, and imports 200 exposed units from the given time on.
func (s *archiveFixture) startExperiment(t *testing.T, key string, at time.Time, metrics ...experiment.Metric) {
	t.Helper()
	d := experiment.Definition{Key: key, Layer: "shop", Metrics: metrics, Treatments: []experiment.Treatment{{Key: "blue", Control: true, Weight: 1}, {Key: "green", Weight: 1}}}
	if _, err := s.CreateExperiment(t.Context(), d); err != nil {
		t.Fatal(err)
	}
	s.moveExperiment(t, key, experiment.StateRunning)
	// The number of months that 90 days of history touch would depend on today's date.
	s.exec(t, `UPDATE run SET history_since = '`+at.Format(time.RFC3339)+`' WHERE id = (SELECT max(id) FROM run)`)
	in := experiment.AssignmentImport{Experiment: key, UnitType: "user", Exposed: true}
	for i := range 200 {
		in.Rows = append(in.Rows, experiment.ImportedAssignment{Unit: person(i), Treatment: []string{"blue", "green"}[i%2], At: at.Add(time.Duration(i) * time.Hour)})
	}
	if _, err := s.ImportAssignments(t.Context(), in); err != nil {
		t.Fatal(err)
	}
}

func (s *archiveFixture) moveExperiment(t *testing.T, key string, to experiment.State) {
	t.Helper()
	if _, err := s.MoveExperiment(t.Context(), key, to, 0); err != nil {
		t.Fatal(err)
	}
}

func person(i int) experiment.Unit { return experiment.Unit{Type: "user", ID: fmt.Sprint("u", i)} }

// importEvents imports visits and purchases for the given number of days.
func (s *archiveFixture) importEvents(t *testing.T, from time.Time, days int) {
	t.Helper()
	var all []experiment.Event
	for i := range 20 * days {
		at := from.Add(time.Duration(i) * 72 * time.Minute)
		visit := experiment.Event{ID: experiment.EventID(uuid.New()), Unit: person(i * 7 % 230), Type: "visit", OccurredAt: at, Value: new(float64(i%9) / 7)}
		visit.Properties = map[string]experiment.Value{"device": experiment.StringValue([]string{"mobile", "=desk, \"top\""}[i%2])}
		all = append(all, visit)
		if i%3 == 0 {
			all = append(all, experiment.Event{
				ID: experiment.EventID(uuid.New()), Unit: visit.Unit, Type: "purchase", OccurredAt: at.Add(time.Minute),
				ItemsTotal: new(int64(i*37%900 - 50)), Discounts: new(int64(i % 5)), Currency: "EUR", Order: []string{"", "'a", "b"}[i%3],
			})
		}
	}
	if _, err := s.ImportEvents(t.Context(), all); err != nil {
		t.Fatal(err)
	}
	if err := s.VoidEvent(t.Context(), all[0].ID); err != nil {
		t.Fatal(err)
	}
	s.exec(t, `UPDATE event SET created_at = occurred_at + interval '1 microsecond' WHERE get_byte(uuid_send(id), 15) % 2 = 0`)
}

// insertBulkEvents inserts enough events that the archive processes the table in several parts.
func (s *archiveFixture) insertBulkEvents(t *testing.T, from time.Time) {
	t.Helper()
	s.exec(t, `
INSERT INTO event (id, unit_key, type, occurred_at, received_at)
SELECT gen_random_uuid(), gen_random_uuid(), 'view', $1::timestamptz + i * interval '1 second', now() FROM generate_series(1, 60000) i`, from)
}

// readReport returns the report without its timestamps and its engine. It checks that the report's events are archived
// exactly if moved is true.
func (s *archiveFixture) readReport(t *testing.T, moved bool) report.Report {
	t.Helper()
	r, err := s.Report(t.Context(), "button")
	if err != nil {
		t.Fatal(err)
	}
	if r.MovedOut != moved {
		t.Errorf("the report says that its events are gone: %t", r.MovedOut)
	}
	r.GeneratedAt, r.Watermark, r.MovedOut, r.Engine = time.Time{}, time.Time{}, false, ""
	return r
}

// interrupter cancels a command twice at each distinct request: first before the service handles the request, and then
// before the response is sent.
type interrupter struct {
	sync.Mutex
	seen map[string]int
	end  func()
}

func (i *interrupter) allowStep(r *http.Request, times int) bool {
	i.Lock()
	defer i.Unlock()
	step := r.Method + r.URL.String()
	if i.seen[step] != times {
		return true
	}
	i.seen[step]++
	i.end()
	return false
}

func sameTime(a, b time.Time) bool { return a.Equal(b) }

// TestArchive interrupts xpd archive at every step, while a late event arrives for an archived month. The report must
// not change, and the files must restore every event.
func TestArchive(t *testing.T) {
	t.Parallel()
	s := newArchiveFixture(t)
	s.startExperiment(t, "button", ago(3).AddDate(0, 0, 3), everyMetric()...)
	s.importEvents(t, ago(3), 80)
	s.insertBulkEvents(t, ago(3))
	if _, err := s.ForgetUnit(t.Context(), person(7)); err != nil {
		t.Fatal(err)
	}
	s.moveExperiment(t, "button", experiment.StateStopped)
	s.exec(t, `CREATE TABLE original AS SELECT * FROM event`)
	before := s.readReport(t, false)
	old := `SELECT count(*) FROM event WHERE occurred_at < $1`
	if s.count(t, old, ago(1)) < 60000 || s.count(t, `SELECT count(*) FROM event WHERE occurred_at >= $1`, ago(1)) == 0 {
		t.Fatal("there are not enough events")
	}

	var late sync.Once
	i := &interrupter{seen: map[string]int{}}
	s.before = func(r *http.Request) bool { return i.allowStep(r, 0) }
	s.after = func(r *http.Request) bool {
		if strings.HasSuffix(r.URL.Path, "/remove") {
			late.Do(func() {
				if _, err := s.pool.Exec(t.Context(), `INSERT INTO original SELECT * FROM event WHERE id = $1`, s.importLateEvent(t)); err != nil {
					t.Error(err)
				}
			})
		}
		return i.allowStep(r, 1)
	}
	args := []string{"archive", "--before", months.Name(ago(1)), "--yes", s.archiveDir}
	runs := 0
	for {
		ctx, cancel := context.WithCancel(t.Context())
		i.Lock()
		i.end = cancel
		i.Unlock()
		out, err := s.run(ctx, "", args...)
		ended := ctx.Err() != nil
		cancel()
		if runs++; err == nil {
			t.Logf("%d runs; the last run printed\n%s", runs, out)
			break
		}
		if !ended {
			t.Fatalf("run %d: %v", runs, err)
		}
	}
	s.before, s.after = nil, nil
	if runs < 15 {
		t.Errorf("the command was interrupted only %d times", runs-1)
	}
	if n := s.count(t, old, ago(1)); n != 0 {
		t.Errorf("%d events are still in the database", n)
	}
	if diff := cmp.Diff(before, s.readReport(t, true), cmp.Comparer(sameTime)); diff != "" {
		t.Errorf("the report has changed (-before +after):\n%s", diff)
	}
	s.checkFrozen(t, before)
	s.restoreArchive(t)
}

// importLateEvent stores a late event in an old month. It is safe to call from an HTTP handler.
func (s *archiveFixture) importLateEvent(t *testing.T) [16]byte {
	t.Helper()
	late := experiment.Event{ID: experiment.EventID(uuid.New()), Unit: person(1000), Type: "view", OccurredAt: ago(2).Add(time.Hour)}
	if _, err := s.ImportEvents(t.Context(), []experiment.Event{late}); err != nil {
		t.Error(err)
	}
	return late.ID
}

// checkFrozen requests reports that need archived events, and tries to modify data that must not change.
func (s *archiveFixture) checkFrozen(t *testing.T, before report.Report) {
	t.Helper()
	for _, by := range []report.Settings{
		{Afresh: true}, {By: "device"}, {Days: 2}, {AsOf: new(time.Now())}, {AfterStop: time.Hour}, {Conflicting: true}, {Tolerance: new(time.Hour)},
	} {
		_, err := s.ReportWith(t.Context(), "button", by)
		if invalid, ok := errors.AsType[*experiment.InvalidError](err); !ok || !strings.Contains(invalid.Reason, "were archived") {
			t.Errorf("a report with %+v = %v", by, err)
		}
	}
	s.startExperiment(t, "next", time.Now().Add(-300*time.Hour), everyMetric()[0])
	keeper := report.Keeper{DB: pgtest.DB{Pool: s.pool}, Experiments: s.Store, Reporter: s.Reporter, Logger: slog.New(slog.DiscardHandler)}
	for range 2 {
		if err := keeper.Step(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := s.ExcludeUnit(t.Context(), person(3), "staff"); err != nil {
			t.Fatal(err)
		}
	}
	if diff := cmp.Diff(before, s.readReport(t, true), cmp.Comparer(sameTime)); diff != "" {
		t.Errorf("the report has changed later (-before +after):\n%s", diff)
	}
	if got := s.readSeriesProblems(t); !strings.Contains(got, months.Name(ago(3))+", "+months.Name(ago(2))+" were archived") {
		t.Errorf("a series has the problems %q", got)
	}
}

func (s *archiveFixture) readSeriesProblems(t *testing.T) string {
	t.Helper()
	got, err := s.Series(t.Context(), content.SeriesQuery{By: content.ByMonth, From: ago(3).Format(time.DateOnly)})
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(got.Problems, "; ")
}

// restoreArchive imports all files twice.
func (s *archiveFixture) restoreArchive(t *testing.T) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(s.archiveDir, "*.csv.gz"))
	if err != nil || len(files) < 3 {
		t.Fatalf("unexpected files: %v, %v", files, err)
	}
	for range 2 {
		if out, err := s.run(t.Context(), "", append([]string{"import", "archived"}, files...)...); err != nil {
			t.Fatal(out, err)
		}
		for _, other := range []string{`TABLE event EXCEPT ALL TABLE original`, `TABLE original EXCEPT ALL TABLE event`} {
			if n := s.count(t, `SELECT count(*) FROM (`+other+`) other`); n != 0 {
				t.Errorf("%d events are in %s", n, other)
			}
		}
	}
	if got := s.readSeriesProblems(t); strings.Contains(got, "were archived") {
		t.Errorf("a series has the problems %q after all events were restored", got)
	}
}

// TestArchive_asksForConfirmation checks the command's prompts and messages.
func TestArchive_asksForConfirmation(t *testing.T) {
	t.Parallel()
	s := newArchiveFixture(t)
	month := months.Name(ago(2))
	file := filepath.Join(s.archiveDir, "events-"+month+".csv.gz")
	args := func(more ...string) []string {
		return append([]string{"archive", "--before", months.Name(ago(1)), s.archiveDir}, more...)
	}
	expect := func(stdin, want string, args ...string) {
		t.Helper()
		out, err := s.run(t.Context(), stdin, args...)
		if err != nil {
			out += err.Error()
		}
		if !strings.Contains(out, want) {
			t.Errorf("%v prints\n%s\nwant …%s…", args, out, want)
		}
	}
	expect("", "the database has no events from before "+months.Name(ago(1)), args()...)
	s.importEvents(t, ago(2), 9)
	s.startExperiment(t, "button", ago(2), everyMetric()[0], experiment.Metric{Key: "soon", Kind: experiment.MetricConversion, Event: "purchase", Window: &experiment.Window{ToHours: 1.5}})
	blocked := "is running: stop the experiment, or archive only the months before " + months.Name(ago(3))
	expect("", blocked, args("--yes")...)
	expect("", blocked, args("--dry-run")...)
	s.moveExperiment(t, "button", experiment.StateStopped)
	expect("", month+"   240 events\n\nAffected experiments:\n  button is stopped: its report stays available", args("--dry-run")...)
	if _, err := os.Stat(s.archiveDir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the dry run created the directory: %v", err)
	}
	before := s.readReport(t, false)
	expect("n\n", month+"   240 events   "+file+"   verified, ", args()...)
	expect("", `"removed": 0`, args("--json")...)
	if n := s.count(t, `SELECT count(*) FROM event`); n != 240 {
		t.Fatalf("%d events remain after the command was not confirmed", n)
	}
	s.importLateEvent(t)
	expect("y\n", "Remove these events from the database? [y/N] 241 events were removed from the database", args()...)
	if files, _ := filepath.Glob(filepath.Join(s.archiveDir, "*")); len(files) != 1 {
		t.Errorf("got the files %v, want one file with all events", files)
	}
	got := s.readReport(t, true)
	if diff := cmp.Diff(before, got, cmp.Comparer(sameTime)); diff != "" {
		t.Errorf("the final result differs from the report (-before +after):\n%s", diff)
	}
	s.moveExperiment(t, "button", experiment.StateArchived)
	s.readReport(t, true)
	for name, args := range map[string][]string{
		"--before must be a month such as": {"archive", "--before", "May", s.archiveDir},
		"only months that have ended":      {"archive", "--before", months.Name(ago(-1)), s.archiveDir},
		"no such file":                     {"import", "archived", file + "x"},
	} {
		expect("", name, args...)
	}
}

// TestArchive_verifiesBeforeRemoving checks that events are removed only if the caller has the right count and
// checksum.
func TestArchive_verifiesBeforeRemoving(t *testing.T) {
	t.Parallel()
	s := newArchiveFixture(t)
	s.importEvents(t, ago(2), 9)
	a := report.Archive{DB: pgtest.DB{Pool: s.pool}, Experiments: s.Store, Now: time.Now}
	found, err := a.Sums(t.Context(), months.Name(ago(1)), 0)
	if err != nil || len(found.Months) != 1 {
		t.Fatal(found, err)
	}
	if got, err := a.Remove(t.Context(), 0, found.Months); err == nil || !strings.Contains(err.Error(), "reports may still need") {
		t.Errorf("Remove() without Prepare() = %v, %v", got, err)
	}
	for _, key := range []string{"button", "colour"} {
		s.startExperiment(t, key, ago(2), everyMetric()[0])
		s.moveExperiment(t, key, experiment.StateStopped)
	}
	now := time.Now()
	a.Now = func() time.Time { // Each experiment appears to take a minute.
		now = now.Add(time.Minute)
		return now
	}
	for _, left := range []int{1, 0} {
		if got, err := a.Prepare(t.Context(), []string{months.Name(ago(2))}); err != nil || got.Left != left {
			t.Fatalf("Prepare() = %v, %v, want %d left", got, err, left)
		}
	}
	for _, tally := range []months.Tally{{}, {Events: found.Months[0].Events}, {Events: found.Months[0].Events - 1, Checksum: found.Months[0].Checksum}} {
		got, err := a.Remove(t.Context(), 0, []months.Month{{Month: found.Months[0].Month, Tally: tally}})
		if err != nil || !got.Changed || s.count(t, `SELECT count(*) FROM event`) != 240 {
			t.Errorf("Remove(%v) = %v, %v", tally, got, err)
		}
	}
	for _, want := range []int64{240, 0} { // The request is idempotent.
		if got, err := a.Remove(t.Context(), 0, found.Months); err != nil || got.Changed || got.Events != want {
			t.Errorf("Remove() = %v, %v, want %d", got, err, want)
		}
	}
	row := months.Row{uuid.NewString(), "user", "u1", "view", "2026-01-01T00:00:00.000000Z", "2026-01-01T00:00:00.000000Z", "x", "", "", "", "", "", ""}
	row[12] = experiment.EventID(person(1).Key()).String()
	for place, want := range map[int]string{6: "invalid input syntax", 12: "unit key does not match", 0: "13"} {
		bad := append(months.Row{}, row...)
		switch place {
		case 0:
			bad = bad[:3]
		case 12:
			bad[12] = uuid.NewString()
		}
		_, err := a.Restore(t.Context(), []months.Row{bad})
		if _, ok := errors.AsType[*experiment.InvalidError](err); !ok || !strings.Contains(err.Error(), want) {
			t.Errorf("Restore(%v) = %v, want …%s…", bad, err, want)
		}
	}
}
