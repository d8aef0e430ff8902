package main

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// environment is a cluster whose definitions the promotion test edits.
type environment struct {
	realShop

	api *client.Client
}

func newEnvironment(t *testing.T) environment {
	t.Helper()
	s := newRealShop(t)
	return environment{s, testkit.Must(client.New([]string{s.URL}, nil))(t)}
}

const sampleUsers = 48

// serve returns the value of each flag for each sample user, and enrolls the users as an application would. Every fourth user has the
// plan enterprise.
func (e environment) serve() (values [sampleUsers]map[string]experiment.Value) {
	e.t.Helper()
	var questions []client.Question
	for i := range values {
		questions = append(questions, client.Question{
			Unit: client.Unit{Type: "user", ID: fmt.Sprint("user-", i)}, Flags: []string{experiment.AllFlags},
			Attributes: map[string]any{"plan": []string{"enterprise", "free", "pro", "free"}[i%4], "age": i * 7 % 60},
		})
	}
	for i, a := range testkit.Must(e.api.TreatmentsOfMany(e.t.Context(), questions))(e.t) {
		if a.Problem != nil {
			e.t.Fatal(a.Problem)
		}
		values[i] = map[string]experiment.Value{}
		for _, f := range a.Flags {
			values[i][f.Flag] = f.Value
		}
	}
	return values
}

func (e environment) isServing(value string) bool {
	served := e.serve()
	return slices.ContainsFunc(served[:], func(values map[string]experiment.Value) bool {
		for _, v := range values {
			if v.Any() == value {
				return true
			}
		}
		return false
	})
}

func (e environment) listFlags() []experiment.FlagStatus {
	return testkit.Must(e.api.Flags().List(e.t.Context(), experiment.DefaultStaleDays))(e.t).Flags
}

func (e environment) findFlag(key string) (found experiment.FlagStatus) {
	for _, f := range e.listFlags() {
		if f.Key == key {
			found = f
		}
	}
	return found
}

func (e environment) putFlag(f experiment.FlagDefinition) {
	e.t.Helper()
	testkit.Must(e.api.Flags().Put(e.t.Context(), f, 0))(e.t)
}

// listVersions returns the version of everything that an apply can change.
func (e environment) listVersions() (versions string) {
	e.t.Helper()
	const sql = `SELECT (SELECT version FROM definitions) || ' ' || (SELECT count(*) FROM target_version) || ' ' || (SELECT count(*) FROM experiment_version)`
	testkit.NoError(e.t, e.pool.QueryRow(e.t.Context(), sql).Scan(&versions))
	return versions
}

// decision is something that production's users have decided.
type decision struct {
	object, text string
	flag         string      // the flag of a withdrawal, whose shipped rule can serve the treatment too
	holds        func() bool // in production
}

// loss is a value that a decision on production has taken from a sample user.
type loss struct {
	user  int
	flag  string
	value experiment.Value
}

// promotionWorld edits two environments at random. Most rules and treatments have a value of their own, so the users' values show
// which of them are in effect.
type promotionWorld struct {
	*rand.Rand

	t                   *testing.T
	staging, production environment
	decisions           []decision
	losses              map[loss]string // the kind of decision
	offered             string          // the values that offerLostValue has served in a second way
	names               int
	counts              map[string]int
}

func (w *promotionWorld) newName(prefix string) string {
	w.names++
	return fmt.Sprint(prefix, w.names)
}

func toValue(text string) (v experiment.Value) {
	_ = v.UnmarshalJSON([]byte(`"` + text + `"`))
	return v
}

func (w *promotionWorld) newRule() experiment.FlagRule {
	when := []string{"", `plan == "pro"`, "age < 30", "age >= 20"}[w.IntN(4)]
	if w.IntN(3) == 0 {
		segment := w.newName("segment")
		w.staging.send("PUT /v1/segments/"+segment, fmt.Sprintf(`{"rule": "age > %d"}`, w.IntN(40)), http.StatusOK)
		when = `segment("` + segment + `")`
	}
	return experiment.FlagRule{When: when, Value: toValue(w.newName("rule")), Rollout: experiment.Rollout{Percent: new(float64(30 + w.IntN(70)))}}
}

