package experiment

import (
	"slices"
	"time"
)

// ReasonLeaseEnded means that the SDK lease has expired and the process has no cached decision for the unit.
const ReasonLeaseEnded Reason = "lease_ended"

// ScheduleMargin is the time around a scheduled step during which only nodes decide. Clocks differ, and assignments
// made elsewhere take a moment to reach an SDK process.
const ScheduleMargin = 2 * time.Second

// Alone is the state that local evaluation uses instead of the database.
type Alone struct {
	Layers    map[string]*LayerFilter // the layers that the lease holds
	Catalogue bool                    // whether the lease holds the Catalogue
	Heard     time.Time               // when the filters were last complete
	Ended     bool                    // the lease has expired: no unit is enrolled, and no node is reachable

	Print  Print // the unit's fingerprint
	Person bool  // the unit may be a merged identity or a tester
	Memos  []Memo
}

// Trust says how reliable a cached decision (Memo) is.
type Trust uint8

// Trust levels.
const (
	TrustStale Trust = iota // possibly based on other definitions; used only when no node is reachable
	TrustDrawn              // assigned by this process; valid unless a filter contains the unit
	TrustTold               // returned by a node
)

// Memo is a compact cached decision for local evaluation.
type Memo struct {
	experiment, run int32
	treatment       int16
	reason          uint8 // index into cacheableReasons
	Trust           Trust
}

// cacheableReasons lists the reasons that do not depend on the attributes of a request.
var cacheableReasons = [...]Reason{ //nolint:gochecknoglobals // a constant table
	ReasonAssigned, ReasonForced, ReasonShipped, // these come with a treatment
	ReasonEmptied, ReasonTraffic, ReasonHoldout, ReasonLayerClaimed, ReasonPaused, ReasonNotStarted, ReasonEnded, ReasonStopped, ReasonDraft, ReasonArchived,
}

// Memo returns the cache entry for a decision about a unit of the given type, and false if the decision cannot be
// cached.
func (s *Snapshot) Memo(unitType string, d Decision, trust Trust) (Memo, bool) {
	e, reason := s.entries[d.Experiment], slices.Index(cacheableReasons[:], d.Reason)
	if e == nil || reason < 0 || e.layer.UnitType != unitType || d.Reason == ReasonShipped && e.shipsByAttributes() {
		return Memo{}, false
	}
	if e.Version != d.Version { // Only an assignment outlives its version.
		if trust = TrustStale; d.Reason != ReasonAssigned || e.Run == nil || e.Run.No != d.Run || e.treatment(d.Treatment) == nil {
			return Memo{}, false
		}
	}
	m := Memo{experiment: e.ID, reason: uint8(reason), Trust: trust} //nolint:gosec // the table is short
	if e.Run != nil {
		m.run = e.Run.ID
	}
	if t := e.treatment(d.Treatment); t != nil {
		m.treatment = t.No
	}
	return m, true
}

// WithMemos merges more into a copy of old. An entry in more replaces the entry for the same experiment.
func WithMemos(old, more []Memo) []Memo {
	out := append(make([]Memo, 0, len(old)+len(more)), more...)
	for _, m := range old {
		if !slices.ContainsFunc(more, func(o Memo) bool { return o.experiment == m.experiment }) {
			out = append(out, m)
		}
	}
	return out
}

// Enrolled holds the assignments made by local evaluation: Given is sent to the nodes, and Memos is cached.
type Enrolled struct {
	Given []Given
	Memos []Memo
}

// DecideAlone is Decide for local evaluation under an SDK lease. If sure is true, the decisions equal those of a node
// with access to the database, and the caller must store drawn, which includes assignments in prerequisite experiments.
// Otherwise the caller must ask a node.
func (s *Snapshot) DecideAlone(q Question, with Alone, now time.Time) (decisions []Decision, drawn Enrolled, sure bool) {
	a := &localEvaluation{Alone: with, storedNames: s.storedNames}
	a.evaluation = evaluation{question: q, now: now, local: a}
	a.question.Stored = a
	if a.capacity = len(q.Experiments); a.capacity == 0 {
		a.capacity = len(s.byUnitType[q.Unit.Type])
	}
	decisions = s.decideAll(&a.evaluation)
	if with.Ended {
		return decisions, Enrolled{}, true
	}
	unknown := func(d Decision) bool { return d.Reason == ReasonUnknownExperiment }
	if a.needsNode || !with.Catalogue && (q.Experiments == nil || slices.ContainsFunc(decisions, unknown)) {
		return nil, Enrolled{}, false
	}
	return decisions, a.drawn, true
}

// ValuesByUnit reports whether the default values of domains differ between units.
func (s *Snapshot) ValuesByUnit() bool {
	return slices.ContainsFunc(s.source.Domains, func(d Domain) bool { return d.Key != EveryoneDomain && len(d.Values) > 0 })
}

// localEvaluation holds the state of one call of DecideAlone.
type localEvaluation struct {
	Alone
	evaluation

	storedNames []string
	needsNode   bool
	drawn       Enrolled
	capacity    int // initial capacity of the slices in drawn
}

