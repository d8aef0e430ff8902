// Package impact computes which feature flags a change of the definitions affects, and which rights and approvals the change needs.
//
// The package turns each version of a flag into an ordered list of branches, whose conditions are opaque facts about a unit, and
// then finds the pairs of an old and a new branch that one unit can meet. It never evaluates a targeting rule, so two different
// rules count as unrelated. It therefore reports every real change of a value, and some changes that reach nobody.
package impact

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// maxListedMoves limits the moves that are listed for one flag, except for the first move of each pair of values.
const maxListedMoves = 100

// Kinds of subjects.
const (
	KindFlag       = "flag"
	KindExperiment = "experiment"
	KindSegment    = "segment"
	KindDomain     = "domain"
)

// Subject is the object that a change edits, with the details that the definitions do not show.
type Subject struct {
	Kind, Key string

	List   experiment.ListChange // how the segment's ID list changes
	Tester *TesterChange         // set if the change only forces a treatment for one unit
}

// TesterChange holds the keys of a unit's forced treatments before and after a change. An empty key means no forced treatment.
type TesterChange struct {
	From, To  string
	IsPreview bool // a preview link forces the treatment, for every unit that opens the link
}

func (t TesterChange) describeAudience() string {
	if t.IsPreview {
		return "units that open the preview link"
	}
	return "one tester"
}

// Change is a change of the definitions.
type Change struct {
	Subject

	Before, After experiment.Definitions
	Tested        []string // the keys of the experiments that have testers or valid preview links before the change
	Pending       []Pending
	Now           time.Time
}

// Assessment is the impact of a change, and what follows from the impact.
type Assessment struct {
	experiment.Impact

	// Notable omits from Flags what belongs in no history: see Assess on layers.
	Notable []experiment.FlagImpact
	// Restricted lists the flags that only a caller with the right of the flag's owner may change in this way.
	Restricted []experiment.FlagImpact
}

// Assess returns the impact of c.
//
// A change to what a guarded flag serves needs approval, unless the change is a rollback. So do the removal of a flag's guard and
// a new safe value, which would free later changes. A change also counts if a kill switch or a pause hides it, because the approver
// of their end does not see the hidden edits. These changes need neither approval nor the right of a flag's owner:
//   - activating a kill switch, pausing or reverting an experiment, and withdrawing a treatment;
//   - the release of an ended experiment's units to the other experiments of its layer, which enroll those units as approved.
func Assess(c Change) Assessment {
	out := Assessment{Impact: experiment.Impact{Flags: []experiment.FlagImpact{}}}
	before, after := newSides(&c)
	before.isUrgent, after.replacedFlag = isUrgentChange(before, after), before.findChangedFlag()
	oldGuards, newGuards := c.Before.FlagApprovalDomains(), c.After.FlagApprovalDomains()
	// Only an admin can end a domain's requirement, and needs no approver for that.
	endsRequirement := c.Kind == KindDomain && experiment.SecondPersonFor(c.Key, c.After.Domains) == ""
	keys := slices.Concat(slices.Collect(maps.Keys(before.flags)), slices.Collect(maps.Keys(after.flags)))
	slices.Sort(keys)
	shown := map[string][]move{}
	for _, key := range slices.Compact(keys) {
		moves, released := compareFlag(before, after, key)
		shown[key] = moves
		guard := cmp.Or(oldGuards[key], newGuards[key])
		if guard != "" && newGuards[key] == "" && after.flags[key] != nil && !endsRequirement {
			out.ApprovalDomain, out.Unguarded = cmp.Or(out.ApprovalDomain, guard), append(out.Unguarded, key)
		}
		if len(moves)+len(released) == 0 {
			continue
		}
		f := summarizeMoves(before, after, key, slices.Concat(moves, released))
		f.ApprovalDomain = guard
		if out.Flags = append(out.Flags, f); len(moves) == 0 {
			continue
		}
		if out.Notable = append(out.Notable, f); before.isUrgent {
			continue
		}
		isRollback := before.rollsBack(key, moves...)
		if !isRollback {
			out.ApprovalDomain = cmp.Or(out.ApprovalDomain, guard)
		}
		// An experiment can always take back its own values.
		isOwnValue := func(m move) bool { return c.Kind == KindExperiment && m.from.experiment == c.Key }
		if f.Owner != "" && (!isRollback || !all(moves, isOwnValue)) {
			out.Restricted = append(out.Restricted, f)
		}
	}
	if declaresSafeValue(before, after) {
		out.ApprovalDomain = cmp.Or(out.ApprovalDomain, oldGuards[c.Key], newGuards[c.Key])
	}
	if !before.isUrgent {
		out.Canceled = findCanceled(before, after, shown)
	}
	return out
}