func (w *promotionWorld) addFlag() {
	exclusion := experiment.FlagRule{When: `plan == "enterprise"`, Value: toValue("off")}
	w.staging.putFlag(experiment.FlagDefinition{Key: w.newName("flag"), Default: toValue("off"), Rules: []experiment.FlagRule{exclusion, w.newRule()}})
}

// pickRule returns a flag and the index of one of its ordinary rules, or -1.
func (w *promotionWorld) pickRule(e environment) (f experiment.FlagDefinition, index int) {
	flags := e.listFlags()
	if len(flags) == 0 {
		return f, -1
	}
	f = flags[w.IntN(len(flags))].FlagDefinition
	for _, i := range w.Perm(len(f.Rules)) {
		if i > 0 && f.Rules[i].Experiment == "" {
			return f, i
		}
	}
	return f, -1
}

func (w *promotionWorld) pickExperiment(e environment, states ...experiment.State) (client.Experiment, bool) {
	all := slices.DeleteFunc(testkit.Must(e.api.Experiments(w.t.Context(), ""))(w.t), func(x client.Experiment) bool { return !slices.Contains(states, x.State) })
	if len(all) == 0 {
		return client.Experiment{}, false
	}
	return all[w.IntN(len(all))], true
}

func (w *promotionWorld) editStaging() {
	switch f, i := w.pickRule(w.staging); w.IntN(15) {
	case 0:
		w.addFlag()
	case 1, 2:
		w.addExperiment(f)
	case 3:
		f.Rules = slices.Insert(f.Rules, 1+w.IntN(len(f.Rules)), w.newRule())
		w.staging.putFlag(f)
	case 4, 5, 6:
		w.advanceStagingExperiment()
	case 8, 9, 10:
		w.offerLostValue()
	case 7:
		if segments := testkit.Must(w.staging.api.Targets().Segments(w.t.Context()))(w.t); len(segments) > 0 {
			w.staging.send("PUT /v1/segments/"+segments[w.IntN(len(segments))].Key, fmt.Sprintf(`{"rule": "age < %d"}`, 20+w.IntN(40)), http.StatusOK)
		}
	default:
		if f.Description = w.newName("text"); i >= 0 {
			switch w.IntN(4) {
			case 0:
				f.Rules = slices.Delete(f.Rules, i, i+1)
			case 1:
				f.Rules[i].When = w.newRule().When
			default:
				f.Rules[i].Percent = new(float64(w.IntN(3) * 50))
			}
		}
		w.staging.putFlag(f)
	}
}

// offerLostValue serves a value on staging that production has taken, through a new rule or a domain.
func (w *promotionWorld) offerLostValue() {
	losses := slices.SortedFunc(maps.Keys(w.losses), func(a, b loss) int { return cmp.Compare(a.value.Literal(), b.value.Literal()) })
	if len(losses) == 0 {
		return
	}
	l := losses[w.IntN(len(losses))]
	w.offered += l.value.Literal()
	if w.counts["offer"]++; w.IntN(3) == 0 {
		w.staging.applyText(fmt.Sprintf(`domains: [{key: half, slots: [{from: 0, to: 5000}], values: {%s: %s}}]`, l.flag, l.value.Literal()))
		return
	}
	f, rule := w.staging.findFlag(l.flag).FlagDefinition, w.newRule()
	rule.Value = l.value
	f.Rules = slices.Insert(f.Rules, 1+w.IntN(len(f.Rules)), rule)
	w.staging.putFlag(f)
}

