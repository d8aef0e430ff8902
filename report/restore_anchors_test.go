package report_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/ordertable"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/months"
)

// Release 0.5 gave a version of an order the ID of the order's first version, if that version was archived.
func TestRestore_keepsTheCorrectionsOfFormat5(t *testing.T) {
	t.Parallel()
	for _, sequence := range [][]int{{0}, {0, 1}, {1, 0, 1, 0}} {
		t.Run(fmt.Sprint(sequence), func(t *testing.T) {
			t.Parallel()
			s := newStory(t, func(*experiment.Definition) {})
			placed := time.Date(2025, 1, 10, 0, 0, 0, 0, time.UTC)
			var files [][]months.Row
			for version, buyer := range []string{"a", "b"} {
				s.advanceClock(day)
				key := [16]byte(unit(buyer).Key())
				s.exec(`INSERT INTO unit (key, type, id) VALUES ($1, 'user', $2)`, key, buyer)
				s.exec(`INSERT INTO event (id, unit_key, type, occurred_at, received_at, created_at, items_total, currency, order_id, sender)
					VALUES ($1, $2, 'purchase', $3, $4, $4, $5, 'EUR', '7', 1)`, uuid.UUID(ordertable.AnchorID("user", "7", placed)), key, placed, s.now(), 100-40*version)
				if slices.Contains(sequence, version) {
					files = append(files, slices.Concat(s.archiveBefore("2025-02")...))
				}
			}
			for _, file := range sequence {
				s.restore(files[file])
			}
			series, err := s.Series(t.Context(), content.SeriesQuery{From: "2025-01-10", To: "2025-01-11"})
			testkit.NoError(s.t, err)
			if got := series.Points[0].Money; len(got) != 1 || got[0].Orders != 1 || got[0].Sales != 60 {
				t.Errorf("the orders are %+v, want one order of 60", got)
			}
			s.exec(`DO $$ BEGIN ASSERT NOT EXISTS (SELECT FROM incomplete_month), 'a month is incomplete'; END $$`)
		})
	}
}

// Release 0.5 did not see an order's archived versions when it stored a later version. The archived rows can return in any sequence.
func TestRestore_letsTheLastVersionOfFormat5Win(t *testing.T) {
	t.Parallel()
	type version struct {
		buyer string
		total int64
	}
	for name, c := range map[string]struct {
		archived, later []version
		sales           int64
	}{
		"reinstated":           {[]version{{"a", 100}, {"a", 0}}, []version{{"a", 70}}, 70},
		"reinstated as before": {[]version{{"a", 100}, {"a", 0}}, []version{{"a", 100}}, 100},
		"moved":                {[]version{{"a", 100}, {"a", 90}}, []version{{"b", 70}}, 70},
		"moved and cancelled":  {[]version{{"a", 100}, {"a", 0}}, []version{{"b", 0}, {"b", 0}}, 0},
	} {
		for _, isReversed := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " ", isReversed), func(t *testing.T) {
				t.Parallel()
				s := newStory(t, func(*experiment.Definition) {})
				placed := time.Date(2025, 1, 10, 0, 0, 0, 0, time.UTC)
				store := func(versions []version) {
					id := ordertable.AnchorID("user", "7", placed)
					for _, v := range versions {
						s.advanceClock(day)
						key := [16]byte(unit(v.buyer).Key())
						s.exec(`INSERT INTO unit (key, type, id) VALUES ($1, 'user', $2) ON CONFLICT DO NOTHING`, key, v.buyer)
						s.exec(`INSERT INTO event (id, unit_key, type, occurred_at, received_at, items_total, currency, order_id, sender)
							VALUES ($1, $2, 'purchase', $3, $4, $5, 'EUR', '7', 1)`, id, key, placed, s.now(), v.total)
						id = ordertable.NewEventID()
					}
				}
				store(c.archived)
				rows := slices.Concat(s.archiveBefore("2025-02")...)
				s.exec(`UPDATE removed_event SET removed_at = $1`, s.now()) // The removal has used the database's clock.
				store(c.later)
				slices.SortFunc(rows, func(a, b months.Row) int { return strings.Compare(a.ReceivedAt(), b.ReceivedAt()) })
				if isReversed {
					slices.Reverse(rows)
				}
				for row := range slices.Chunk(rows, 1) {
					s.restore(row)
				}
				series, err := s.Series(t.Context(), content.SeriesQuery{From: "2025-01-10", To: "2025-01-11"})
				testkit.NoError(s.t, err)
				var orders, sales int64
				for _, m := range series.Points[0].Money {
					orders, sales = orders+m.Orders, sales+m.Sales
				}
				if sales != c.sales || orders != min(1, c.sales) {
					t.Errorf("got %d orders of %d, want the sales %d from the last version", orders, sales, c.sales)
				}
			})
		}
	}
}

// A version must not date from the placing only because the order's purchase event is archived.
func TestRestore_keepsTheTimeOfAChangeToAnArchivedPurchase(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(*experiment.Definition) {})
	placed := time.Date(2025, 1, 10, 0, 0, 0, 0, time.UTC)
	s.importEvents(t, newOrder("ann", "7", placed, 100))
	rows := slices.Concat(s.archiveBefore("2025-02")...)
	s.importEvents(t, changedAt(newOrder("ann", "7", placed, 60), placed.AddDate(0, 3, 0)))
	s.restore(rows)
	s.exec(`DO $$ BEGIN ASSERT (SELECT valid_from > '2025-04-01' FROM event WHERE items_total = 60), 'the change dates from the placing'; END $$`)
}