// compareFlag returns the moves of one flag. released holds the further moves that only occur because an experiment of the same
// layer starts or ceases to hold its units.
func compareFlag(before, after *side, key string) (moves, released []move) {
	compare := func(v view) []move {
		return findMoves(before.listBranches(key, v), after.listBranches(key, v), before.change.Now)
	}
	moves = compare(view{})
	hidden := compare(view{resumed: true})
	if old, next := before.flags[key], after.flags[key]; old != nil && next != nil {
		hidden = append(hidden, findMoves(listDefault(old), listDefault(next), before.change.Now)...) // The kill switch serves the default.
		if isShipped := func(r experiment.FlagRule) bool { return r.Experiment != "" && !r.IsExperiment() }; editsDefinition(before) &&
			(slices.ContainsFunc(old.Rules, isShipped) || slices.ContainsFunc(next.Rules, isShipped)) {
			hidden = append(hidden, compare(view{resumed: true, stopped: true})...) // An edit must not prepare a kill switch to release a value.
		}
	}
	for _, m := range hidden {
		m.Dormant = true
		m.redundant = slices.ContainsFunc(moves, func(o move) bool { return !o.Dormant && o.From == m.From && o.To == m.To })
		moves = append(moves, m)
	}
	if len(before.soleClaims)+len(after.soleClaims) > 0 {
		released = slices.DeleteFunc(compare(view{claims: true}), func(m move) bool {
			return slices.ContainsFunc(moves, func(o move) bool { return !o.Dormant && o.From == m.From && o.To == m.To })
		})
	}
	return moves, released
}

// editsDefinition reports whether the change is anything but a step of an experiment or a change of a tester.
func editsDefinition(before *side) bool {
	return before.change.Kind != KindExperiment || before.editsOnly || before.experiments[before.change.Key] == nil
}

// summarizeMoves describes the moves of one flag.
func summarizeMoves(before, after *side, key string, moves []move) experiment.FlagImpact {
	c, flag := before.change, cmp.Or(before.flags[key], after.flags[key])
	f := listMoves(moves, c.Tester)
	f.Flag, f.Owner, f.UnitType, f.Rollback = key, flag.Owner, flag.UnitType, before.rollsBack(key, moves...)
	for _, m := range moves {
		for _, pair := range [][2]*branch{{m.from, m.to}, {m.to, m.from}} {
			if e := pair[0].experiment; pair[0].enrolled && pair[1].excludes && c.Kind != KindExperiment && !togglesFlagSwitch(before, after) {
				f.Biases = appendNew(f.Biases, e)
			}
		}
		if c.Kind == KindExperiment && c.Tester == nil && m.to.experiment == c.Key && !m.to.held && m.from.experiment != c.Key && m.from.when != "" {
			f.Overridden = appendNew(f.Overridden, m.FromSource+" ("+m.From.Abbreviate()+" when "+m.from.when+")")
		}
		isReleased := c.Kind == KindExperiment && c.Tester == nil && m.from.experiment == c.Key && m.to.experiment == "" && !m.Dormant
		if isReleased && !before.rollsBack(key, m) {
			f.Reached = appendNew(f.Reached, m.To.Abbreviate()+" from "+m.ToSource)
		}
	}
	f.BiasingSteps = listBiasingSteps(after, key)
	return f
}

