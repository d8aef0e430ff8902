package experiment

import (
	"errors"
	"slices"
	"time"
)

// Portable holds the definitions that an SDK needs for local evaluation. It includes the salts, and omits descriptions
// and metrics.
//
//openapi:name LeaseDefinitions
//openapi:closed
type Portable struct {
	Domains     []PortableDomain     `json:"domains"`
	Layers      []PortableLayer      `json:"layers"`
	Segments    []PortableSegment    `json:"segments"`
	Experiments []PortableExperiment `json:"experiments"`
	Flags       []FeatureFlag        `json:"flags,omitempty"`
	Fed         []string             `json:"fed,omitempty"` // The names of the attributes that feeds have loaded. Only the nodes have their values.

	ExposureEpoch int32 `json:"exposure_epoch,omitempty"` // Changes whenever a unit is erased. The SDK must then send repeated exposures again.
	Merged        bool  `json:"merged,omitempty"`         // At least one merged identity exists.
}

// PortableDomain is a domain in the form that an SDK needs for local evaluation.
//
//openapi:inline
//openapi:closed
type PortableDomain struct {
	Key         string           `json:"key"`
	Parent      string           `json:"parent,omitempty"`
	Slots       []SlotRange      `json:"slots,omitempty"`
	Holdout     int              `json:"holdout,omitempty"`
	Withhold    bool             `json:"withhold_shipped,omitempty"`
	Values      map[string]Value `json:"values,omitempty"`
	Salt        []byte           `json:"salt,omitempty"`
	HoldoutSalt []byte           `json:"holdout_salt,omitempty"`
}

// PortableLayer is a layer in the form that an SDK needs for local evaluation.
//
//openapi:inline
//openapi:closed
type PortableLayer struct {
	ID       int32  `json:"id"`
	Key      string `json:"key"`
	UnitType string `json:"unit_type"`
	Domain   string `json:"domain,omitempty"`
	Salt     []byte `json:"salt"`
}

// PortableSegment is a segment in the form that an SDK needs for local evaluation.
//
//openapi:inline
//openapi:closed
type PortableSegment struct {
	Key    string `json:"key"`
	Rule   string `json:"rule,omitempty"`
	Listed bool   `json:"listed,omitempty"` // The segment has a list of units. The grant includes the list if it is small.
}

// PortableExperiment is an experiment in the form that an SDK needs for local evaluation.
//
//openapi:name LeaseExperiment
//openapi:closed
type PortableExperiment struct {
	ID          int32               `json:"id"`
	Key         string              `json:"key"`
	Layer       string              `json:"layer"`
	Version     int64               `json:"version"`
	State       State               `json:"state"`
	SwitchedOff bool                `json:"switched_off,omitempty"`
	Outcome     Outcome             `json:"outcome,omitzero"`
	Run         *PortableRun        `json:"run,omitempty"`
	Slots       []SlotRange         `json:"slots,omitempty"`
	Treatments  []PortableTreatment `json:"treatments"`
	Start       *time.Time          `json:"start,omitempty"`
	End         *time.Time          `json:"end,omitempty"`
	Ramp        []RampStep          `json:"ramp,omitempty"`
	Eligible    string              `json:"eligible,omitempty"`
	Requires    []Requirement       `json:"requires,omitempty"`
	MaxUnits    int64               `json:"max_units,omitempty"`
	Bucketing   *Bucketing          `json:"bucketing,omitempty"`
	Hold        *RevertHold         `json:"hold,omitempty"`

	KeepAttributes []string `json:"keep_attributes,omitempty"` // The attributes to send with each assignment.
}

// PortableRun is a run in the form that an SDK needs for local evaluation.
//
//openapi:inline
//openapi:closed
type PortableRun struct {
	ID   int32  `json:"id"`
	No   int    `json:"no"`
	Salt []byte `json:"salt"`
}

// PortableTreatment is a treatment in the form that an SDK needs for local evaluation.
//
//openapi:inline
//openapi:closed
type PortableTreatment struct {
	No      int16            `json:"no"`
	Key     string           `json:"key"`
	Control bool             `json:"control,omitempty"`
	Weight  int              `json:"weight"`
	Emptied bool             `json:"emptied,omitempty"`
	Values  map[string]Value `json:"values,omitempty"`
}

// Portable returns the definitions from which s was built, in the form that an SDK needs for local evaluation.
func (s *Snapshot) Portable() *Portable {
	d := s.source
	return &Portable{
		Domains: mapSlice(d.Domains, portableDomain), Segments: mapSlice(d.Segments, portableSegment), Experiments: mapSlice(d.Experiments, portableExperiment),
		Layers: mapSlice(d.Layers, func(l Layer) PortableLayer { return PortableLayer{l.ID, l.Key, l.UnitType, l.Domain, l.Salt} }),
		Flags:  mapSlice(d.Flags, portableFlag), Fed: slices.Clone(d.StoredNames), Merged: d.Aliased, ExposureEpoch: d.ExposureEpoch,
	}
}