// addExperiment adds a draft in a new layer, directly below the exclusion of f.
func (w *promotionWorld) addExperiment(f experiment.FlagDefinition) {
	key := w.newName("test")
	f.Rules = slices.Insert(f.Rules, 1, experiment.FlagRule{Experiment: key})
	w.staging.putFlag(f)
	w.staging.applyText(fmt.Sprintf(`{layers: [{key: %[1]s, unit_type: user}], experiments: [{key: %[1]s, layer: %[1]s, slots: [{from: 0, to: 6000}], treatments: [
  {key: a, control: true, weight: 1, values: {%[2]s: "off"}}, {key: b, weight: 1, values: {%[2]s: %[1]s-b}}, {key: c, weight: 1, values: {%[2]s: %[1]s-c}}]}]}`, key, f.Key))
}

func (w *promotionWorld) advanceStagingExperiment() {
	e, ok := w.pickExperiment(w.staging, experiment.StateDraft, experiment.StateRunning)
	switch choice := w.IntN(4); {
	case !ok:
	case choice == 0:
		e.Treatments[1].Weight++
		e.Description = w.newName("text")
		testkit.Must(w.staging.api.ReviseExperiment(w.t.Context(), e.Definition, e.Version))(w.t)
	case e.State == experiment.StateDraft:
		w.staging.xpd("experiment start " + e.Key)
	case choice == 1:
		w.staging.xpd("experiment stop " + e.Key)
		w.staging.xpd("experiment archive " + e.Key)
	default:
		w.staging.xpd("experiment ship " + e.Key + " b 100")
		w.staging.xpd("experiment archive " + e.Key)
	}
}

func (w *promotionWorld) decide(kind string, d decision) {
	d.text = kind + " " + d.text
	if w.t.Log("production:", d.object, d.text); !d.holds() {
		w.t.Fatalf("the decision %s has no effect", d.text)
	}
	w.decisions = append(w.decisions, d)
}

func (w *promotionWorld) forgetLosses(flag string) {
	maps.DeleteFunc(w.losses, func(l loss, _ string) bool { return l.flag == flag })
}

func (w *promotionWorld) forget(object string) {
	w.decisions = slices.DeleteFunc(w.decisions, func(d decision) bool { return d.object == object || "flag "+d.flag == object })
}

// observe calls edit, and updates the losses by comparing what the users get. kind is empty for an edit that is no decision.
func (w *promotionWorld) observe(kind string, edit func()) {
	before := w.production.serve()
	edit()
	w.counts[kind]++
	for user, values := range w.production.serve() {
		for _, flag := range slices.Sorted(maps.Keys(values)) {
			from, to := before[user][flag], values[flag]
			isLaunch := kind == "" || kind == "ship" && !strings.HasPrefix(fmt.Sprint(from.Any()), "test")
			if delete(w.losses, loss{user, flag, to}); from != to && from.Any() != "off" && !isLaunch {
				w.losses[loss{user, flag, from}] = kind
			}
		}
	}
}

func (w *promotionWorld) editProduction() {
	f, i := w.pickRule(w.production)
	switch choice := w.IntN(14); {
	case f.Key != "" && w.production.findFlag(f.Key).SwitchedOff && choice > 6:
		w.observe("", func() { w.production.xpd("flag switch-on " + f.Key) })
	case choice < 2 && i >= 0:
		w.observe("rollback", func() { w.rollBack(f, i) })
	case choice < 7 && choice > 2 && f.Key != "":
		w.takeValues(f)
	case choice%11 == 2 && f.Key != "" && len(w.production.findFlag(f.Key).Experiments) == 0 && len(w.staging.findFlag(f.Key).Experiments) == 0:
		w.production.xpd("flag delete --force " + f.Key)
		w.forget("flag " + f.Key)
		w.forgetLosses(f.Key)
		w.counts["deletion"]++
		w.decide("deletion", decision{object: "flag " + f.Key, holds: func() bool { return w.production.findFlag(f.Key).Key == "" }})
	default:
		if e, ok := w.pickExperiment(w.production, experiment.StateDraft, experiment.StateRunning); ok {
			w.advanceProductionExperiment(e)
		}
	}
}

