package experiment

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"
)

// Definitions are all that people have said about experiments, as of one version.
type Definitions struct {
	Version     int64
	Domains     []Domain // EveryoneDomain may be missing
	Layers      []Layer
	Segments    []Segment
	Experiments []Experiment
	Trying      bool // somebody tries treatments out: there are Forced ones
	Aliased     bool // somebody has several ids of one type

	Compile func(text string) (Rule, error) // nil: rules cannot tell
}

// Snapshot is every definition at one moment, arranged for answering. It is
// immutable: any number of goroutines may use it.
type Snapshot struct {
	version    int64
	everyone   *domainTable
	domains    map[string]*domainTable // by key; the empty one is everyone's
	segments   map[string]*segmentTable
	layers     []layerTable
	entries    map[string]*entry   // by experiment key
	byUnitType map[string][]*entry // those that give treatments, sorted by key
	boundaries []time.Time         // sorted, distinct: when a schedule changes an answer
	unitTypes  []string            // sorted, distinct
	lists      []int32             // of segments
	trying     bool
	aliased    bool
	flags      map[string]*Flag // by key
	current    []Flag           // those that somebody may get

	domainUnits string

	source Definitions
	byRun  map[int32]*entry // those whose units keep their treatments
	fed    []string         // as Portable has them
}

// entry is one experiment with what Decide looks up per unit.
type entry struct {
	Experiment
	layer       *layerTable
	totalWeight uint64
	weights     []int // of the treatments
	byNo        map[int16]*Treatment
	rule        Rule // nil: everybody is eligible
	compile     func(string) (Rule, error)
	segments    map[string]*segmentTable
	requires    []required
	rivals      []*entry   // whose values are shown in the place of its own
	shipped     *Treatment // nil if none was
}

// required is a Requirement of which the other experiment has been found.
type required struct {
	entry      *entry
	treatments []string
}

// layerTable is one layer with the experiments in it.
type layerTable struct {
	Layer
	domain   *domainTable
	owned    []ownedSlots // sorted, disjoint; live experiments only
	claiming []*entry     // those whose units get no other experiment of the layer
}

type ownedSlots struct {
	SlotRange
	owner  *entry
	before int // slots of the owner in the ranges before this one
}

// NewSnapshot is Definitions.Snapshot without domains and rules.
func NewSnapshot(version int64, layers []Layer, experiments []Experiment) (*Snapshot, error) {
	return Definitions{Version: version, Layers: layers, Experiments: experiments}.Snapshot()
}

// Snapshot arranges the definitions, which must be complete: an experiment of an unknown
// layer, a live one without a run and overlapping slots are errors.
func (d Definitions) Snapshot() (*Snapshot, error) {
	s := &Snapshot{
		version:    d.Version,
		segments:   make(map[string]*segmentTable, len(d.Segments)),
		layers:     make([]layerTable, len(d.Layers)),
		entries:    make(map[string]*entry, len(d.Experiments)),
		byUnitType: map[string][]*entry{},
		trying:     d.Trying,
		aliased:    d.Aliased,
		source:     d,
		byRun:      map[int32]*entry{},
	}
	if err := s.addDomains(d.Domains); err != nil {
		return nil, err
	}
	for _, g := range d.Segments {
		s.segments[g.Key] = &segmentTable{Segment: g, rule: compileWith(d.Compile, g.Rule)}
		if g.List != 0 {
			s.lists = append(s.lists, g.List)
		}
	}
	byKey := make(map[string]*layerTable, len(d.Layers))
	for i, l := range d.Layers {
		domain, ok := s.domains[l.Domain]
		if !ok {
			return nil, fmt.Errorf("layer %q is in unknown domain %q", l.Key, l.Domain)
		}
		s.layers[i] = layerTable{Layer: l, domain: domain}
		byKey[l.Key] = &s.layers[i]
		s.unitTypes = append(s.unitTypes, l.UnitType)
	}
	slices.Sort(s.unitTypes)
	s.unitTypes = slices.Compact(s.unitTypes)
	for _, e := range d.Experiments {
		layer, ok := byKey[e.Layer]
		if !ok {
			return nil, fmt.Errorf("experiment %q is in unknown layer %q", e.Key, e.Layer)
		}
		if err := s.add(e, layer, d.Compile); err != nil {
			return nil, err
		}
	}
	return s, s.finish()
}

