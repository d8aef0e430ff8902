package report_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/experiment"
)

func addTreatmentC(d *experiment.Definition) {
	d.Treatments = append(d.Treatments, experiment.Treatment{Key: "c", Weight: 1})
}

// With every method, treatments are ranked over the periods that they share, whether the seasonal rate rises or falls.
func TestWinner_treatmentAddedLater(t *testing.T) {
	t.Parallel()
	for method, change := range map[string]func(*experiment.Definition){
		"always valid": nil, "planned": withPlan(10_000), "fixed horizon": func(d *experiment.Definition) { d.FixedHorizon = true },
	} {
		for name, tt := range map[string]struct {
			before, after []int
			winner, note  string
		}{
			"high season": {[]int{100, 150}, []int{600, 900, 780}, "b", "b vs c, while both were enrolling units: 45 % vs 39 %"},
			"low season":  {[]int{600, 900}, []int{100, 150, 250}, "c", "c vs b, while both were enrolling units: 12.5 % vs 7.5 %"},
		} {
			t.Run(method+"/"+name, func(t *testing.T) {
				t.Parallel()
				s := newStory(t, change)
				s.useEngine()
				s.simulateWave(2000, tt.before...)
				s.advanceClock(day)
				s.revise(addTreatmentC)
				s.simulateWave(2000, tt.after...)
				s.advanceClock(day)
				s.moveToState(experiment.StateStopped)
				r := s.readCurrentReport()
				s.expectWinner(r, tt.winner)
				expectText(t, r, tt.note, "do not compare them across rows")
			})
		}
	}
}

func TestWinner_needsEvidenceAgainstTheOthers(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		buyers         []int
		winner, answer string
		beatControl    []string
	}{
		"two similar treatments": {[]int{200, 320, 330}, "", "b and c beat a on bought", []string{"b", "c"}},
		"one in between":         {[]int{200, 290, 250}, "", "the data do not show that b is better than c", []string{"b"}},
		"one far ahead":          {[]int{200, 320, 480}, "c", "c also beats b", []string{"b", "c"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newStory(t, addTreatmentC)
			s.simulateWave(2000, tt.buyers...)
			s.moveToState(experiment.StateStopped)
			r := s.readCurrentReport()
			if s.expectWinner(r, tt.winner); !strings.Contains(r.Answer, tt.answer) {
				t.Errorf("the answer is %q, want %q", r.Answer, tt.answer)
			}
			if !slices.Equal(r.BeatControl, tt.beatControl) {
				t.Errorf("%q beat the control, want %q", r.BeatControl, tt.beatControl)
			}
		})
	}
}

// A treatment that was closed before another one was added can be ranked only through the control.
func TestWinner_withoutASharedPeriod(t *testing.T) {
	t.Parallel()
	for winner, buyersOfB := range map[string]int{"": 320, "c": 100} {
		s := newStory(t, nil)
		s.simulateWave(2000, 200, buyersOfB)
		s.revise(func(d *experiment.Definition) { addTreatmentC(d); d.Treatments[1].Weight = 0 })
		s.recordPurchases(s.now(), slices.Concat(s.exposeNewUnits("a", 2000)[:600], s.exposeNewUnits("c", 2000)[:900])...)
		s.moveToState(experiment.StateStopped)
		r := s.readCurrentReport()
		s.expectWinner(r, winner)
		expectText(t, r, "never enrolled units at the same time")
	}
}

// A treatment that has beaten all others at an interim analysis stays the winner.
func TestWinner_ofAnInterimAnalysisStays(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(d *experiment.Definition) { addTreatmentC(d); d.PlannedUnits = 6000 })
	s.simulateWave(1000, 100, 200, 130)
	s.advanceClock(day)
	s.simulateWave(1000, 100, 130, 205)
	s.advanceClock(day)
	s.moveToState(experiment.StateStopped)
	s.expectWinner(s.expectReport("200/2000 330/2000 335/2000"), "b")
}
