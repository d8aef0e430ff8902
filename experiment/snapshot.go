package experiment

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"
)

// Definitions holds all domains, layers, segments, experiments and feature flags as of one version.
type Definitions struct {
	Version     int64
	Domains     []Domain // EveryoneDomain may be missing
	Layers      []Layer
	Segments    []Segment
	Experiments []Experiment
	Flags       []FeatureFlag
	StoredNames []string // the names of the attributes that feeds have loaded
	Trying      bool     // at least one tester exists
	Aliased     bool     // at least one merged identity exists

	// ExposureEpoch changes whenever a unit is erased, and is 0 before the first erasure. A cache of recorded exposures is valid
	// only within one epoch, because an erased unit that returns must be exposed again.
	ExposureEpoch int32

	Compile func(text string) (Rule, error) // if nil, every targeting rule fails
}

// Snapshot holds all definitions of one version, indexed for evaluation. It is immutable and safe for concurrent use.
type Snapshot struct {
	version     int64
	everyone    *domainNode
	domains     map[string]*domainNode // by key; the empty key maps to the root
	segments    map[string]*compiledSegment
	layers      []layerTable
	entries     map[string]*entry   // by experiment key
	byUnitType  map[string][]*entry // the experiments that give treatments, sorted by key
	boundaries  []time.Time         // sorted, distinct times at which a schedule changes decisions
	unitTypes   []string            // sorted, distinct
	lists       []int32             // the IDs of the segments' lists
	hasTesters  bool
	aliased     bool             // at least one merged identity exists
	flags       map[string]*Flag // by key
	activeFlags []Flag           // the flags that units may get

	featureFlags map[string]*flagEntry // by key
	sortedFlags  []*flagEntry          // by key

	domainUnits string // the unit type by which a user's domain defaults are chosen

	source      Definitions      // the definitions from which the snapshot was built
	byRun       map[int32]*entry // by run ID, the experiments whose units keep their treatments
	runsInUse   []int32          // the current runs of the experiments that are not archived
	storedNames []string         // the attributes whose values only the database has

	portableLists []int32 // see ListsFor

	keepingAttributes map[int32]*Experiment // by run ID, the experiments that have KeepAttributes
}

// entry is an experiment together with the indexes that Decide uses.
type entry struct {
	Experiment
	layer       *layerTable
	totalWeight uint64
	weights     []int                // in the order of Treatments
	byNo        map[int16]*Treatment // by Treatment.No
	rule        Rule                 // nil if every unit is eligible
	heldRule    Rule                 // the compiled Hold.Eligible
	compile     func(string) (Rule, error)
	segments    map[string]*compiledSegment
	requires    []prerequisite
	overriders  []*entry     // the experiments in other layers that set one of its parameters and take precedence
	shipped     *Treatment   // nil if no treatment is shipped
	flags       []*flagEntry // the feature flags that the experiment runs on
	exclusions  []exclusion  // the rules of these flags that precede the experiment

	exposureEpoch int32 // Definitions.ExposureEpoch
}

// prerequisite is a Requirement whose experiment has been resolved.
type prerequisite struct {
	entry      *entry
	treatments []string
}

// layerTable is one layer with the experiments in it.
type layerTable struct {
	Layer
	domain   *domainNode
	owned    []ownedSlots // sorted, disjoint; running and paused experiments only
	claiming []*entry     // the experiments whose units are excluded from the rest of the layer
	heldRuns []int32      // the reverted runs whose enrolled units are held
}

// ownedSlots is a range of slots together with the running or paused experiment that owns it.
type ownedSlots struct {
	SlotRange
	owner  *entry
	before int // the number of the owner's slots in earlier ranges
}

// NewSnapshot is Definitions.Snapshot without domains and rules.
func NewSnapshot(version int64, layers []Layer, experiments []Experiment) (*Snapshot, error) {
	return Definitions{Version: version, Layers: layers, Experiments: experiments}.Snapshot()
}