func (s *Snapshot) add(e Experiment, layer *layerTable, compile func(string) (Rule, error)) error {
	en := &entry{
		Experiment: e, layer: layer, byNo: make(map[int16]*Treatment, len(e.Treatments)),
		compile: compile, segments: s.segments, weights: weights(e.Treatments),
	}
	if e.State != StateArchived { // which enrols nobody ever again
		en.rule = compileWith(compile, e.Eligible)
	}
	for i := range en.Treatments {
		t := &en.Treatments[i]
		en.byNo[t.No] = t
		en.totalWeight += uint64(t.Weight) //nolint:gosec // validated: not negative
	}
	s.entries[e.Key] = en
	if e.State == StateStopped {
		en.shipped = en.treatment(e.Outcome.Ship)
	}
	if e.State.Live() && e.Run == nil {
		return fmt.Errorf("experiment %q is %s without a run", e.Key, e.State)
	}
	if e.State.Live() || en.keepsUnits() {
		layer.claiming = append(layer.claiming, en)
		s.byRun[e.Run.ID] = en
	}
	if e.State.Live() || en.keepsUnits() || en.shipped != nil {
		s.byUnitType[layer.UnitType] = append(s.byUnitType[layer.UnitType], en)
	}
	if !e.State.Live() {
		return nil
	}
	before := 0
	for _, r := range e.Slots {
		layer.owned = append(layer.owned, ownedSlots{r, en, before})
		before += r.To - r.From
	}
	for _, at := range []*time.Time{e.Start, e.End} {
		if at != nil {
			s.boundaries = append(s.boundaries, *at)
		}
	}
	for _, step := range e.Ramp {
		s.boundaries = append(s.boundaries, step.At)
	}
	return nil
}

// keepsUnits reports whether the experiment was stopped, and who has a treatment keeps it.
func (e *entry) keepsUnits() bool { return e.State == StateStopped && e.Outcome.Keep && e.Run != nil }

// treatment returns the one called key, nil if there is none.
func (e *entry) treatment(key string) *Treatment {
	i := slices.IndexFunc(e.Treatments, func(t Treatment) bool { return t.Key == key })
	if i < 0 {
		return nil
	}
	return &e.Treatments[i]
}

// finish puts in order what came one by one, and ties together experiments that require
// each other.
func (s *Snapshot) finish() error {
	for _, entries := range s.byUnitType {
		slices.SortFunc(entries, func(a, b *entry) int { return cmp.Compare(a.Key, b.Key) })
	}
	slices.SortFunc(s.boundaries, time.Time.Compare)
	s.boundaries = slices.CompactFunc(s.boundaries, time.Time.Equal)
	for _, e := range s.entries {
		for _, r := range e.Requires {
			other, ok := s.entries[r.Experiment]
			if !ok {
				return fmt.Errorf("experiment %q requires unknown experiment %q", e.Key, r.Experiment)
			}
			e.requires = append(e.requires, required{other, r.Treatments})
		}
	}
	s.nameFlags()
	s.findRivals()
	return s.checkOwners()
}

// checkOwners sorts the slots of each layer by range and fails where two
// experiments own one slot.
func (s *Snapshot) checkOwners() error {
	for _, l := range s.layers {
		slices.SortFunc(l.owned, func(a, b ownedSlots) int { return cmp.Compare(a.From, b.From) })
		for i := 1; i < len(l.owned); i++ {
			if a, b := l.owned[i-1], l.owned[i]; b.From < a.To {
				return fmt.Errorf("slot %d of layer %q belongs to experiments %q and %q", b.From, l.Key, a.owner.Key, b.owner.Key)
			}
		}
	}
	return nil
}

// Version returns the version that the snapshot was made of.
func (s *Snapshot) Version() int64 { return s.version }

// UnitTypes returns the types of units that layers divide, sorted.
func (s *Snapshot) UnitTypes() []string { return s.unitTypes }

// Lists returns which lists of segments matter, and whether Forced treatments do.
func (s *Snapshot) Lists() (lists []int32, forced bool) { return s.lists, s.trying }

// Aliased reports whether anybody has several ids of one type.
func (s *Snapshot) Aliased() bool { return s.aliased }

// Boundary returns the next moment after now at which a schedule changes an
// answer, zero if there is none.
func (s *Snapshot) Boundary(now time.Time) time.Time {
	if i := s.Generation(now); i < len(s.boundaries) {
		return s.boundaries[i]
	}
	return time.Time{}
}

// Generation counts the boundaries up to now. While it and the version stay the
// same, so does what Decide computes from the same question and rows.
func (s *Snapshot) Generation(now time.Time) int {
	i, found := slices.BinarySearchFunc(s.boundaries, now, time.Time.Compare)
	if found {
		i++
	}
	return i
}

// Run returns the run that confirmations for the experiment belong to, and false
// if there is no such experiment. A draft has run 0, in which no unit is assigned.
func (s *Snapshot) Run(experimentKey string) (runID int32, ok bool) {
	e, ok := s.entries[experimentKey]
	if !ok || e.Run == nil {
		return 0, ok
	}
	return e.Run.ID, true
}

// Running returns the experiments in that state, sorted by key. They belong to the snapshot
// and must not be changed.
func (s *Snapshot) Running() []*Experiment {
	var all []*Experiment
	for _, key := range slices.Sorted(maps.Keys(s.entries)) {
		if e := s.entries[key]; e.State == StateRunning {
			all = append(all, &e.Experiment)
		}
	}
	return all
}

// owner returns the live experiment that owns the slot, nil if none does, and which of its
// slots that is, from 0.
func (l *layerTable) owner(slot int) (e *entry, place int) {
	i, found := slices.BinarySearchFunc(l.owned, slot, func(o ownedSlots, slot int) int {
		switch {
		case o.To <= slot:
			return -1
		case o.From > slot:
			return 1
		}
		return 0
	})
	if !found {
		return nil, 0
	}
	o := l.owned[i]
	return o.owner, o.before + slot - o.From
}
