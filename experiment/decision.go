package experiment

import "time"

// Assignment is the stored record of a unit's treatment in a run. The treatment never changes.
type Assignment struct {
	RunID     int32
	Treatment int16 // Treatment.No
	Version   int64 // the version of the definition that made the assignment
	At        time.Time
}

// Forced is a treatment that is forced for a tester or a preview. It is not an assignment, and reports do not count it.
type Forced struct {
	Experiment int32  // the experiment's ID
	Treatment  string // the treatment's key
}

// Known is the stored data about a unit that affects its treatments.
type Known struct {
	Assignments []Assignment
	Forced      []Forced
	Lists       []int32 // the IDs of the segment lists that contain the unit

	// Person is the canonical unit of a merged identity. It is nil if the unit has only one ID.
	Person *Unit
}

// Question is an assignment request. The decisions follow the order of Experiments, without duplicates. If Experiments
// is nil, they cover all experiments that give treatments to units of this type, sorted by key.
type Question struct {
	Unit        Unit
	Experiments []string
	Attributes  map[string]any   // the request's attributes for targeting rules; see Facts for the types
	Stored      StoredAttributes // provides attributes that the request lacks; may be nil
	Previews    []string         // signed preview tokens, each of which forces a treatment; see Snapshot.Preview
	Forced      []Forced         // for this request only; takes precedence over stored data

	// Flags names feature flags, or has the element AllFlags. With Flags, a nil Experiments means no other experiments.
	Flags []string

	Trace *Trace // set to explain the decision about one experiment; nothing is then stored
}

// Reason says why a unit has, or does not have, a treatment.
type Reason string

// Reasons. ReasonAssigned, ReasonForced and ReasonShipped come with a treatment. Reports count only units with
// ReasonAssigned.
const (
	ReasonAssigned          Reason = "assigned"
	ReasonUnknownExperiment Reason = "unknown_experiment"
	ReasonWrongUnitType     Reason = "wrong_unit_type"
	ReasonDraft             Reason = "draft"
	ReasonPaused            Reason = "paused"
	ReasonStopped           Reason = "stopped"
	ReasonArchived          Reason = "archived"
	ReasonNotStarted        Reason = "not_started"
	ReasonEnded             Reason = "ended"
	ReasonLayerClaimed      Reason = "layer_claimed" // the unit is in another experiment of the layer
	ReasonTraffic           Reason = "traffic"       // the unit is outside the experiment's share of the traffic

	ReasonForced       Reason = "forced"            // a tester or a preview forces the treatment
	ReasonShipped      Reason = "shipped"           // the experiment has ended, and the treatment was shipped
	ReasonSwitchedOff  Reason = "switched_off"      // the kill switch is on
	ReasonEmptied      Reason = "treatment_emptied" // the unit's treatment was withdrawn
	ReasonExcluded     Reason = "excluded"          // a flag's rule above the experiment matches the unit
	ReasonHoldout      Reason = "holdout"           // a domain keeps the unit out of experiments
	ReasonPrerequisite Reason = "prerequisite"      // the unit does not meet a prerequisite
	ReasonNotEligible  Reason = "not_eligible"      // the targeting rule does not match
	ReasonRuleFailed   Reason = "rule_failed"       // the targeting rule cannot be evaluated; Detail says why
	ReasonUnavailable  Reason = "unavailable"       // the treatment depends on stored data that cannot be read now
)

// Decision is the result for one unit and experiment. Treatment and Values are set only if Reason comes with a
// treatment, and Run and RunID only for ReasonAssigned. Values belongs to the snapshot and must not be modified.
type Decision struct {
	Experiment string
	Treatment  string
	Values     map[string]Value
	Reason     Reason
	Detail     string // a human-readable addition to Reason, if needed
	Run        int    // the run's number, from 1
	RunID      int32
	Version    int64 // the version of the definition that gave Values; 0 if the experiment is unknown

	ExposureEpoch int32 // Definitions.ExposureEpoch; set only for ReasonAssigned
}
