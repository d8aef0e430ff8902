package experiment

import (
	"slices"
	"time"
)

// ReasonLeaseEnded is that of a process whose lease has ended, for a unit that it does not know.
const ReasonLeaseEnded Reason = "lease_ended"

// ScheduleMargin is how near to a step of a schedule only nodes decide: clocks differ, and what
// others have decided takes a moment to be heard of.
const ScheduleMargin = 2 * time.Second

// Alone is what a process knows in the place of what is stored.
type Alone struct {
	Layers    map[string]*LayerFilter // those that it holds
	Catalogue bool                    // whether it holds that
	Heard     time.Time               // when the filters were complete
	Ended     bool                    // the lease has: nobody is enrolled, and nobody can be asked

	Print  Print // of the unit
	Person bool  // it may have other ids, or try treatments out
	Memos  []Memo
}

// Trust says what a Memo is worth.
type Trust uint8

// Degrees of trust.
const (
	TrustStale Trust = iota // of other definitions, or not sure to be of these: for when nobody can be asked
	TrustDrawn              // the process has drawn it: it holds unless a filter has the unit
	TrustTold               // a node has said so
)

// Memo is a decision in few bytes, for a process to remember.
type Memo struct {
	experiment, run int32
	treatment       int16
	reason          uint8 // in lasting
	Trust           Trust
}

// lasting are the reasons that hold whatever attributes a unit comes with.
var lasting = [...]Reason{ //nolint:gochecknoglobals // a constant table
	ReasonAssigned, ReasonForced, ReasonShipped, // these come with a treatment
	ReasonEmptied, ReasonTraffic, ReasonHoldout, ReasonLayerClaimed, ReasonPaused, ReasonNotStarted, ReasonEnded, ReasonStopped, ReasonDraft, ReasonArchived,
}