// Attribute implements StoredAttributes. Only the names of stored attributes are known locally, so reading a stored
// attribute defers the decision to a node.
func (a *localEvaluation) Attribute(name string) (any, bool) {
	a.needsNode = a.needsNode || slices.Contains(a.storedNames, name)
	return nil, false
}

func (a *localEvaluation) decide(e *entry) Decision {
	if e.layer.UnitType != a.question.Unit.Type || e.SwitchedOff {
		return a.runChecks(e)
	}
	memo, remembered := a.findMemo(e)
	keeps := e.State.Live() || e.keepsUnits()
	if a.Ended {
		switch {
		case remembered && (memo.Trust == TrustTold || keeps && cacheableReasons[memo.reason] == ReasonAssigned):
			return decideFromMemo(e, memo)
		case keeps:
			return e.refuse(ReasonLeaseEnded)
		case e.shipsByAttributes():
			return a.shipOffline(e)
		}
		return a.runChecks(e)
	}
	filter := a.Layers[e.Layer]
	switch {
	case a.needsNode || filter == nil || isNearScheduleStep(e, a.Heard, a.now):
		return a.deferToNode()
	case memo.Trust == TrustTold:
		return decideFromMemo(e, memo)
	case a.Person || keeps && filter.Strays.Has(a.Print):
		return a.deferToNode()
	case memo.Trust == TrustDrawn:
		return decideFromMemo(e, memo)
	}
	d := a.decideAsNew(e, filter)
	if keeps && remembered && cacheableReasons[memo.reason] == ReasonAssigned && d.Treatment != decideFromMemo(e, memo).Treatment {
		return a.deferToNode() // This process gave the unit another treatment, which the filters may not show yet.
	}
	return d
}

// shipOffline ships nothing if the audience depends on data that only nodes have, such as the list of a segment.
func (a *localEvaluation) shipOffline(e *entry) Decision {
	before := a.needsNode
	a.needsNode = false
	d := a.runChecks(e)
	if a.needsNode {
		d = e.refuse(ReasonLeaseEnded)
	}
	a.needsNode = a.needsNode || before
	return d
}

// decideAsNew decides about a unit that is not in the Strays filter. If such a unit is enrolled, its assignment matches
// the current bucketing.
func (a *localEvaluation) decideAsNew(e *entry, filter *LayerFilter) Decision {
	d := a.runChecks(e)
	switch d.Reason { //nolint:exhaustive // the other reasons are correct for every unit outside the Strays filter
	case ReasonAssigned:
		a.needsNode = a.needsNode || e.MaxUnits > 0
	case ReasonPaused, ReasonEnded, ReasonPrerequisite, ReasonNotEligible, ReasonRuleFailed:
		_, foreign := e.rule.(failingRule)
		a.needsNode = a.needsNode || foreign || filter.Members.Has(a.Print)
	}
	return d
}

func (a *localEvaluation) deferToNode() Decision {
	a.needsNode = true
	return Decision{}
}

// enroll records a local assignment. It adds no Assignment row, because decide finds the memo before it evaluates the
// checks.
func (a *localEvaluation) enroll(e *entry, t *Treatment) {
	if a.drawn.Given == nil {
		a.drawn = Enrolled{make([]Given, 0, a.capacity), make([]Memo, 0, a.capacity)}
	}
	a.drawn.Given = append(a.drawn.Given, Given{e.Key, e.Run.No, t.Key, e.Version})
	a.drawn.Memos = append(a.drawn.Memos, Memo{experiment: e.ID, run: e.Run.ID, treatment: t.No, Trust: TrustDrawn}) // Reason 0 is ReasonAssigned.
}

// checkSegment defers the decision to a node if the segment has a list, or a rule that this version cannot compile.
func (a *localEvaluation) checkSegment(s *compiledSegment) {
	if _, foreign := s.rule.(failingRule); foreign || s.List != 0 {
		a.needsNode = true
	}
}

func (a *localEvaluation) findMemo(e *entry) (Memo, bool) {
	for _, memos := range [...][]Memo{a.drawn.Memos, a.Memos} {
		for _, m := range memos {
			if m.experiment == e.ID && (e.Run == nil || m.run == e.Run.ID) {
				return m, true
			}
		}
	}
	return Memo{}, false
}

func decideFromMemo(e *entry, m Memo) Decision {
	reason, t := cacheableReasons[m.reason], e.byNo[m.treatment]
	if reason == ReasonAssigned {
		return e.decideFromRow(&Assignment{Treatment: m.treatment})
	}
	if reason == ReasonForced || reason == ReasonShipped {
		return e.grant(t, reason)
	}
	return e.refuse(reason)
}

// isNearScheduleStep reports whether now is within ScheduleMargin of the start, the end or a ramp step of e. The end
// counts as near until the filters contain all units that enrolled before it.
func isNearScheduleStep(e *entry, heard, now time.Time) bool {
	near := func(at time.Time) bool { return now.Sub(at).Abs() < ScheduleMargin }
	nearStart := e.Start != nil && near(*e.Start)
	nearEnd := e.End != nil && e.End.Sub(now) < ScheduleMargin && heard.Sub(*e.End) < ScheduleMargin
	return nearStart || nearEnd || slices.ContainsFunc(e.Ramp, func(s RampStep) bool { return near(s.At) })
}
