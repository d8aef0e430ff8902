package experiment

import "time"

// Assignment is a stored fact: a unit belongs to a treatment of a run. It is
// written once.
type Assignment struct {
	RunID     int32
	Treatment int16
	Version   int64 // of the definition that drew it
	At        time.Time
}

// Forced is a treatment that somebody gave to a unit to try it out. It is no assignment, and
// nothing counts it.
type Forced struct {
	Experiment int32  // its ID
	Treatment  string // its key
}

// Known is all that is stored about a unit, as far as it decides about treatments.
type Known struct {
	Assignments []Assignment
	Forced      []Forced
	Lists       []int32 // of segments, on which it is

	// Person is the unit that speaks for somebody with several ids; nil if there is one.
	Person *Unit
}

// Question asks which treatments a unit has: in the experiments named by Experiments, each
// once in the order of its first mention, or, if that is nil, in all that give any to
// units of its type, sorted by key.
type Question struct {
	Unit        Unit
	Experiments []string
	Attributes  map[string]any   // as in Facts
	Stored      StoredAttributes // likewise
	Previews    []string         // as Snapshot.Preview made them
	Forced      []Forced         // for this question alone; they come before what is stored

	Trace *Trace // of one experiment, to explain a decision; then nothing is stored
}

// Reason says why a unit has, or does not have, a treatment.
type Reason string

// Reasons. ReasonAssigned, ReasonForced and ReasonShipped come with a treatment; only units that
// were assigned are counted.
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
	ReasonTraffic           Reason = "traffic"       // the experiment does not own the unit's slot

	ReasonForced       Reason = "forced"            // somebody tries the treatment out
	ReasonShipped      Reason = "shipped"           // the experiment has ended, and everybody gets the treatment
	ReasonSwitchedOff  Reason = "switched_off"      // nobody gets a treatment for now
	ReasonEmptied      Reason = "treatment_emptied" // the unit's treatment was withdrawn
	ReasonHoldout      Reason = "holdout"           // a domain keeps the unit out of experiments
	ReasonPrerequisite Reason = "prerequisite"      // the unit lacks the treatment of another experiment that it needs
	ReasonNotEligible  Reason = "not_eligible"      // the rule does not match
	ReasonRuleFailed   Reason = "rule_failed"       // the rule cannot tell; Detail says why
)

// Decision is the answer for one unit and experiment. Treatment, Values, Run and
// RunID are set only if Reason comes with a treatment. Values belong to the snapshot
// and must not be changed.
type Decision struct {
	Experiment string
	Treatment  string
	Values     map[string]Value
	Reason     Reason
	Detail     string // what a person should know about the reason, where it does not say all
	Run        int
	RunID      int32
	Version    int64 // of the definition that gave Values; 0 if the experiment is unknown
}
