package experiment

import (
	"slices"
	"time"
)

// ReasonLeaseEnded means that the SDK lease has expired and the process has no cached decision for the unit. An SDK
// lease is a time-limited permission for a process to assign units by local evaluation, without a request to a node.
const ReasonLeaseEnded Reason = "lease_ended"

// ScheduleMargin is the time around an experiment's start, end or ramp step during which only nodes decide. Clocks
// differ, and assignments made elsewhere take a moment to reach an SDK process.
const ScheduleMargin = 2 * time.Second

// Alone is the state that local evaluation uses instead of the database to decide about one unit.
type Alone struct {
	Layers    map[string]*LayerFilter // for each leased layer, by key: the units that may need a node's decision
	Catalogue bool                    // the lease covers the list of experiments, so that list is known to be complete
	Heard     time.Time               // when the filters were last known to be complete
	Ended     bool                    // the lease has expired and no node is reachable, so no new unit is enrolled
	Lists     ListHashes              // the segments' ID lists that are known locally

	// Unreachable means that no node serves this request. Units are still enrolled in the experiments that need no node.
	Unreachable bool

	Print  Print  // the unit's fingerprint, which is looked up in the filters
	Person bool   // the unit may be a tester or part of a merged identity, whose data only nodes have
	Memos  []Memo // the cached decisions about the unit
}

// lacksNode reports whether the evaluation must return a partial result instead of deferring to a node.
func (s *Alone) lacksNode() bool { return s.Ended || s.Unreachable }

// Trust says how reliable a cached decision (Memo) is.
type Trust uint8

// Trust levels.
const (
	TrustStale Trust = iota // possibly based on outdated definitions; used only when no node is reachable
	TrustDrawn              // assigned by this process; valid unless a filter contains the unit
	TrustTold               // returned by a node, and therefore authoritative
)

// Memo is a compact cached decision for local evaluation.
type Memo struct {
	experiment, run int32 // the IDs of the experiment and its run
	treatment       int16 // Treatment.No
	reason          uint8 // index into cacheableReasons
	Trust           Trust
}

// cacheableReasons lists the reasons that do not depend on the attributes of a request.
var cacheableReasons = [...]Reason{ //nolint:gochecknoglobals // a constant table
	ReasonAssigned, ReasonForced, ReasonShipped, // these come with a treatment
	ReasonEmptied, ReasonTraffic, ReasonHoldout, ReasonLayerClaimed, ReasonPaused, ReasonNotStarted, ReasonEnded, ReasonStopped, ReasonDraft, ReasonArchived,
}

