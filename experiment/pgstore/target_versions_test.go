package pgstore_test

import (
	"encoding/json"
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/storetest"
)

func changeText(t *testing.T, c experiment.Change) string {
	t.Helper()
	from, errFrom := json.Marshal(c.From)
	to, errTo := json.Marshal(c.To)
	if err := errors.Join(errFrom, errTo); err != nil {
		t.Fatal(err)
	}
	return c.Field + " " + string(from) + " " + string(to) + " " + string(c.Effect)
}

// TestTargetVersions starts with a segment that was created and edited by a release that kept no versions. For a list
// of units, a version stores only the numbers of added and removed units.
func TestTargetVersions(t *testing.T) {
	t.Parallel()
	pool := storetest.NewDB(t)
	o := storetest.Options(pool)
	o.Compile = compile
	targets := storetest.Start(t, o)
	if _, err := pool.Exec(t.Context(), `
INSERT INTO segment (key, definition, version, list, listed, created_at, updated_at) VALUES ('staff', '{"rule": "old"}', 4, 0, 0, now(), now())`); err != nil {
		t.Fatal(err)
	}
	anna := experiment.WithNote(t.Context(), experiment.Note{Author: "anna", Reason: "new office"})
	changed := func() (out []string) {
		t.Helper()
		all, err := targets.TargetVersions(t.Context(), experiment.TargetSegment, "staff")
		if err != nil {
			t.Fatal(err)
		}
		for _, v := range all {
			line := v.Author + ":"
			for _, c := range v.Changes {
				line += " " + changeText(t, c)
			}
			out = append(out, line)
		}
		return out
	}
	if diff := cmp.Diff([]string{":"}, changed()); diff != "" {
		t.Errorf("before the first change (-want +got):\n%s", diff)
	}
	if _, err := targets.PutSegment(anna, experiment.Segment{Key: "staff", Rule: "new"}, 4); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		users   []int
		version int64
		want    error
	}{{[]int{1, 2, 2, 3}, 5, nil}, {[]int{3, 2, 1}, 5, nil}, {[]int{2, 4}, 5, experiment.ErrConflict}, {[]int{2, 4}, 6, nil}, {nil, 0, nil}} {
		var units []experiment.UnitKey
		for _, i := range tt.users {
			units = append(units, storetest.User(i).Key())
		}
		if _, _, err := targets.ReviseList(anna, "staff", units, tt.version); !errors.Is(err, tt.want) {
			t.Errorf("ReviseList(%v, %d) = %v, want %v", tt.users, tt.version, err, tt.want)
		}
	}
	if diff := cmp.Diff([]string{
		":", `anna: rule "old" "new" bias`, `anna: units null {"added":3,"removed":0} new_units`,
		`anna: units null {"added":1,"removed":2} new_units`, `anna: units null {"added":0,"removed":2} new_units`,
	}, changed()); diff != "" {
		t.Errorf("versions (-want +got):\n%s", diff)
	}
	if n := storetest.Count(t, pool, `SELECT count(*) FROM segment_unit`); n != 0 {
		t.Errorf("%d orphaned rows are left in segment_unit", n)
	}
}
