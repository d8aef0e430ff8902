package impact_test

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/flagtest"
	"github.com/xpd-platform/xpd/experiment/internal/impact"
)

// world holds definitions and the users to whom they apply.
type world struct {
	rng   *rand.Rand
	d     experiment.Definitions
	users []*flagtest.User
}

// action is a change that a user might make.
type action struct {
	impact.Subject

	name     string
	kind     string // the kind of action, if a test counts that kind
	after    experiment.Definitions
	isUrgent bool                             // the action must never wait for approval or for an owner
	editUser func(i int, u *experiment.Known) // changes a user's stored data; may be nil
}

func pick[T any](rng *rand.Rand, choices ...T) T { return choices[rng.IntN(len(choices))] }

// newWorld returns random definitions in which all flags are guarded and owned. Half of the users have visited, and some are testers.
func newWorld(seed uint64) *world {
	rng := rand.New(rand.NewPCG(seed, 71))
	w := &world{rng: rng, d: flagtest.Clone(flagtest.Generate(rng)), users: flagtest.Users(60)}
	w.d.Domains[0].SecondPerson = true
	for i := range w.d.Flags {
		w.d.Flags[i].Owner = "finance"
	}
	e := pick(rng, w.d.Experiments...)
	if i := slices.IndexFunc(w.d.Experiments, func(e experiment.Experiment) bool { return e.Run == nil }); i >= 0 {
		e = w.d.Experiments[i]
	}
	if rng.IntN(3) == 0 || e.Run == nil {
		for i, t := range e.Treatments {
			w.users[i+1].Known.Forced = []experiment.Forced{{Experiment: e.ID, Treatment: t.Key}}
		}
	}
	w.visit()
	if e := w.d.Experiments; len(e) > 1 && rng.IntN(4) == 0 { // Enrolled units of one experiment are now in the slots of another.
		e[0].Slots, e[1].Slots, e[1].Layer = []experiment.SlotRange{{To: 3000}}, []experiment.SlotRange{{From: 3000, To: 10000}}, e[0].Layer
	}
	return w
}

func (w *world) visit() {
	if s, err := w.d.Snapshot(); err == nil {
		for _, u := range w.users[:len(w.users)/2] {
			u.Visit(s, flagtest.Now)
		}
	}
}

func (w *world) listTested() (keys []string) {
	for _, e := range w.d.Experiments {
		isForced := func(f experiment.Forced) bool { return f.Experiment == e.ID }
		if slices.ContainsFunc(w.users, func(u *flagtest.User) bool { return slices.ContainsFunc(u.Known.Forced, isForced) }) {
			keys = append(keys, e.Key)
		}
	}
	return keys
}

// chooseAction returns a random action, or false if the chosen action is not possible.
func (w *world) chooseAction() (action, bool) {
	a := action{after: flagtest.Clone(w.d)}
	ok := pick(w.rng, w.editFlag, w.editFlag, w.editFlag, w.takeStep, w.takeStep, w.editExperiment, w.editSegment, w.editDomain, w.editTester,
		w.deleteDraft, w.archive)(&a)
	_, err := a.after.Snapshot()
	return a, ok && err == nil
}

