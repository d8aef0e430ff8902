package report_test

import (
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

func TestReport_listEditsVoidTheVerdictOnlyForEnrolledUnits(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		list    []string // replaces the list boss, a1-0
		prepare func(*story)
		biased  bool
	}{
		"add a new ID":          {list: []string{"boss", "a1-0", "intern"}},
		"remove an unused ID":   {list: []string{"a1-0"}},
		"add an enrolled ID":    {list: []string{"boss", "a1-0", "b2-7"}, biased: true},
		"remove an enrolled ID": {biased: true},
		"add an excluded ID": {
			list: []string{"a1-0", "b2-700"}, prepare: func(s *story) { testkit.NoError(s.t, s.ExcludeUnit(s.t.Context(), unit("b2-700"), "staff")) },
		},
		"add a merged ID": {
			list: []string{"a1-0", "intern"}, prepare: func(s *story) { testkit.NoError(s.t, s.Alias(s.t.Context(), unit("b2-7"), unit("intern"))) }, biased: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newStory(t, nil)
			s.runStore(t)
			replaceList := func(note experiment.Note, ids ...string) experiment.Change {
				var keys []experiment.UnitKey
				for _, id := range ids {
					keys = append(keys, unit(id).Key())
				}
				_, changes, err := s.ReviseList(experiment.WithNote(t.Context(), note), "staff", keys, 0)
				testkit.NoError(s.t, err)
				s.advanceClock(time.Minute)
				return changes[0]
			}
			_, err := s.PutSegment(t.Context(), experiment.Segment{Key: "staff"}, 0)
			testkit.NoError(s.t, err)
			replaceList(experiment.Note{}, "boss", "a1-0")
			s.revise(func(d *experiment.Definition) { d.Eligible = `!segment("staff")` })
			s.simulateWave(1000, 100, 225)
			if tt.prepare != nil {
				tt.prepare(s)
			}
			for _, dryRun := range []bool{true, false} {
				c := replaceList(experiment.Note{DryRun: dryRun}, tt.list...)
				if (c.Effect == experiment.EffectBias) != tt.biased || strings.Contains(c.Why, "1 ID in button") != tt.biased {
					t.Errorf("the change is %+v, want bias: %t", c, tt.biased)
				}
			}
			if r := s.readCurrentReport(); r.Answered() == tt.biased {
				t.Errorf("the answer is %q, want bias: %t", r.Answer, tt.biased)
			}
			s.exec(`UPDATE target_version SET definition = definition - 'enrolled'`)
			if r := s.readCurrentReport(); r.Answered() {
				t.Errorf("an edit that an earlier release stored without counts is assumed to be harmless: %s", r.Answer)
			}
		})
	}
}
