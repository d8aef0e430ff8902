package report_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/experiment"
)

func addC(d *experiment.Definition) {
	d.Treatments = append(d.Treatments, experiment.Treatment{Key: "c", Weight: 1})
}

// Treatments are ranked over the periods that they share, by every method and in either direction of a season.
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
				s.wave(2000, tt.before...)
				s.wait(day)
				s.revise(addC)
				s.wave(2000, tt.after...)
				s.wait(day)
				s.move(experiment.StateStopped)
				r := s.read()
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
		"two alike":      {[]int{200, 320, 330}, "", "b and c beat a on bought", []string{"b", "c"}},
		"one in between": {[]int{200, 290, 250}, "", "the data do not show that b is better than c", []string{"b"}},
		"one far ahead":  {[]int{200, 320, 480}, "c", "c also beats b", []string{"b", "c"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newStory(t, addC)
			s.wave(2000, tt.buyers...)
			s.move(experiment.StateStopped)
			r := s.read()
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
		s.wave(2000, 200, buyersOfB)
		s.revise(func(d *experiment.Definition) { addC(d); d.Treatments[1].Weight = 0 })
		s.buy(s.now(), slices.Concat(s.expose("a", 2000)[:600], s.expose("c", 2000)[:900])...)
		s.move(experiment.StateStopped)
		r := s.read()
		s.expectWinner(r, winner)
		expectText(t, r, "never enrolled units at the same time")
	}
}

// A treatment that has beaten all others at an interim analysis stays the winner.
func TestWinner_ofAnInterimAnalysisStays(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(d *experiment.Definition) { addC(d); d.PlannedUnits = 6000 })
	s.wave(1000, 100, 200, 130)
	s.wait(day)
	s.wave(1000, 100, 130, 205)
	s.wait(day)
	s.move(experiment.StateStopped)
	s.expectWinner(s.expect("200/2000 330/2000 335/2000"), "b")
}
