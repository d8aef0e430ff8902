package imports_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/storetest"
	"github.com/xpd-platform/xpd/internal/pgtest"
)

// loadInto loads rows of users into an experiment, as one part.
func loadInto(tb testing.TB, s *pgstore.Store, key string, part experiment.ImportPart, rows ...experiment.ImportedAssignment) experiment.ImportResult {
	tb.Helper()
	got, err := s.LoadAssignments(tb.Context(), part, experiment.AssignmentImport{Experiment: key, UnitType: "user", Exposed: true, Rows: rows})
	if err != nil {
		tb.Fatalf("LoadAssignments() = %v", err)
	}
	return got
}

func part(no int) experiment.ImportPart {
	return experiment.ImportPart{Import: [16]byte{1}, No: no, Last: true}
}

func TestLoadAssignments(t *testing.T) {
	t.Parallel()
	pool := storetest.NewDB(t)
	s := storetest.Start(t, storetest.Options(pool))
	storetest.MustLayer(t, s, "checkout")
	storetest.MustRun(t, s, storetest.WithoutTraffic("button"))
	at := time.Date(2026, 1, 2, 3, 4, 5, 678_000, time.UTC)
	rows := []experiment.ImportedAssignment{
		{Unit: storetest.User(1), Treatment: "green", At: at},
		storetest.Imported(2, "control"), storetest.Imported(3, "blue"),
		storetest.Imported(2, "control"), storetest.Imported(2, "green"), storetest.Imported(4, "green"),
	}
	conflicts := []experiment.Rejection{{Row: 2, Reason: "unknown treatment blue"}, {Row: 4, Reason: "conflict: the unit already has the treatment control"}}
	want := experiment.ImportResult{Inserted: 3, Present: 1, Rejected: conflicts}
	wantResult(t, loadInto(t, s, "button", part(1), rows...), want)
	wantResult(t, loadInto(t, s, "button", part(1), rows...), want) // as after a lost response
	wantResult(t, loadInto(t, s, "button", part(2), rows...), experiment.ImportResult{Present: 4, Rejected: conflicts})
	if d := storetest.MustDecide(t, s, storetest.User(4), "button"); d.Treatment != "green" {
		t.Errorf("loaded unit gets %+v right after the last part, want green", d)
	}
	for sql, want := range map[string]int{
		"SELECT count(*) FROM unit WHERE type = 'user' AND id <> ''":                                                3,
		"SELECT count(*) FROM exposure x JOIN assignment a USING (unit_key, run_id) WHERE exposed_at = assigned_at": 3,
		"SELECT count(*) FROM assignment WHERE assigned_at = '2026-01-02T03:04:05.000678Z'":                         1,
	} {
		if got := storetest.Count(t, pool, sql); got != want {
			t.Errorf("%s = %d, want %d", sql, got, want)
		}
	}
	// A later import can supply the time that the first import did not have.
	loadInto(t, s, "button", part(3), experiment.ImportedAssignment{Unit: storetest.User(4), Treatment: "green", At: at})
	importInto(t, s, "button", true, experiment.ImportedAssignment{Unit: storetest.User(2), Treatment: "control", At: at}, experiment.ImportedAssignment{Unit: storetest.User(1), Treatment: "green", At: at.Add(time.Hour)})
	if got := storetest.Count(t, pool, "SELECT count(*) FROM exposure x JOIN assignment a USING (unit_key, run_id) WHERE exposed_at = assigned_at AND assigned_at = '2026-01-02T03:04:05.000678Z'"); got != 3 {
		t.Errorf("%d units have the time of the second import, want 3", got)
	}
}

