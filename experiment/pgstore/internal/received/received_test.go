package received

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/migrations"
)

var noon = time.Date(2026, 11, 21, 12, 0, 0, 0, time.UTC)

func newDB(t *testing.T) pgtest.DB {
	t.Helper()
	return pgtest.DB{Pool: pgtest.NewMigrated(t, migrations.Apply)}
}

// newStore returns the store of a node whose clock shows the given time.
func newStore(db pgtx.DB, now time.Time) *Store {
	return &Store{DB: db, Now: func() time.Time { return now }, Logger: slog.New(slog.DiscardHandler)}
}

func flushAndList(t *testing.T, s *Store) experiment.ReceivedNames {
	t.Helper()
	if err := s.flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	names, err := s.List(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return names
}

func TestStore_listsNamesAndTypes(t *testing.T) {
	t.Parallel()
	s := newStore(newDB(t), noon)
	s.MarkEvents([]experiment.Event{{Type: "view"}, {Type: "cart"}, {Type: "view"}})
	s.MarkAttributes(map[string]any{
		"age": int64(7), "größe {\"cm\"}": 1.5, "tags": []any{"a"}, "vip": true,
		"": 1.0, "nul\x00": 1.0, "two\nlines": 1.0, "\xff": 1.0, " padded": 1.0, strings.Repeat("n", maxNameBytes+1): 1.0,
	})
	s.MarkUnitAttributes([]experiment.UnitAttributes{{Values: map[string]experiment.Value{"plan": experiment.StringValue("pro"), "deleted": {}}}})
	want := experiment.ReceivedNames{
		Events: []experiment.ReceivedName{{Name: "cart", LastSeenAt: noon}, {Name: "view", LastSeenAt: noon}},
		Attributes: []experiment.ReceivedName{
			{Name: "age", Type: experiment.AttributeNumber, LastSeenAt: noon},
			{Name: "größe {\"cm\"}", Type: experiment.AttributeNumber, LastSeenAt: noon},
			{Name: "plan", Type: experiment.AttributeString, LastSeenAt: noon},
			{Name: "tags", Type: experiment.AttributeList, LastSeenAt: noon},
			{Name: "vip", Type: experiment.AttributeBoolean, LastSeenAt: noon},
		},
	}
	if diff := cmp.Diff(want, flushAndList(t, s)); diff != "" {
		t.Errorf("List() (-want +got):\n%s", diff)
	}
}

func TestStore_updatesLastSeenOncePerReset(t *testing.T) {
	t.Parallel()
	db := newDB(t)
	s, later := newStore(db, noon), noon.Add(time.Hour)
	expect := func(s *Store, want time.Time) {
		t.Helper()
		s.MarkEvents([]experiment.Event{{Type: "view"}})
		if got := flushAndList(t, s).Events[0].LastSeenAt; !got.Equal(want) {
			t.Errorf("last seen at %v, want %v", got, want)
		}
	}
	expect(s, noon)
	s.Now = func() time.Time { return later }
	expect(s, noon)
	s.events.reset()
	expect(s, later)
	expect(newStore(db, noon), later) // a node whose clock is behind
}

// Several nodes receive more names than fit. Memory and the table stay bounded, and a later name still gets in.
func TestStore_keepsMostRecentNames(t *testing.T) {
	t.Parallel()
	db := newDB(t)
	var nodes sync.WaitGroup
	for node := range 4 {
		nodes.Go(func() {
			s := newStore(db, noon)
			for i := range 3 * maxNames {
				s.MarkAttributes(map[string]any{fmt.Sprint("junk", node*maxNames/2+i): true})
			}
			if n := len(s.attributes.listPending()); n != maxNames {
				t.Errorf("%d names in memory, want %d", n, maxNames)
			}
			if err := s.flush(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
	nodes.Wait()
	s := newStore(db, noon.Add(time.Minute))
	s.MarkAttributes(map[string]any{"zone": "a"})
	if !slices.ContainsFunc(flushAndList(t, s).Attributes, func(n experiment.ReceivedName) bool { return n.Name == "zone" }) {
		t.Error("the newest name is not listed")
	}
	var rows int
	if err := db.Pool.QueryRow(t.Context(), `SELECT count(*) FROM received_name`).Scan(&rows); err != nil || rows != maxNames {
		t.Errorf("%d rows, %v; want %d", rows, err, maxNames)
	}
}

func TestStore_retriesAfterFailure(t *testing.T) {
	t.Parallel()
	db := newDB(t)
	s := newStore(db, noon)
	s.MarkEvents([]experiment.Event{{Type: "view"}})
	rename := func(from, to string) {
		t.Helper()
		if _, err := db.Pool.Exec(t.Context(), "ALTER TABLE "+from+" RENAME TO "+to); err != nil {
			t.Fatal(err)
		}
	}
	rename("received_name", "away")
	if s.flush(t.Context()) == nil {
		t.Fatal("flush() succeeded without its table")
	}
	rename("away", "received_name")
	if got := flushAndList(t, s).Events; len(got) != 1 {
		t.Errorf("events = %v, want view", got)
	}
}

func markKnownNames() func() {
	s, events := &Store{}, []experiment.Event{{Type: "view"}}
	attributes := map[string]any{"country": "DE", "age": int64(34), "vip": true, "device": "mobile", "app": "2.10"}
	mark := func() {
		s.MarkEvents(events)
		s.MarkAttributes(attributes)
	}
	mark()
	s.events.confirm(s.events.listPending())
	s.attributes.confirm(s.attributes.listPending())
	return mark
}

func TestMark_knownNamesDoNotAllocate(t *testing.T) { //nolint:paralleltest // AllocsPerRun counts the allocations of all goroutines
	if n := testing.AllocsPerRun(1000, markKnownNames()); n != 0 {
		t.Errorf("%g allocations, want none", n)
	}
}

func BenchmarkMark_knownNames(b *testing.B) {
	mark := markKnownNames()
	for b.Loop() {
		mark()
	}
}
