package report_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report/months"
)

// loadOrderFile loads a file whose only row is the order 7 of January, and returns the warnings.
func (s *story) loadOrderFile(buyer string, total int64) (warnings string) {
	s.t.Helper()
	return s.loadRows(newOrder(buyer, "7", dayOf2025(time.January, 10), total))
}

// listBuyersAt returns the units that had the order at a time.
func (s *story) listBuyersAt(at time.Time) (buyers string) {
	testkit.NoError(s.t, s.pool.QueryRow(s.t.Context(), `
SELECT coalesce(string_agg(DISTINCT u.id, ' '), '') FROM event e JOIN unit u ON u.key = e.unit_key
WHERE (e.type = 'purchase' OR valid_until > $1) AND coalesce(valid_from, occurred_at) <= $1`, at).Scan(&buyers))
	return buyers
}

// Files without times of change give an order to four buyers, and the order is archived after each of the first three loads.
func TestRestore_givesAnOrderOfFilesToOneBuyerAtATime(t *testing.T) {
	t.Parallel()
	for _, sequence := range [][]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}} {
		t.Run(fmt.Sprint(sequence), func(t *testing.T) {
			t.Parallel()
			s, buyers := newStory(t, func(*experiment.Definition) {}), []string{"a", "b", "c", "d"}
			var files [][]months.Row
			var times []time.Time
			for i, buyer := range buyers {
				s.loadOrderFile(buyer, 100)
				s.advanceClock(day)
				if times = append(times, s.now().Add(-time.Hour)); i < len(sequence) {
					files = append(files, slices.Concat(s.archiveBefore("2025-02")...))
				}
			}
			for _, file := range sequence {
				s.restore(files[file])
			}
			for i, want := range buyers {
				if got := s.listBuyersAt(times[i]); got != want {
					t.Errorf("after load %d, the order has the buyers %q, want %q", i, got, want)
				}
			}
		})
	}
}

func TestImport_warnsThatARowOfAnArchivedOrderMayCorrectNothing(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(*experiment.Definition) {})
	const warning = "load the file again after the restore"
	s.loadOrderFile("a", 100)
	s.advanceClock(day)
	if got := s.loadOrderFile("a", 150); strings.Contains(got, warning) {
		t.Errorf("before the archiving, the warnings are %q", got)
	}
	s.advanceClock(day)
	s.archiveBefore("2025-02")
	s.advanceClock(day)
	if got := s.loadOrderFile("a", 100); !strings.Contains(got, warning) {
		t.Errorf("after the archiving, the warnings are %q", got)
	}
}