// portableDomain converts d. Holdout is the number of held-out units per 10,000, and Withhold means that these units do not
// get shipped treatments either.
func portableDomain(d Domain) PortableDomain {
	return PortableDomain{d.Key, d.Parent, d.Slots, d.Holdout, d.Withhold, d.Values, d.Salt, d.HoldoutSalt}
}

func portableSegment(g Segment) PortableSegment { return PortableSegment{g.Key, g.Rule, g.List != 0} }

// portableExperiment converts e. Eligible is the targeting rule, Requires lists the prerequisites, and Emptied marks a
// withdrawn treatment.
func portableExperiment(e Experiment) PortableExperiment {
	p := PortableExperiment{
		ID: e.ID, Key: e.Key, Layer: e.Layer, Version: e.Version, State: e.State, SwitchedOff: e.SwitchedOff, Outcome: e.Outcome, Slots: e.Slots,
		Start: e.Start, End: e.End, Ramp: e.Ramp, Eligible: e.Eligible, Requires: e.Requires, MaxUnits: e.MaxUnits, Bucketing: e.Bucketing, Hold: e.Hold,
		KeepAttributes: e.KeepAttributes,
		Treatments: mapSlice(e.Treatments, func(t Treatment) PortableTreatment {
			return PortableTreatment{t.No, t.Key, t.Control, t.Weight, t.Emptied, t.Values}
		}),
	}
	if e.Run != nil {
		p.Run = &PortableRun{e.Run.ID, e.Run.No, e.Run.Salt}
	}
	return p
}

// Snapshot indexes p for local evaluation. version is the version of the definitions, and compile compiles targeting rules.
func (p *Portable) Snapshot(version int64, compile func(text string) (Rule, error)) (*Snapshot, error) {
	return Definitions{
		Version: version, Compile: compile, Experiments: mapSlice(p.Experiments, PortableExperiment.experiment),
		Flags: p.Flags, StoredNames: slices.Clone(p.Fed), Aliased: p.Merged, ExposureEpoch: p.ExposureEpoch,
		Domains: mapSlice(p.Domains, func(d PortableDomain) Domain {
			return Domain{
				Key: d.Key, Parent: d.Parent, Slots: d.Slots, Holdout: d.Holdout, Withhold: d.Withhold, Values: d.Values, Salt: d.Salt, HoldoutSalt: d.HoldoutSalt,
			}
		}),
		Layers: mapSlice(p.Layers, func(l PortableLayer) Layer {
			return Layer{ID: l.ID, Key: l.Key, UnitType: l.UnitType, Domain: l.Domain, Salt: l.Salt}
		}),
		Segments: mapSlice(p.Segments, func(g PortableSegment) Segment {
			out := Segment{Key: g.Key, Rule: g.Rule}
			if g.Listed {
				out.List = 1 // Any nonzero ID will do.
			}
			return out
		}),
	}.Snapshot()
}

// CachedDefinitions is what an SDK, an edge or a node keeps on disk for a start during an outage.
type CachedDefinitions struct {
	Form        int        `json:"form"` // the writer's LeaseForm
	Version     int64      `json:"version"`
	Definitions *Portable  `json:"definitions"`
	Lists       ListHashes `json:"lists,omitempty"`
}

// Snapshot indexes the cached definitions, or returns the reason why this release cannot use them.
func (c CachedDefinitions) Snapshot(compile func(text string) (Rule, error)) (*Snapshot, error) {
	switch {
	case c.Form > LeaseForm:
		return nil, errors.New("a newer release wrote the definitions, and this release might misinterpret them")
	case c.Definitions == nil:
		return nil, errors.New("the definitions are missing")
	}
	return c.Definitions.Snapshot(c.Version, compile)
}

func (p PortableExperiment) experiment() Experiment {
	e := Experiment{ID: p.ID, State: p.State, SwitchedOff: p.SwitchedOff, Outcome: p.Outcome, Hold: p.Hold, Version: p.Version, Definition: Definition{
		Key: p.Key, Layer: p.Layer, Slots: p.Slots, KeepAttributes: p.KeepAttributes,
		Start: p.Start, End: p.End, Ramp: p.Ramp, Eligible: p.Eligible, Requires: p.Requires, MaxUnits: p.MaxUnits, Bucketing: p.Bucketing,
		Treatments: mapSlice(p.Treatments, func(t PortableTreatment) Treatment {
			return Treatment{No: t.No, Key: t.Key, Control: t.Control, Weight: t.Weight, Emptied: t.Emptied, Values: t.Values}
		}),
	}}
	if p.Run != nil {
		e.Run = &Run{ID: p.Run.ID, No: p.Run.No, Salt: p.Run.Salt}
	}
	return e
}

func mapSlice[A, B any](items []A, f func(A) B) []B {
	out := make([]B, len(items))
	for i, a := range items {
		out[i] = f(a)
	}
	return out
}