// Snapshot indexes the definitions. It returns an error if they are inconsistent, such as an experiment in an unknown
// layer, a running or paused experiment without a run, or overlapping slots.
func (d Definitions) Snapshot() (*Snapshot, error) {
	s := &Snapshot{
		version:     d.Version,
		segments:    make(map[string]*compiledSegment, len(d.Segments)),
		layers:      make([]layerTable, len(d.Layers)),
		entries:     make(map[string]*entry, len(d.Experiments)),
		byUnitType:  map[string][]*entry{},
		hasTesters:  d.Trying,
		aliased:     d.Aliased,
		source:      d,
		byRun:       map[int32]*entry{},
		runsInUse:   []int32{},
		storedNames: d.StoredNames,

		keepingAttributes: indexKeepingAttributes(d.Experiments),
	}
	if err := s.addDomains(d.Domains); err != nil {
		return nil, err
	}
	for _, g := range d.Segments {
		s.segments[g.Key] = &compiledSegment{Segment: g, rule: compileWith(d.Compile, g.Rule)}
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
	for _, f := range d.Flags {
		s.unitTypes = append(s.unitTypes, f.UnitType)
	}
	slices.Sort(s.unitTypes)
	s.unitTypes = slices.Compact(s.unitTypes)
	for _, e := range d.Experiments {
		layer, ok := byKey[e.Layer]
		if !ok {
			return nil, fmt.Errorf("experiment %q is in unknown layer %q", e.Key, e.Layer)
		}
		if err := s.addExperiment(e, layer, d.Compile); err != nil {
			return nil, err
		}
	}
	return s, s.finalize()
}

// addExperiment adds e to the indexes of s and of its layer. Call finalize after the last experiment.
func (s *Snapshot) addExperiment(e Experiment, layer *layerTable, compile func(string) (Rule, error)) error {
	en := &entry{
		Experiment: e, layer: layer, byNo: make(map[int16]*Treatment, len(e.Treatments)),
		compile: compile, segments: s.segments, weights: weights(e.Treatments), exposureEpoch: s.source.ExposureEpoch,
	}
	if e.State != StateArchived { // An archived experiment never evaluates its rule.
		en.rule = compileWith(compile, e.Eligible)
	}
	if e.Hold != nil {
		en.heldRule = compileWith(compile, e.Hold.Eligible)
	}
	if en.holdsEnrolledUnits() {
		layer.heldRuns = append(layer.heldRuns, e.Run.ID)
	}
	for i := range en.Treatments {
		t := &en.Treatments[i]
		en.byNo[t.No] = t
		en.totalWeight += uint64(t.Weight) //nolint:gosec // validated: not negative
	}
	s.entries[e.Key] = en
	if e.Run != nil && e.State != StateArchived {
		s.runsInUse = append(s.runsInUse, e.Run.ID)
	}
	if e.State == StateStopped {
		en.shipped = en.treatment(e.Outcome.Ship)
	}
	if e.State.Live() && e.Run == nil {
		return fmt.Errorf("experiment %q is %s but has no run", e.Key, e.State)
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

// keepsUnits reports whether the experiment is stopped and its units keep their treatments.
func (e *entry) keepsUnits() bool { return e.State == StateStopped && e.Outcome.Keep && e.Run != nil }

// treatment returns the treatment with the given key, or nil.
func (e *entry) treatment(key string) *Treatment {
	i := slices.IndexFunc(e.Treatments, func(t Treatment) bool { return t.Key == key })
	if i < 0 {
		return nil
	}
	return &e.Treatments[i]
}

// finalize sorts the indexes, resolves prerequisites and checks the slots, after all experiments have been added.
func (s *Snapshot) finalize() error {
	for _, entries := range s.byUnitType {
		slices.SortFunc(entries, func(a, b *entry) int { return cmp.Compare(a.Key, b.Key) })
	}
	s.indexFeatureFlags()
	slices.SortFunc(s.boundaries, time.Time.Compare)
	s.boundaries = slices.CompactFunc(s.boundaries, time.Time.Equal)
	for _, e := range s.entries {
		for _, r := range e.Requires {
			other, ok := s.entries[r.Experiment]
			if !ok {
				return fmt.Errorf("experiment %q requires unknown experiment %q", e.Key, r.Experiment)
			}
			e.requires = append(e.requires, prerequisite{other, r.Treatments})
		}
	}
	s.indexFlags()
	s.indexOverrides()
	s.indexPortableLists()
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

// Version returns the version of the definitions in the snapshot.
func (s *Snapshot) Version() int64 { return s.version }

// UnitTypes returns the types of units that layers and feature flags divide, sorted.
func (s *Snapshot) UnitTypes() []string { return s.unitTypes }

// Lists returns the IDs of the segment lists in use, and whether any testers exist.
func (s *Snapshot) Lists() (lists []int32, hasTesters bool) { return s.lists, s.hasTesters }

// Aliased reports whether any merged identity exists.
func (s *Snapshot) Aliased() bool { return s.aliased }

// Boundary returns the next time after now at which a schedule changes decisions, or zero if there is none.
func (s *Snapshot) Boundary(now time.Time) time.Time {
	if i := s.Generation(now); i < len(s.boundaries) {
		return s.boundaries[i]
	}
	return time.Time{}
}

// Generation counts the scheduled starts, ends and ramp steps up to now. While the generation and the version are
// unchanged, Decide returns the same result for the same request and stored data.
func (s *Snapshot) Generation(now time.Time) int {
	i, found := slices.BinarySearchFunc(s.boundaries, now, time.Time.Compare)
	if found {
		i++
	}
	return i
}

// Run returns the ID of the run to which exposures of the experiment belong, and false for an unknown experiment. A
// draft has run 0, which has no assignments.
func (s *Snapshot) Run(experimentKey string) (runID int32, ok bool) {
	e, ok := s.entries[experimentKey]
	if !ok || e.Run == nil {
		return 0, ok
	}
	return e.Run.ID, true
}

// RunsInUse returns the IDs of the runs whose assignments can affect a decision: the current runs of the experiments that are
// not archived. The slice is never nil, and must not be modified.
func (s *Snapshot) RunsInUse() []int32 { return s.runsInUse }

// Running returns the running experiments, sorted by key. They belong to the snapshot and must not be modified.
func (s *Snapshot) Running() []*Experiment {
	var running []*Experiment
	for _, key := range slices.Sorted(maps.Keys(s.entries)) {
		if e := s.entries[key]; e.State == StateRunning {
			running = append(running, &e.Experiment)
		}
	}
	return running
}

// owner returns the running or paused experiment that owns the slot, or nil, and the slot's zero-based index among that
// experiment's slots.
func (l *layerTable) owner(slot int) (e *entry, index int) {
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