// takeValues makes a decision of a kind that only the losses check.
func (w *promotionWorld) takeValues(f experiment.FlagDefinition) {
	production := w.production
	segments := testkit.Must(production.api.Targets().Segments(w.t.Context()))(w.t)
	stopped, hasStopped := w.pickExperiment(production, experiment.StateStopped)
	choice := w.IntN(5)
	w.t.Log("production: takes values of", f.Key, "in the way", choice)
	switch {
	case choice == 0:
		w.observe("kill switch", func() { production.xpd("flag switch-off " + f.Key) })
	case choice == 1 && len(segments) > 0:
		key, rule := segments[w.IntN(len(segments))].Key, fmt.Sprintf(`{"rule": "age == %d"}`, w.IntN(60))
		w.observe("segment", func() { production.send("PUT /v1/segments/"+key, rule, http.StatusOK) })
	case choice == 2 && hasStopped && stopped.Outcome.Ship == "":
		w.observe("", func() { production.xpd("experiment archive " + stopped.Key) })
	case choice == 3:
		rule := w.newRule()
		rule.When = ""
		f.Rules = slices.Insert(f.Rules, 1, rule)
		w.observe("", func() { production.putFlag(f) })
		w.observe("own rollout", func() { w.rollBack(f, 1) })
	default:
		f.Rules = slices.Insert(f.Rules, 1, experiment.FlagRule{When: fmt.Sprint("age > ", 30+w.IntN(20)), Value: toValue("off")})
		w.observe("exclusion", func() { production.putFlag(f) })
	}
}

// rollBack sets a rule to 0 %, in the console's way or with a hand-written file.
func (w *promotionWorld) rollBack(f experiment.FlagDefinition, i int) {
	if *f.Rules[i].Percent == 0 {
		return
	}
	if f.Rules[i].Percent = new(0.0); w.IntN(2) == 0 {
		w.production.putFlag(f)
	} else {
		var r client.ApplyRequest
		r.Flags = []experiment.FlagDefinition{f}
		testkit.Must(w.production.api.ApplyDefinitions(w.t.Context(), r))(w.t)
	}
	w.t.Log("production: rolls back", f.Key, f.Rules[i].Describe())
}

func (w *promotionWorld) advanceProductionExperiment(e client.Experiment) {
	var flag string
	for flag = range e.Treatments[1].Values {
		break
	}
	isOffered := strings.Contains(w.offered, e.Key+"-") // Other users may then have the value already.
	lacks := func(treatment string) func() bool {
		return func() bool { return isOffered || !w.production.isServing(e.Key+"-"+treatment) }
	}
	switch choice := w.IntN(4); {
	case w.production.findFlag(flag).Key == "":
	case e.State == experiment.StateDraft:
		w.observe("", func() { w.production.xpd("experiment start " + e.Key) })
	case choice < 2:
		e.Treatments[1].Emptied, e.Treatments[1].Weight = true, 0
		ctx := experiment.WithNote(w.t.Context(), experiment.Note{AcceptBias: true})
		w.observe("withdrawal", func() { testkit.Must(w.production.api.ReviseExperiment(ctx, e.Definition, e.Version))(w.t) })
		w.decide("withdrawal", decision{object: "experiment " + e.Key, flag: flag, holds: lacks("b")})
	case choice == 2:
		w.observe("revert", func() { w.production.xpd("experiment stop " + e.Key + " --serve-nothing") })
		w.decide("revert", decision{object: "flag " + flag, text: e.Key, holds: func() bool { return lacks("b")() && lacks("c")() }})
	default:
		w.observe("ship", func() { w.production.xpd("experiment ship " + e.Key + " c 100") })
		w.decide("ship", decision{object: "flag " + flag, text: e.Key, holds: func() bool {
			rule, ships := w.production.findFlag(flag).ShippedRule(e.Key)
			return ships && rule.Value.Any() == e.Key+"-c" && lacks("b")()
		}})
	}
}