// TestLoadAssignments_exclusive loads units while nodes enroll them, in the same run and in another experiment of the
// layer that starts during the load.
func TestLoadAssignments_exclusive(t *testing.T) {
	t.Parallel()
	pool := storetest.NewDB(t)
	a, b := storetest.Start(t, storetest.Options(pool)), storetest.Start(t, storetest.Options(pool))
	storetest.MustLayer(t, a, "checkout")
	storetest.MustRun(t, a, storetest.EvenSplit("here", "checkout", 0, 5000))
	if _, err := a.CreateExperiment(t.Context(), storetest.EvenSplit("later", "checkout", 5000, experiment.SlotCount)); err != nil {
		t.Fatal(err)
	}
	const units, size = 400, 40
	seen := make([]sync.Map, units) // treatments of "here" that any node returned
	var wg sync.WaitGroup
	for _, s := range []*pgstore.Store{a, b} {
		for w := range 4 {
			wg.Go(func() {
				for i := range 2 * units {
					u := (i*7 + w*101) % units
					decisions, err := s.Treatments(t.Context(), storetest.User(u), nil)
					if err != nil {
						t.Error(err)
					}
					for _, d := range decisions {
						if d.Experiment == "here" && d.Treatment != "" {
							seen[u].Store(d.Treatment, true)
						}
					}
				}
			})
		}
	}
	loaded := 0
	for no := range units / size {
		if no == units/size/2 {
			storetest.MustMove(t, b, "later", experiment.StateRunning)
		}
		rows := make([]experiment.ImportedAssignment, 0, size)
		for i := no * size; i < (no+1)*size; i++ {
			rows = append(rows, storetest.Imported(i, "green"))
		}
		r := loadInto(t, a, "here", part(no+1), rows...)
		loaded += r.Inserted + r.Present
		if r.Inserted+r.Present+len(r.Rejected) != size {
			t.Errorf("part %d: %+v does not account for %d rows", no+1, r, size)
		}
	}
	wg.Wait()
	for i := range units {
		for _, s := range []*pgstore.Store{a, b} {
			if d := storetest.MustDecide(t, s, storetest.User(i), "here"); d.Treatment != "" {
				seen[i].Store(d.Treatment, true)
			}
		}
		n := 0
		seen[i].Range(func(any, any) bool { n++; return true })
		if n > 1 {
			t.Errorf("unit %d received %d treatments", i, n)
		}
	}
	if got := storetest.Count(t, pool, "SELECT count(*) FROM (SELECT unit_key FROM assignment GROUP BY unit_key HAVING count(*) > 1) twice"); got != 0 {
		t.Errorf("%d units are in two experiments of one layer", got)
	}
	t.Logf("%d of %d units were loaded", loaded, units)
}

func TestLoadEvents(t *testing.T) {
	t.Parallel()
	pool := storetest.NewDB(t)
	s := storetest.Start(t, storetest.Options(pool))
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	total, value := int64(1999), 0.1
	event := func(id byte, e experiment.Event) experiment.Event {
		e.ID, e.Unit, e.OccurredAt = experiment.EventID{15: id}, storetest.User(int(id)), at
		return e
	}
	purchase := event(1, experiment.Event{Type: "purchase", ItemsTotal: &total, Currency: "EUR", Order: "7", Properties: storetest.Properties()})
	if _, err := s.Record(t.Context(), []experiment.Event{event(4, experiment.Event{Type: "seen"})}); err != nil {
		t.Fatal(err)
	}
	events := []experiment.Event{
		event(4, experiment.Event{Type: "later"}), event(3, experiment.Event{Type: "rounds", Value: &value}), event(3, experiment.Event{Type: "later"}), purchase,
	}
	for _, tt := range []struct {
		no   int
		want experiment.ImportResult
	}{{1, experiment.ImportResult{Inserted: 2, Present: 2}}, {1, experiment.ImportResult{Inserted: 2, Present: 2}}, {2, experiment.ImportResult{Present: 4}}} {
		got, err := s.LoadEvents(t.Context(), part(tt.no), events)
		if err != nil {
			t.Fatal(err)
		}
		wantResult(t, got, tt.want)
	}
	if _, err := s.LoadEvents(t.Context(), part(4), events); !errors.Is(err, experiment.ErrOverloaded) {
		t.Errorf("a part that overtook the one before it gets %v, want %v", err, experiment.ErrOverloaded)
	}
	if got := storetest.Count(t, pool, "SELECT count(*) FROM event WHERE type = 'later'"); got != 0 {
		t.Errorf("%d events replaced others with their ids", got)
	}
	h, err := s.UnitHistory(t.Context(), storetest.User(1))
	purchase.Sender = experiment.SenderServer
	if diff := cmp.Diff([]experiment.Event{purchase}, h.Events); err != nil || diff != "" {
		t.Errorf("history of unit 1: %v (-want +got):\n%s", err, diff)
	}
	if got := storetest.Count(t, pool, "SELECT count(*) FROM event WHERE properties IS NULL"); got != 2 {
		t.Errorf("%d events have no properties, want 2", got)
	}
}

// enrollNewUnits enrolls new units sequentially until stop is called, which returns the p99 latency.
func enrollNewUnits(b *testing.B, s *pgstore.Store, who string) (stop func() time.Duration) {
	b.Helper()
	done, result := make(chan struct{}), make(chan time.Duration)
	go func() {
		var took []time.Duration
		for i := 0; ; i++ {
			select {
			case <-done:
				slices.Sort(took)
				result <- took[len(took)*99/100]
				return
			default:
			}
			begin := time.Now()
			if _, err := s.Treatments(b.Context(), experiment.Unit{Type: "user", ID: fmt.Sprint(who, i)}, nil); err != nil {
				b.Error(err)
			}
			took = append(took, time.Since(begin))
		}
	}()
	return func() time.Duration { close(done); return <-result }
}