func (w *world) editFlag(a *action) bool {
	f := &a.after.Flags[w.rng.IntN(len(w.d.Flags))]
	a.Kind, a.Key = impact.KindFlag, f.Key
	i, j := w.rng.IntN(len(f.Rules)+1), w.rng.IntN(len(f.Rules)+1)
	hasValue := i < len(f.Rules) && !f.Rules[i].IsExperiment()
	switch a.name = pick(w.rng, "switch", "default", "insert", "position", "delete", "swap", "percent", "percent", "condition", "value"); {
	case a.name == "switch":
		f.SwitchedOff = !f.SwitchedOff
		a.isUrgent, a.kind = f.SwitchedOff, "release"
	case a.name == "default":
		f.Default = flagtest.GenerateValue(w.rng, f.Key)
	case a.name == "insert":
		f.Rules = slices.Insert(f.Rules, i, flagtest.GenerateRule(w.rng, f.Key))
	case a.name == "position":
		f.FlagDefinition = f.PlaceExperiment(pick(w.rng, w.d.Experiments...).Key)
	case a.name == "delete" && i < len(f.Rules):
		f.Rules = slices.Delete(f.Rules, i, i+1)
	case a.name == "swap" && max(i, j) < len(f.Rules):
		f.Rules[i], f.Rules[j] = f.Rules[j], f.Rules[i]
	case a.name == "percent" && hasValue:
		f.Rules[i].Rollout = flagtest.GenerateRollout(w.rng)
	case a.name == "condition" && hasValue:
		f.Rules[i].When = flagtest.GenerateCondition(w.rng)
	case a.name == "value" && hasValue:
		f.Rules[i].Value = flagtest.GenerateValue(w.rng, f.Key)
	default:
		return false
	}
	return true
}

func (w *world) takeStep(a *action) bool {
	e, t := pick(w.rng, w.d.Experiments...), pick(w.rng, experiment.Transitions()...)
	if t.Step.To == experiment.StateStopped {
		ship := experiment.Outcome{Ship: pick(w.rng, "x", "y", "control"), TestedAudience: true}
		if t.Step.Outcome = pick(w.rng, experiment.Outcome{}, experiment.Outcome{Keep: true}, ship); t.Step.Outcome == ship {
			t.Step.Rollout = new(flagtest.GenerateRollout(w.rng))
		}
	}
	var err error
	a.Kind, a.Key, a.name, a.isUrgent = impact.KindExperiment, e.Key, fmt.Sprint(t.Name, t.Step.Outcome), t.Name == "pause" || t.Name == "switch-off"
	a.kind, a.isUrgent = t.Name, a.isUrgent || t.Name == "stop" && t.Step.Outcome == experiment.Outcome{}
	a.after, err = flagtest.Step(w.d, e.Key, t.Step, flagtest.Now)
	return err == nil && t.Available(e.State, e.SwitchedOff)
}

func (w *world) editExperiment(a *action) bool {
	e := &a.after.Experiments[w.rng.IntN(len(w.d.Experiments))]
	t, flag := &e.Treatments[w.rng.IntN(len(e.Treatments))], pick(w.rng, w.d.Flags...).Key
	a.Kind, a.Key = impact.KindExperiment, e.Key
	switch a.name = pick(w.rng, "withdraw", "restore", "weight", "value", "no value", "slots", "audience", "end"); a.name {
	case "withdraw":
		t.Weight, t.Emptied, a.isUrgent = 0, true, !t.Control
	case "restore":
		t.Weight, t.Emptied = 1, false
	case "weight":
		t.Weight *= 3
	case "value":
		t.Values[flag] = flagtest.GenerateValue(w.rng, flag)
	case "no value":
		delete(t.Values, flag)
	case "slots":
		e.Slots = []experiment.SlotRange{{From: pick(w.rng, 0, 3000), To: pick(w.rng, 6000, 10000)}}
	case "audience":
		e.Eligible = flagtest.GenerateCondition(w.rng)
	case "end":
		e.End = new(flagtest.Now.AddDate(0, 0, pick(w.rng, -1, 1)))
	}
	return e.State != experiment.StateArchived && slices.ContainsFunc(e.Treatments, func(t experiment.Treatment) bool { return t.Weight > 0 })
}

// archive archives a stopped experiment that holds or keeps its units, which takeStep seldom does.
func (w *world) archive(a *action) bool {
	i := slices.IndexFunc(w.d.Experiments, func(e experiment.Experiment) bool { return e.State == experiment.StateStopped && e.Outcome.Ship == "" })
	if i < 0 {
		return false
	}
	var err error
	a.Kind, a.Key, a.name, a.kind = impact.KindExperiment, w.d.Experiments[i].Key, "archive", "archive"
	a.after, err = flagtest.Step(w.d, a.Key, experiment.Step{To: experiment.StateArchived}, flagtest.Now)
	return err == nil
}

