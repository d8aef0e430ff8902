package report_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// readTimes returns the seconds since 1970 of a column, by unit ID.
func (s *story) readTimes(table, column string) (times map[string]int64) {
	s.t.Helper()
	sql := `SELECT json_object_agg(u.id, extract(epoch FROM ` + column + `)::bigint) FROM ` + table + ` JOIN unit u ON u.key = unit_key`
	testkit.NoError(s.t, s.pool.QueryRow(s.t.Context(), sql).Scan(&times))
	return times
}

// A log has a row for each visit, in any sequence and in several files, some of which list only assignments.
func TestImportAssignments_keepsTheEarliestTimes(t *testing.T) {
	t.Parallel()
	s, random := newStory(t, nil), rand.New(rand.NewPCG(1, 0))
	s.advanceClock(30 * day)
	assigned, exposed := map[string]int64{}, map[string]int64{}
	keepEarliest := func(times map[string]int64, id string, at time.Time) {
		if earlier, ok := times[id]; !ok || at.Unix() < earlier {
			times[id] = at.Unix()
		}
	}
	for file := range 12 {
		in := experiment.AssignmentImport{Experiment: "button", UnitType: "user", Exposed: file%3 > 0}
		for range 20 {
			id, at := fmt.Sprint("u", random.IntN(40)), s.now().Add(-time.Duration(1+random.IntN(600))*time.Hour)
			in.Rows = append(in.Rows, experiment.ImportedAssignment{Unit: unit(id), Treatment: "a", At: at})
			if keepEarliest(assigned, id, at); in.Exposed {
				keepEarliest(exposed, id, at)
			}
		}
		if file%2 == 0 {
			testkit.Must(s.ImportAssignments(t.Context(), in))(t)
		} else {
			testkit.Must(s.LoadAssignments(t.Context(), experiment.ImportPart{Import: [16]byte{byte(file)}, No: 1, Last: true}, in))(t)
		}
	}
	undated := experiment.AssignmentImport{Experiment: "button", UnitType: "user", Exposed: true}
	for id := range maps.Keys(exposed) {
		undated.Rows = append(undated.Rows, experiment.ImportedAssignment{Unit: unit(id), Treatment: "a"})
	}
	testkit.Must(s.ImportAssignments(t.Context(), undated))(t)

	if diff := cmp.Diff(assigned, s.readTimes("assignment", "assigned_at")); diff != "" {
		t.Errorf("times of assignment (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff(exposed, s.readTimes("exposure", "exposed_at")); diff != "" {
		t.Errorf("times of exposure (-want +got):\n%s", diff)
	}
}