// Memo returns what can be remembered of a decision about a unit of a type, and false if nothing can.
func (s *Snapshot) Memo(unitType string, d Decision, trust Trust) (Memo, bool) {
	e, reason := s.entries[d.Experiment], slices.Index(lasting[:], d.Reason)
	if e == nil || reason < 0 || e.layer.UnitType != unitType {
		return Memo{}, false
	}
	if e.Version != d.Version { // an assignment outlasts it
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

// WithMemos returns old, which it does not change, with more in the place of those of the same experiments.
func WithMemos(old, more []Memo) []Memo {
	out := append(make([]Memo, 0, len(old)+len(more)), more...)
	for _, m := range old {
		if !slices.ContainsFunc(more, func(o Memo) bool { return o.experiment == m.experiment }) {
			out = append(out, m)
		}
	}
	return out
}

// Enrolled is what a process has drawn, for the nodes and for its own memory.
type Enrolled struct {
	Given []Given
	Memos []Memo
}

// DecideAlone is Decide for a process with a lease. If it is sure, the decisions are those of a node
// that knows what is stored, and drawn is to be stored: also what they require. If not, a node has
// to be asked.
func (s *Snapshot) DecideAlone(q Question, with Alone, now time.Time) (decisions []Decision, drawn Enrolled, sure bool) {
	a := &alone{Alone: with, fed: s.fed}
	a.assigning = assigning{question: q, now: now, alone: a}
	a.question.Stored = a
	if a.room = len(q.Experiments); a.room == 0 {
		a.room = len(s.byUnitType[q.Unit.Type])
	}
	decisions = s.decideAll(&a.assigning)
	if with.Ended {
		return decisions, Enrolled{}, true
	}
	unknown := func(d Decision) bool { return d.Reason == ReasonUnknownExperiment }
	if a.unsure || !with.Catalogue && (q.Experiments == nil || slices.ContainsFunc(decisions, unknown)) {
		return nil, Enrolled{}, false
	}
	return decisions, a.drawn, true
}

// ValuesByUnit reports whether domains give some units other values than others.
func (s *Snapshot) ValuesByUnit() bool {
	return slices.ContainsFunc(s.source.Domains, func(d Domain) bool { return d.Key != EveryoneDomain && len(d.Values) > 0 })
}

// alone is one call of DecideAlone.
type alone struct {
	Alone
	assigning

	fed    []string
	unsure bool
	drawn  Enrolled
	room   int // for so many of them
}

// Attribute implements StoredAttributes: it knows only which there may be.
func (a *alone) Attribute(name string) (any, bool) {
	a.unsure = a.unsure || slices.Contains(a.fed, name)
	return nil, false
}

func (a *alone) decide(e *entry) Decision {
	if e.layer.UnitType != a.question.Unit.Type || e.SwitchedOff {
		return a.byRules(e)
	}
	memo, remembered := a.memo(e)
	keeps := e.State.Live() || e.keepsUnits()
	if a.Ended {
		switch {
		case remembered && (memo.Trust == TrustTold || keeps && lasting[memo.reason] == ReasonAssigned):
			return recall(e, memo)
		case keeps:
			return e.refuse(ReasonLeaseEnded)
		}
		return a.byRules(e)
	}
	filter := a.Layers[e.Layer]
	switch {
	case a.unsure || filter == nil || nearStep(e, a.Heard, a.now):
		return a.ask()
	case memo.Trust == TrustTold:
		return recall(e, memo)
	case a.Person || keeps && filter.Strays.Has(a.Print):
		return a.ask()
	case memo.Trust == TrustDrawn:
		return recall(e, memo)
	}
	d := a.asIfNew(e, filter)
	if keeps && remembered && lasting[memo.reason] == ReasonAssigned && d.Treatment != recall(e, memo).Treatment {
		return a.ask() // it has had something else here, which no filter may know of yet
	}
	return d
}

// asIfNew decides about a unit that is no stray: if it is enrolled, then with today's draw.
func (a *alone) asIfNew(e *entry, filter *LayerFilter) Decision {
	d := a.byRules(e)
	switch d.Reason { //nolint:exhaustive // the others hold for whoever is no stray
	case ReasonAssigned:
		a.unsure = a.unsure || e.MaxUnits > 0
	case ReasonPaused, ReasonEnded, ReasonPrerequisite, ReasonNotEligible, ReasonRuleFailed:
		_, foreign := e.rule.(failing)
		a.unsure = a.unsure || foreign || filter.Members.Has(a.Print)
	}
	return d
}

func (a *alone) ask() Decision {
	a.unsure = true
	return Decision{}
}

// enrol notes a draw. No row is needed for it, as its memo is found before the rules are gone through.
func (a *alone) enrol(e *entry, t *Treatment) {
	if a.drawn.Given == nil {
		a.drawn = Enrolled{make([]Given, 0, a.room), make([]Memo, 0, a.room)}
	}
	a.drawn.Given = append(a.drawn.Given, Given{e.Key, e.Run.No, t.Key, e.Version})
	a.drawn.Memos = append(a.drawn.Memos, Memo{experiment: e.ID, run: e.Run.ID, treatment: t.No, Trust: TrustDrawn}) // the first of lasting
}

// asksFor notes that a rule has come to a segment, of which the list and a newer language are unknown here.
func (a *alone) asksFor(s *segmentTable) {
	if _, foreign := s.rule.(failing); foreign || s.List != 0 {
		a.unsure = true
	}
}

func (a *alone) memo(e *entry) (Memo, bool) {
	for _, memos := range [...][]Memo{a.drawn.Memos, a.Memos} {
		for _, m := range memos {
			if m.experiment == e.ID && (e.Run == nil || m.run == e.Run.ID) {
				return m, true
			}
		}
	}
	return Memo{}, false
}

func recall(e *entry, m Memo) Decision {
	reason, t := lasting[m.reason], e.byNo[m.treatment]
	if reason == ReasonAssigned {
		return e.keep(&Assignment{Treatment: m.treatment})
	}
	if reason == ReasonForced || reason == ReasonShipped {
		return e.grant(t, reason)
	}
	return e.refuse(reason)
}

// nearStep reports whether the schedule of e is within ScheduleMargin of a step. Its end is
// near until the filters have all who came before it.
func nearStep(e *entry, heard, now time.Time) bool {
	near := func(at time.Time) bool { return now.Sub(at).Abs() < ScheduleMargin }
	return e.Start != nil && near(*e.Start) ||
		e.End != nil && e.End.Sub(now) < ScheduleMargin && heard.Sub(*e.End) < ScheduleMargin ||
		slices.ContainsFunc(e.Ramp, func(s RampStep) bool { return near(s.At) })
}