// deleteDraft deletes a draft, and prefers a draft that has testers.
func (w *world) deleteDraft(a *action) bool {
	isDraft := func(e experiment.Experiment) bool { return e.CheckDelete(w.d.Experiments) == nil }
	i := slices.IndexFunc(w.d.Experiments, func(e experiment.Experiment) bool { return isDraft(e) && slices.Contains(w.listTested(), e.Key) })
	if i < 0 {
		i = slices.IndexFunc(w.d.Experiments, isDraft)
	}
	if i < 0 || len(w.d.Experiments) == 1 {
		return false
	}
	a.Kind, a.Key, a.name, a.kind = impact.KindExperiment, w.d.Experiments[i].Key, "delete", "deletion"
	a.after.Experiments = slices.Delete(a.after.Experiments, i, i+1)
	return true
}

func (w *world) editSegment(a *action) bool {
	a.Kind, a.name = impact.KindSegment, pick(w.rng, "rule", "add IDs", "remove IDs", "replace IDs")
	if a.name == "rule" {
		a.Key, a.after.Segments[1].Rule = "vip", pick(w.rng, `plan == "gold"`, `plan == "free"`, "true", `segment("blocked")`)
		return true
	}
	old, next, rest := w.d.Segments[0].List, w.d.Segments[0].List+1, w.rng.IntN(3)
	a.Key, a.after.Segments[0].List = "blocked", next
	a.List = map[string]experiment.ListChange{"add IDs": {Added: 1}, "remove IDs": {Removed: 1}, "replace IDs": {Added: 1, Removed: 1}}[a.name]
	a.editUser = func(i int, u *experiment.Known) {
		isListed, isChosen := slices.Contains(u.Lists, old), i%3 == rest
		if u.Lists = nil; isListed && (!isChosen || a.List.Removed == 0) || !isListed && isChosen && a.List.Added > 0 {
			u.Lists = []int32{next}
		}
	}
	return true
}

func (w *world) editDomain(a *action) bool {
	d, flag := &a.after.Domains[w.rng.IntN(2)], pick(w.rng, w.d.Flags...).Key
	a.Kind, a.Key = impact.KindDomain, d.Key
	switch a.name = pick(w.rng, "holdout", "withhold", "values", "slots"); a.name {
	case "holdout":
		d.Holdout = pick(w.rng, 0, 2000, 5000)
	case "withhold":
		d.Withhold = !d.Withhold
	case "values":
		d.Values = pick(w.rng, nil, map[string]experiment.Value{flag: flagtest.GenerateValue(w.rng, flag)})
	case "slots":
		a.Key, a.after.Domains[1].Slots = "half", []experiment.SlotRange{{To: pick(w.rng, 2000, 5000, 8000)}}
	}
	return true
}

func (w *world) editTester(a *action) bool {
	e, n := pick(w.rng, w.d.Experiments...), pick(w.rng, 1, 2, 4, 40)
	isThis := func(f experiment.Forced) bool { return f.Experiment == e.ID }
	change := impact.TesterChange{To: pick(w.rng, "", "control", "x", "y")}
	if i := slices.IndexFunc(w.users[n].Known.Forced, isThis); i >= 0 {
		change.From = w.users[n].Known.Forced[i].Treatment
	}
	a.Kind, a.Key, a.Tester, a.name = impact.KindExperiment, e.Key, &change, fmt.Sprint("tester ", change)
	a.editUser = func(i int, u *experiment.Known) {
		if i != n {
			return
		}
		if u.Forced = slices.DeleteFunc(slices.Clone(u.Forced), isThis); change.To != "" {
			u.Forced = append(u.Forced, experiment.Forced{Experiment: e.ID, Treatment: change.To})
		}
	}
	return true
}
