package experiment_test

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/experiment"
)

// Tracing does not change the decision for any definition or stored state, and the last step of the trace explains the
// decision's reason.
func TestTrace(t *testing.T) {
	t.Parallel()
	last := map[experiment.Reason][]string{ //nolint:exhaustive // the other reasons have no deciding step
		experiment.ReasonAssigned: {"draw", "assignment"}, experiment.ReasonTraffic: {"slot", "domain"}, experiment.ReasonEmptied: {"assignment"},
		experiment.ReasonNotEligible: {"rule"}, experiment.ReasonRuleFailed: {"rule"}, experiment.ReasonPrerequisite: {"requires"},
		experiment.ReasonNotStarted: {"schedule"}, experiment.ReasonEnded: {"schedule"}, experiment.ReasonHoldout: {"holdout"},
		experiment.ReasonLayerClaimed: {"claim"}, experiment.ReasonSwitchedOff: {"switched_off"}, experiment.ReasonForced: {"tester"},
		experiment.ReasonStopped: {"outcome", "assignment"}, experiment.ReasonPaused: {"assignment"}, experiment.ReasonShipped: {"outcome"},
	}
	seen := map[experiment.Reason]bool{} //nolint:exhaustive // it is filled below
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(seed, 2))
		e := runningExperiment(1, "button", "page", 0, experiment.SlotCount)
		for step := range 10 {
			now := epoch.Add(time.Duration(step) * time.Hour)
			if next, err := e.Revise(randomEdit(rng, e.Definition, now), now); err == nil {
				e = next
			}
			e.SwitchedOff = rng.IntN(8) == 0
			e.State = []experiment.State{experiment.StateRunning, experiment.StateRunning, experiment.StateRunning, experiment.StatePaused, experiment.StateStopped}[rng.IntN(5)]
			e.Outcome = []experiment.Outcome{{}, {Keep: true}, {Ship: "green"}}[rng.IntN(3)]
			s := buildSnapshot(t, experiment.Definitions{
				Version:     1,
				Domains:     []experiment.Domain{{Key: experiment.EveryoneDomain, Holdout: 500, HoldoutSalt: []byte("holdout")}},
				Experiments: []experiment.Experiment{e, runningExperiment(2, "tea", "price", 0, 5000)},
			})
			u := unit(rng.IntN(100))
			known := experiment.Known{}
			switch rng.IntN(6) {
			case 0:
				known.Assignments = []experiment.Assignment{{RunID: 1, Treatment: int16(rng.IntN(2)), Version: 1, At: epoch}}
			case 1:
				known.Forced = []experiment.Forced{{Experiment: 1, Treatment: "green"}}
			}
			q := experiment.Question{Unit: u, Experiments: []string{"button"}, Attributes: map[string]any{"premium": rng.IntN(2) == 0}}
			want, _ := s.Decide(q, known, now)
			q.Trace = &experiment.Trace{}
			got, _ := s.Decide(q, known, now)
			if diff := cmp.Diff(want, got); diff != "" {
				t.Fatalf("seed %d: the decision differs (-treatments +explained):\n%s", seed, diff)
			}
			seen[got[0].Reason] = true
			steps := q.Trace.Findings
			if end := steps[len(steps)-1]; end.Experiment != "" || !strings.Contains(" "+strings.Join(last[got[0].Reason], " ")+" ", " "+end.Check+" ") {
				t.Fatalf("seed %d: %s is explained by %+v", seed, got[0].Reason, steps)
			} else if got[0].Treatment != "" && !strings.Contains(end.Found, got[0].Treatment) {
				t.Fatalf("seed %d: the treatment %s is explained by %+v", seed, got[0].Treatment, end)
			}
		}
	}
	for _, r := range []experiment.Reason{
		experiment.ReasonAssigned, experiment.ReasonTraffic, experiment.ReasonNotEligible, experiment.ReasonRuleFailed, experiment.ReasonPrerequisite,
		experiment.ReasonHoldout, experiment.ReasonForced, experiment.ReasonShipped, experiment.ReasonSwitchedOff, experiment.ReasonPaused,
	} {
		if !seen[r] {
			t.Errorf("no random history produced the reason %s", r)
		}
	}
}

func TestTrace_ruleConditions(t *testing.T) {
	t.Parallel()
	for rule, want := range map[string]string{
		"a && b":                `a && b: cannot be evaluated: needs the attribute a && b, with the attributes {"a":true,"b":false}; a: true; b: false`,
		"b":                     `b: false, with the attributes {"a":true,"b":false}`,
		`b || (a && b)`:         `b: false; (a && b): `,
		`b && x == "p && \" q"`: `b: false; x == "p && \" q": `,
	} {
		s := buildSnapshot(t, experiment.Definitions{Version: 1, Experiments: []experiment.Experiment{buttonExperiment(func(e *experiment.Experiment) { e.Eligible = rule })}})
		q := experiment.Question{Unit: unit(1), Experiments: []string{"button"}, Attributes: map[string]any{"a": true, "b": false}, Trace: &experiment.Trace{}}
		s.Decide(q, experiment.Known{}, epoch)
		if got := q.Trace.Findings[len(q.Trace.Findings)-1].Found; !strings.Contains(got, want) {
			t.Errorf("%s is explained as\n%s, want\n%s", rule, got, want)
		}
	}
}
