package oracle_test

import (
	"errors"
	"flag"
	"maps"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/simulation/oracle"
	"github.com/xpd-platform/xpd/simulation/world"
)

var seeds = flag.Uint64("seeds", 3, "how many worlds to play")

// simulateWorld runs a simulated world against an in-memory service in virtual time, and returns the judge with its
// findings.
func simulateWorld(t *testing.T, seed uint64, f fault) *oracle.Judge {
	t.Helper()
	w := world.World{Seed: seed, People: 2000, Start: time.Unix(1_800_000_000, 0).UTC(), Duration: 5 * time.Minute}
	opening, experimenter := w.Opening(world.AllSlots())
	s, j := newService(opening, f), oracle.New(w, opening)
	s.now = w.Start.Add(-time.Minute)
	runs := map[int32]client.ExportedAssignment{}
	edit := func(e world.Edit) {
		s.now = s.now.Add(10 * time.Millisecond)
		got, err := s.edit(e)
		if (err != nil) != (e.Refused != "") {
			t.Fatalf("seed %d: the edit %s returned %v; the expected refusal is %q", seed, e.Text, err, e.Refused)
		}
		if err != nil {
			return
		}
		told := client.Experiment{
			Definition: got.Definition, State: got.State, SwitchedOff: got.SwitchedOff, Outcome: got.Outcome, Version: got.Version,
		}
		if got.Run != nil {
			told.Run = &client.Run{No: got.Run.No, StartedAt: got.Run.StartedAt}
			runs[got.Run.ID] = client.ExportedAssignment{Experiment: got.Key, Run: got.Run.No}
		}
		j.Edited(told, s.now, s.now)
		s.now = s.now.Add(10 * time.Millisecond)
	}
	for _, e := range opening.Edits {
		edit(e)
	}
	for _, tester := range opening.Testers {
		e := s.definitions.Experiments[s.findExperiment(tester.Experiment)]
		s.forced[tester.Unit] = append(s.forced[tester.Unit], experiment.Forced{Experiment: e.ID, Treatment: tester.Treatment})
	}
	calendar := w.Calendar()
	next := time.Second
	for v, ok := calendar.Next(); ok; v, ok = calendar.Next() {
		for ; next < v.At; next += 2 * time.Second {
			s.now = w.Start.Add(next)
			edit(experimenter.Next(next))
		}
		s.now = w.Start.Add(v.At)
		for _, a := range v.Asks {
			q := oracle.Question{Person: v.Person, Device: a.Device, Attributes: a.Attributes, All: true, Began: s.now, Ended: s.now.Add(time.Millisecond)}
			var got client.Answer
			got.Treatments = s.decide(v.Person.User, a.Attributes.Map())
			if a.Device {
				got.Treatments = append(got.Treatments, s.decide(v.Person.Device, a.Attributes.Map())...)
			}
			got.Values = map[string]experiment.Value{}
			for _, one := range got.Treatments {
				maps.Copy(got.Values, one.Values)
			}
			j.Answer(q, got)
			s.now = s.now.Add(2 * time.Millisecond)
		}
	}
	for _, rows := range s.export(runs) {
		j.Stored(rows)
	}
	j.Finish()
	return j
}

// A correct service violates no invariant, however its experiments are edited.
func TestJudge_soundService(t *testing.T) {
	t.Parallel()
	for seed := range *seeds {
		j := simulateWorld(t, seed+1, fault{})
		for _, v := range j.Found {
			t.Errorf("seed %d: %s", seed+1, v)
		}
		if len(j.Checked) < 8 {
			t.Errorf("seed %d: checked only %v", seed+1, j.Checked)
		}
	}
}

// Each injected fault is detected by the check that is meant for it.
func TestJudge_findsFaults(t *testing.T) {
	t.Parallel()
	for _, f := range []fault{
		{name: "assignments are lost", check: "what was told is stored", forget: true},
		{name: "closed treatments take new units", check: "who may be enrolled", change: func(e *experiment.Experiment) {
			for i := range e.Treatments {
				e.Treatments[i].Weight = max(1, e.Treatments[i].Weight)
			}
		}},
		{name: "emptied treatments are given", check: "reasons fit the rules", change: func(e *experiment.Experiment) {
			for i := range e.Treatments {
				e.Treatments[i].Emptied = false
			}
		}},
		{name: "rules are not asked", check: "who may be enrolled", change: func(e *experiment.Experiment) { e.Eligible = "" }},
		{name: "requirements are not asked", check: "who may be enrolled", change: func(e *experiment.Experiment) { e.Requires = nil }},
		{name: "paused experiments enrol", check: "who may be enrolled", change: func(e *experiment.Experiment) {
			if e.State == experiment.StatePaused {
				e.State = experiment.StateRunning
			}
		}},
		{name: "switches do nothing", check: "reasons fit the rules", change: func(e *experiment.Experiment) { e.SwitchedOff = false }},
		{name: "shipping ignores the audience", check: "reasons fit the rules", change: func(e *experiment.Experiment) { e.Outcome.TestedAudience = false }},
		{name: "weights are not those of the version", check: "shares and independence", change: func(e *experiment.Experiment) {
			for i := range e.Treatments {
				e.Treatments[i].Weight = min(1, e.Treatments[i].Weight)
			}
		}},
		{name: "all runs have one salt", check: "shares and independence", change: func(e *experiment.Experiment) {
			if e.Run != nil {
				again := *e.Run
				again.Salt = []byte("salt")
				e.Run = &again
			}
		}},
		{name: "all layers have one salt", check: "shares and independence", layers: func(l *experiment.Layer) { l.Salt = []byte("salt") }},
		{name: "others are held out each time", check: "who may be enrolled", domain: func(s *service, d *experiment.Domain) {
			d.HoldoutSalt = []byte(s.now.String())
		}},
		{name: "units change slots", check: "slots are for ever", domain: nil, answer: func(s *service, one *client.Treatment) {
			if one.Reason == experiment.ReasonNotEligible && s.now.Nanosecond()%10 == 0 {
				one.Reason = experiment.ReasonTraffic
			}
		}},
		{name: "a claim does not count", check: "one experiment of a layer", answer: func(s *service, one *client.Treatment) {
			if e := s.definitions.Experiments[s.findExperiment(one.Experiment)]; one.Reason == experiment.ReasonLayerClaimed {
				one.Reason, one.Treatment, one.Values, one.Run = experiment.ReasonAssigned, e.Treatments[0].Key, e.Treatments[0].Values, e.Run.No
			}
		}},
	} {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			var checks []string
			for seed := range uint64(5) {
				j := simulateWorld(t, seed+1, f)
				if j.Wrong[f.check] > 0 {
					return
				}
				for check := range j.Wrong {
					checks = append(checks, check)
				}
			}
			t.Error(errors.New("not found by "+f.check), "but by", checks)
		})
	}
}