// listMoves returns an impact with only the pairs of values and the distinct moves. tester may be nil.
func listMoves(moves []move, tester *TesterChange) (f experiment.FlagImpact) {
	var complete experiment.FlagImpact
	seenMoves, seenPairs := map[experiment.ValueMove]bool{}, map[[2]experiment.Value]bool{}
	for _, m := range moves {
		if tester != nil {
			m.Audience, m.Percent = tester.describeAudience(), 100
		}
		if m.redundant || seenMoves[m.ValueMove] {
			continue
		}
		pair := [2]experiment.Value{m.From, m.To}
		if complete.Moves = append(complete.Moves, m.ValueMove); len(f.Moves) < maxListedMoves || !seenPairs[pair] {
			f.Moves = append(f.Moves, m.ValueMove)
		}
		seenMoves[m.ValueMove], seenPairs[pair] = true, true
	}
	f.Pairs, f.Omitted = complete.ListPairs(), len(complete.Moves)-len(f.Moves)
	return f
}

// listBiasingSteps describes the scheduled steps above the experiment whose run the change begins, in the flag with the given key.
func listBiasingSteps(after *side, key string) (steps []string) {
	e, f, from := after.experiments[after.change.Key], after.flags[key], after.change.Now
	if after.newRun == 0 || !slices.Contains(after.flagsOf[e.Key], f) {
		return nil
	}
	if e.Start != nil && e.Start.After(from) {
		from = *e.Start
	}
	for _, step := range f.ListExclusionSteps(e.Key, from) {
		steps = append(steps, step.Describe())
	}
	return steps
}

// togglesFlagSwitch reports whether the change activates or releases the kill switch of a flag.
func togglesFlagSwitch(before, after *side) bool {
	old, next := before.flags[before.change.Key], after.flags[before.change.Key]
	return before.change.Kind == KindFlag && old != nil && next != nil && old.SwitchedOff != next.SwitchedOff
}

// isUrgentChange reports whether the change only activates a kill switch, pauses or reverts an experiment, or withdraws treatments.
func isUrgentChange(before, after *side) bool {
	c := before.change
	if togglesFlagSwitch(before, after) {
		return after.flags[c.Key].SwitchedOff
	}
	old, next := before.experiments[c.Key], after.experiments[c.Key]
	if c.Kind != KindExperiment || old == nil || next == nil {
		return false
	}
	changes := slices.DeleteFunc(experiment.Changes(old, next, experiment.AnyUnits), func(d experiment.Change) bool {
		return slices.Contains([]string{"name", "description", "owner", "tags"}, d.Field)
	})
	if isReverted(next) && (!isReverted(old) || hasShippedRule(before, c.Key) && !hasShippedRule(after, c.Key)) {
		return all(changes, func(d experiment.Change) bool { return d.Field == "state" || d.Field == "outcome" })
	}
	return len(changes) > 0 && all(changes, func(d experiment.Change) bool {
		withdraws := func(t experiment.Treatment) bool { // Without the control's weight, all new units would get other treatments.
			field, _ := strings.CutPrefix(d.Field, "treatments."+t.Key+".")
			return t.Emptied && (field == "emptied" || field == "weight" && !t.Control)
		}
		return d.Field == "switched_off" && next.SwitchedOff || d.Field == "state" && next.State == experiment.StatePaused ||
			slices.ContainsFunc(next.Treatments, withdraws)
	})
}

func hasShippedRule(s *side, key string) bool {
	for _, f := range s.flags {
		if _, ok := f.ShippedRule(key); ok {
			return true
		}
	}
	return false
}

func all[T any](items []T, holds func(T) bool) bool {
	return !slices.ContainsFunc(items, func(item T) bool { return !holds(item) })
}

func appendNew(texts []string, text string) []string {
	if slices.Contains(texts, text) {
		return texts
	}
	return append(texts, text)
}

// roundUp rounds a positive percentage up to two decimal places, ignoring the error of floating-point arithmetic.
func roundUp(percent float64) float64 { return max(0.01, math.Ceil(percent*100-1e-6)/100) }