// BenchmarkLoad compares a load of assignments, units and exposures with a plain COPY of the same rows, while
// new units are enrolled in another layer.
func BenchmarkLoad(b *testing.B) {
	pool := storetest.NewDB(b)
	s := storetest.Start(b, storetest.Options(pool))
	storetest.MustLayer(b, s, "checkout")
	storetest.MustRun(b, s, storetest.WithoutTraffic("button"))
	storetest.MustLayer(b, s, "search")
	storetest.MustRun(b, s, storetest.EvenSplit("colour", "search", 0, experiment.SlotCount))
	const size = 25_000
	rows := make([]experiment.ImportedAssignment, size)
	fill := func(who string, n int) {
		for i := range rows {
			rows[i] = experiment.ImportedAssignment{Unit: experiment.Unit{Type: "user", ID: fmt.Sprintf("%s-%d-%d", who, n, i)}, Treatment: "green"}
		}
	}
	var bare, load, slowBare, slowLoad time.Duration
	for n := 0; b.Loop(); n++ {
		fill("copied", n)
		stop := enrollNewUnits(b, s, fmt.Sprint("a", n, "-"))
		begin := time.Now()
		copyRows(b, pgtest.DB{Pool: pool}, rows)
		bare += time.Since(begin)
		slowBare += stop()
		fill("loaded", n)
		stop = enrollNewUnits(b, s, fmt.Sprint("b", n, "-"))
		begin = time.Now()
		loadInto(b, s, "button", experiment.ImportPart{Import: [16]byte{1}, No: n + 1}, rows...)
		load += time.Since(begin)
		slowLoad += stop()
	}
	b.ReportMetric(float64(size*b.N)/bare.Seconds(), "COPY-rows/s")
	b.ReportMetric(float64(size*b.N)/load.Seconds(), "rows/s")
	stop := enrollNewUnits(b, s, "alone-")
	<-time.After(2 * time.Second) // Measure the baseline without a concurrent load.
	b.ReportMetric(stop().Seconds()*1000, "p99-ms-alone")
	b.ReportMetric(slowBare.Seconds()*1000/float64(b.N), "p99-ms-COPY")
	b.ReportMetric(slowLoad.Seconds()*1000/float64(b.N), "p99-ms")
}

// copyRows copies rows into the unit, assignment and exposure tables in one transaction, in key order.
func copyRows(b *testing.B, db pgtest.DB, rows []experiment.ImportedAssignment) {
	b.Helper()
	keys := make([][16]byte, len(rows))
	for i, r := range rows {
		keys[i] = r.Unit.Key()
	}
	order := make([]int, len(rows))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(i, j int) int { return slices.Compare(keys[i][:], keys[j][:]) })
	now := time.Now()
	err := db.Do(b.Context(), func(ctx context.Context, c *pgx.Conn) error {
		return pgx.BeginFunc(ctx, c, func(tx pgx.Tx) error {
			for _, t := range []struct {
				name    string
				columns []string
				row     func(i int) []any
			}{
				{"unit", []string{"key", "type", "id"}, func(i int) []any { return []any{keys[i], "user", rows[i].Unit.ID} }},
				{"assignment", []string{"unit_key", "run_id", "treatment", "version", "assigned_at"}, func(i int) []any { return []any{keys[i], int32(1000), int16(1), int64(1), now} }},
				{"exposure", []string{"unit_key", "run_id", "exposed_at"}, func(i int) []any { return []any{keys[i], int32(1000), now} }},
			} {
				source := pgx.CopyFromSlice(len(rows), func(i int) ([]any, error) { return t.row(order[i]), nil })
				if _, err := tx.CopyFrom(ctx, pgx.Identifier{t.name}, t.columns, source); err != nil {
					return err
				}
			}
			return nil
		})
	})
	if err != nil {
		b.Fatal(err)
	}
}

// TestLoadEvents_byKey checks that parts look up existing units by key. With sequential scans, each part would
// take longer than the previous part.
func TestLoadEvents_byKey(t *testing.T) {
	t.Parallel()
	pool := storetest.NewDB(t)
	s := storetest.Start(t, storetest.Options(pool))
	events := make([]experiment.Event, 500)
	for no := range 3 {
		for i := range events {
			events[i] = storetest.PageView(no*len(events)+i, storetest.User(i))
		}
		if _, err := s.LoadEvents(t.Context(), part(no+1), events); err != nil {
			t.Fatalf("LoadEvents() = %v", err)
		}
	}
	for _, c := range pool.AcquireAllIdle(t.Context()) {
		if _, err := c.Exec(t.Context(), "SELECT pg_stat_force_next_flush()"); err != nil {
			t.Error(err)
		}
		c.Release()
	}
	// Count rows and not scans, because since PostgreSQL 17 one index scan can find many keys of an array.
	const stats = " FROM pg_stat_user_tables WHERE relname = 'unit'"
	if byKey, bySeqScan := storetest.Count(t, pool, "SELECT idx_tup_fetch::int"+stats), storetest.Count(t, pool, "SELECT seq_tup_read::int"+stats); byKey < len(events) || bySeqScan > 0 {
		t.Errorf("%d units were found by key and %d by reading the table, want at least %d and none", byKey, bySeqScan, len(events))
	}
}