// Memo returns the cache entry for a decision about a unit of the given type, and false if the decision cannot be
// cached. If the decision comes from another version of the experiment, the entry gets TrustStale instead of trust.
func (s *Snapshot) Memo(unitType string, d Decision, trust Trust) (Memo, bool) {
	e, reason := s.entries[d.Experiment], slices.Index(cacheableReasons[:], d.Reason)
	if e == nil || reason < 0 || e.layer.UnitType != unitType {
		return Memo{}, false
	}
	if d.Reason == ReasonShipped && e.shipsByAttributes() {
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

// WithMemos returns a new slice with the entries of cached and updates. An update replaces the entry for the same experiment.
func WithMemos(cached, updates []Memo) []Memo {
	out := append(make([]Memo, 0, len(cached)+len(updates)), updates...)
	for _, m := range cached {
		if !slices.ContainsFunc(updates, func(o Memo) bool { return o.experiment == m.experiment }) {
			out = append(out, m)
		}
	}
	return out
}

// Enrolled holds the assignments made by local evaluation in two forms: Given is sent to the nodes, and Memos is cached.
type Enrolled struct {
	Given []Given
	Memos []Memo
}

// DecideAlone is Decide for local evaluation under an SDK lease. If ok is true, the decisions equal those of a node with
// access to the database, and the caller must store enrolled, which includes assignments in prerequisite experiments.
// If ok is false, the caller must request the decisions from a node. If state.Ended or state.Unreachable is set, ok is always
// true. A decision that needs a node then comes from the cache, or has a reason for which Reason.IsUnknown is true.
func (s *Snapshot) DecideAlone(q Question, state Alone, now time.Time) (decisions []Decision, enrolled Enrolled, ok bool) {
	a := newLocalEvaluation(q, state, s.storedNames, now)
	if a.capacity = len(q.Experiments); a.capacity == 0 {
		a.capacity = len(s.byUnitType[q.Unit.Type])
	}
	decisions = s.decideAll(&a.evaluation)
	for i := range decisions {
		if d := &decisions[i]; d.Reason == ReasonUnknownExperiment && !state.Catalogue && !state.Ended { // The experiment may have just started.
			d.Reason, a.needsNode = ReasonUnavailable, true
		}
	}
	if !state.lacksNode() && (a.needsNode || !state.Catalogue && q.Experiments == nil) {
		return nil, Enrolled{}, false
	}
	return decisions, a.enrolled, true
}

// ValuesByUnit reports whether the default parameters of domains differ between units.
func (s *Snapshot) ValuesByUnit() bool {
	return slices.ContainsFunc(s.source.Domains, func(d Domain) bool { return d.Key != EveryoneDomain && len(d.Values) > 0 })
}

// localEvaluation holds the state of one call of DecideAlone.
type localEvaluation struct {
	Alone
	evaluation

	storedNames []string // the names of the attributes whose values only nodes have
	needsNode   bool     // local data is not enough for at least one decision
	cachedOnly  bool     // the current attempt ignores the lease: it accepts outdated assignments from the cache, and enrolls no unit
	enrolled    Enrolled // the assignments made so far
	capacity    int      // the initial capacity of the slices in enrolled
}

func newLocalEvaluation(q Question, state Alone, storedNames []string, now time.Time) *localEvaluation {
	a := &localEvaluation{Alone: state, storedNames: storedNames}
	a.evaluation = evaluation{question: q, now: now, local: a}
	a.question.Stored = a
	return a
}

// Attribute implements StoredAttributes. Only the names of stored attributes are known locally, so reading a stored
// attribute defers the decision to a node.
func (a *localEvaluation) Attribute(name string) (any, bool) {
	a.needsNode = a.needsNode || slices.Contains(a.storedNames, name)
	return nil, false
}

// decideWithoutNode decides about e independently of the request's other experiments: under the lease if possible, and otherwise
// from the cache. It leaves needsNode set if the treatment is unknown.
func (a *localEvaluation) decideWithoutNode(e *entry) Decision {
	for _, a.cachedOnly = range [...]bool{false, true} {
		if !a.cachedOnly && (a.Ended || len(a.Layers) == 0) {
			continue
		}
		before := a.enrolled
		a.needsNode = false
		if d := a.evaluation.decide(e); !a.needsNode {
			return d
		}
		a.enrolled = before
	}
	if a.Ended {
		return e.refuse(ReasonLeaseEnded)
	}
	return e.refuse(ReasonUnavailable)
}

// decide returns the decision about e from the cache or from the checks. It sets needsNode if neither is reliable.
func (a *localEvaluation) decide(e *entry) Decision {
	if e.layer.UnitType != a.question.Unit.Type || e.SwitchedOff && !a.ignoresStops {
		return a.runChecks(e)
	}
	memo, cached := a.findMemo(e)
	sticky := e.State.Live() || e.keepsUnits()
	if a.cachedOnly {
		switch {
		case cached && (memo.Trust == TrustTold || sticky && cacheableReasons[memo.reason] == ReasonAssigned):
			return a.decideFromMemo(e, memo)
		case sticky, a.Person && e.shipsByID():
			return a.deferToNode()
		}
		return a.runChecks(e)
	}
	filter := a.Layers[e.Layer]
	switch {
	case a.needsNode || filter == nil || isNearScheduleStep(e, a.Heard, a.now):
		return a.deferToNode()
	case memo.Trust == TrustTold:
		return a.decideFromMemo(e, memo)
	case a.Person || sticky && filter.Strays.Has(a.Print):
		return a.deferToNode()
	case memo.Trust == TrustDrawn:
		return a.decideFromMemo(e, memo)
	}
	d := a.decideAsNew(e, filter)
	if sticky && cached && cacheableReasons[memo.reason] == ReasonAssigned && d.Treatment != a.decideFromMemo(e, memo).Treatment {
		return a.deferToNode() // This process gave the unit another treatment, which the filters may not show yet.
	}
	return d
}

// decideAsNew decides about a unit as if it had no stored assignment. The unit must not be in filter.Strays, which holds the
// units whose stored assignment differs from the current bucketing. A node must still decide if the experiment has an
// enrollment limit, or if a refused unit may have enrolled earlier, which filter.Members indicates.
func (a *localEvaluation) decideAsNew(e *entry, filter *LayerFilter) Decision {
	d := a.runChecks(e)
	switch d.Reason { //nolint:exhaustive // the other reasons are correct for every unit outside the Strays filter
	case ReasonAssigned:
		a.needsNode = a.needsNode || e.MaxUnits > 0 && !a.ignoresStops
	case ReasonPaused, ReasonEnded, ReasonPrerequisite, ReasonNotEligible, ReasonRuleFailed:
		_, uncompiled := e.rule.(failingRule)
		a.needsNode = a.needsNode || uncompiled || filter.Members.Has(a.Print)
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
	if a.enrolled.Given == nil {
		a.enrolled = Enrolled{make([]Given, 0, a.capacity), make([]Memo, 0, a.capacity)}
	}
	a.enrolled.Given = append(a.enrolled.Given, Given{e.Key, e.Run.No, t.Key, e.Version, e.keep(a.question.Attributes)})
	a.enrolled.Memos = append(a.enrolled.Memos, Memo{experiment: e.ID, run: e.Run.ID, treatment: t.No, Trust: TrustDrawn}) // Reason 0 is ReasonAssigned.
}

// findMemo returns the cached decision for the current run of e. Assignments from this evaluation take precedence.
func (a *localEvaluation) findMemo(e *entry) (Memo, bool) {
	for _, memos := range [...][]Memo{a.enrolled.Memos, a.Memos} {
		for _, m := range memos {
			isStop := cacheableReasons[m.reason] == ReasonPaused || cacheableReasons[m.reason] == ReasonEmptied
			if m.experiment == e.ID && (e.Run == nil || m.run == e.Run.ID) && (!isStop || !a.ignoresStops) {
				return m, true
			}
		}
	}
	return Memo{}, false
}

func (a *localEvaluation) decideFromMemo(e *entry, m Memo) Decision {
	reason, t := cacheableReasons[m.reason], e.byNo[m.treatment]
	if reason == ReasonAssigned {
		return a.decideFromRow(e, &Assignment{Treatment: m.treatment})
	}
	if reason == ReasonForced || reason == ReasonShipped {
		return e.grant(t, reason)
	}
	return e.refuse(reason)
}

// isNearScheduleStep reports whether now is within ScheduleMargin of the start, the end or a ramp step of e. The end
// counts as near until the filters, last complete at syncedAt, contain all units that enrolled before the end.
func isNearScheduleStep(e *entry, syncedAt, now time.Time) bool {
	near := func(at time.Time) bool { return now.Sub(at).Abs() < ScheduleMargin }
	nearStart := e.Start != nil && near(*e.Start)
	nearEnd := e.End != nil && e.End.Sub(now) < ScheduleMargin && syncedAt.Sub(*e.End) < ScheduleMargin
	return nearStart || nearEnd || slices.ContainsFunc(e.Ramp, func(s RampStep) bool { return near(s.At) })
}
