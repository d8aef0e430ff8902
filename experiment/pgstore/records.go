package pgstore

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// recordForm is the version of the record format ("form"). Increment it whenever definitionRecord gains a field. During
// a rolling upgrade, older nodes write definitions without the fields that they do not know, and the method inherit
// restores those fields.
const recordForm = 12

// definitionRecord is the stored JSON form of a definition. It is separate from the types of package experiment, so
// that a rename there cannot change stored data.
type definitionRecord struct {
	Form        int               `json:"form"` // 0 stands for 1
	Description string            `json:"description,omitempty"`
	Slots       [][2]int          `json:"slots"`
	Treatments  []treatmentRecord `json:"treatments"`
	Start       *time.Time        `json:"start,omitempty"`
	End         *time.Time        `json:"end,omitempty"`
	Metrics     []metricRecord    `json:"metrics,omitempty"`

	// These fields exist from form 3 on. They are written only if every node supports them.
	Factors     []factorRecord        `json:"factors,omitempty"`
	Ramp        []rampRecord          `json:"ramp,omitempty"`
	Eligible    string                `json:"eligible,omitempty"` // the targeting rule
	Requires    []requirementRecord   `json:"requires,omitempty"` // the prerequisites
	AA          bool                  `json:"aa,omitempty"`       // the experiment is an A/A test
	MaxUnits    int64                 `json:"max_units,omitempty"`
	Bucketing   *experiment.Bucketing `json:"bucketing,omitempty"`
	SwitchedOff bool                  `json:"switched_off,omitempty"`
	Ship        string                `json:"ship,omitempty"` // the treatment that a stopped experiment gives to everyone
	Keep        bool                  `json:"keep,omitempty"` // the units of a stopped experiment keep their treatments

	// ShipToAudience replaces Ship if the treatment goes only to the tested audience, from form 9 on. An older node that starts
	// later ignores the field, and so ships to nobody rather than to everyone. The field is not inherited,
	// because a version that such a node writes may be meant to end the shipping.
	ShipToAudience string `json:"ship_to_audience,omitempty"`

	FixedHorizon bool   `json:"fixed_horizon,omitempty"` // from form 4 on
	Owner        string `json:"owner,omitempty"`         // from form 5 on

	PlannedUnits  int64 `json:"planned_units,omitempty"` // both from form 7 on
	ExpectedUnits int64 `json:"expected_units,omitempty"`

	Name string `json:"name,omitempty"` // from form 8 on

	FollowUpHours *float64 `json:"follow_up_hours,omitempty"` // from form 9 on

	Tags []string `json:"tags,omitempty"` // from form 10 on

	SignificanceLevel float64 `json:"significance_level,omitempty"` // from form 11 on

	// Hold exists from form 11 on. It is not inherited, because no flag has a position for a hold while an older node runs.
	Hold *experiment.RevertHold `json:"hold,omitempty"`

	SkipVarianceReduction bool     `json:"skip_variance_reduction,omitempty"` // both from form 12 on
	KeepAttributes        []string `json:"keep_attributes,omitempty"`

	AcceptedBias bool `json:"accepted_bias,omitempty"` // the author accepted that this version biases the results; not inherited
}

type treatmentRecord struct {
	No      int16                       `json:"no"`
	Key     string                      `json:"key"`
	Name    string                      `json:"name,omitempty"` // from form 8 on
	Control bool                        `json:"control,omitempty"`
	Weight  int                         `json:"weight"`
	Emptied bool                        `json:"emptied,omitempty"` // the treatment is withdrawn; from form 3 on
	Values  map[string]experiment.Value `json:"values,omitempty"`
}

type factorRecord struct {
	Name   string             `json:"name"`
	Levels []experiment.Value `json:"levels"`
}

type rampRecord struct {
	At    time.Time `json:"at"`
	Slots int       `json:"slots"`
}

type requirementRecord struct {
	Experiment string   `json:"experiment"`
	Treatments []string `json:"treatments,omitempty"`
}

// metricRecord is the stored form of an experiment.Metric, which documents the fields.
type metricRecord struct {
	Key   string                `json:"key"`
	Name  string                `json:"name,omitempty"` // from form 8 on
	Kind  experiment.MetricKind `json:"kind"`
	Event string                `json:"event"`

	Shared        bool  `json:"shared,omitempty"` // both from form 8 on
	SharedVersion int64 `json:"shared_version,omitempty"`

	LowerIsBetter bool              `json:"lower_is_better,omitempty"` // from form 2 on
	Guardrail     bool              `json:"guardrail,omitempty"`       // from form 3 on
	Margin        float64           `json:"margin,omitempty"`          // from form 4 on, as are all fields below that name no form
	OnHarm        experiment.OnHarm `json:"on_harm,omitempty"`         // from form 8 on
	Observed      bool              `json:"observed,omitempty"`
	Cap           *float64          `json:"cap,omitempty"` // from form 2 on
	CapQuantile   float64           `json:"cap_quantile,omitempty"`

	Where        *experiment.Conditions `json:"where,omitempty"`
	Per          string                 `json:"per,omitempty"`
	Steps        *experiment.Steps      `json:"steps,omitempty"`
	Window       *experiment.Window     `json:"window,omitempty"`
	BaselineDays int                    `json:"baseline_days,omitempty"`
	Quantile     float64                `json:"quantile,omitempty"`
	SkipUnsigned bool                   `json:"skip_unsigned,omitempty"` // from form 6 on

	Filter      string            `json:"filter,omitempty"` // all four from form 12 on
	PerFilter   string            `json:"per_filter,omitempty"`
	StepFilters *experiment.Steps `json:"step_filters,omitempty"`
	Property    string            `json:"property,omitempty"`
}

// inherit copies the fields that the writer of r did not know from donor, the experiment's latest definition that has
// these fields.
func (r *definitionRecord) inherit(donor definitionRecord) {
	if r.Form < 12 {
		r.SkipVarianceReduction, r.KeepAttributes = donor.SkipVarianceReduction, donor.KeepAttributes
	}
	if r.Form < 11 {
		r.SignificanceLevel = donor.SignificanceLevel
	}
	if r.Form < 10 {
		r.Tags = donor.Tags
	}
	if r.Form < 8 {
		r.inheritNames(donor)
	}
	if r.Form < 7 && !r.FixedHorizon {
		r.PlannedUnits, r.ExpectedUnits = donor.PlannedUnits, donor.ExpectedUnits
	}
	if r.Form < 9 && r.PlannedUnits != 0 {
		r.FollowUpHours = donor.FollowUpHours
	}
	if r.Form < 5 {
		r.Owner = donor.Owner
	}
	if r.Form < 4 {
		r.FixedHorizon = donor.FixedHorizon
	}
	for i, m := range r.Metrics {
		for _, old := range donor.Metrics {
			if old.Key == m.Key && old.Kind == m.Kind && old.Event == m.Event {
				r.Metrics[i] = m.inherit(r.Form, old).inheritLabels(r.Form, old)
			}
		}
	}
}

func (r *definitionRecord) inheritNames(donor definitionRecord) {
	r.Name = donor.Name
	for i, t := range r.Treatments {
		if j := slices.IndexFunc(donor.Treatments, func(old treatmentRecord) bool { return old.Key == t.Key }); j >= 0 {
			r.Treatments[i].Name = donor.Treatments[j].Name
		}
	}
}

// inheritLabels returns m, which was written in the given form, with the fields that form 8 added copied from old: the name,
// a guardrail's action (OnHarm) and the link to a shared metric. old is the same metric in the donor definition; see
// definitionRecord.inherit. The link is dropped if m and old measure different things.
func (m metricRecord) inheritLabels(form int, old metricRecord) metricRecord {
	if form >= 8 {
		return m
	}
	m.Name, m.OnHarm, m.Shared, m.SharedVersion = old.Name, "", false, 0
	if m.Guardrail {
		m.OnHarm = old.OnHarm
	}
	if experiment.Metric(m).Measures(experiment.Metric(old)) {
		m.Shared, m.SharedVersion = old.Shared, old.SharedVersion
	}
	return m
}

// inherit returns m, which was written in the given form, with the newer fields copied from old, which is the same metric
// in the donor definition.
func (m metricRecord) inherit(form int, old metricRecord) metricRecord {
	if form < 12 {
		m.Filter, m.Property = old.Filter, old.Property
		if m.Per == old.Per {
			m.PerFilter = old.PerFilter
		}
		if m.Steps != nil && old.Steps != nil && slices.Equal(*m.Steps, *old.Steps) {
			m.StepFilters = old.StepFilters
		}
	}
	if form < 6 {
		m.SkipUnsigned = old.SkipUnsigned
	}
	if form >= 4 {
		return m
	}
	if form >= 2 {
		old.LowerIsBetter, old.Cap = m.LowerIsBetter, m.Cap
	}
	if form >= 3 {
		old.Guardrail = m.Guardrail
	}
	return old
}

// usesTargeting reports whether r uses features that nodes of form 2 ignore. Such nodes would give treatments to the
// wrong users.
func (r *definitionRecord) usesTargeting() bool {
	limitsEnrollment := r.Ramp != nil || r.MaxUnits != 0 || r.Eligible != "" || r.Requires != nil
	overridesTreatments := r.SwitchedOff || r.Ship != "" || r.Keep
	return limitsEnrollment || r.Bucketing != nil || overridesTreatments ||
		slices.ContainsFunc(r.Treatments, func(t treatmentRecord) bool { return t.Emptied })
}

// newRecord returns the stored form of e. It omits the key and the layer, which have their own columns.
func newRecord(e experiment.Experiment) definitionRecord {
	d := e.Definition
	r := definitionRecord{
		Form: recordForm, Description: d.Description, Slots: [][2]int{}, Start: d.Start, End: d.End,
		Eligible: d.Eligible, AA: d.AA, MaxUnits: d.MaxUnits, Bucketing: d.Bucketing, SwitchedOff: e.SwitchedOff, Ship: e.Outcome.Ship, Keep: e.Outcome.Keep,
		FixedHorizon: d.FixedHorizon, Owner: d.Owner, Name: d.Name, PlannedUnits: d.PlannedUnits, ExpectedUnits: d.ExpectedUnits,
		FollowUpHours: d.FollowUpHours, Tags: d.Tags, SignificanceLevel: d.SignificanceLevel, Hold: e.Hold,
		SkipVarianceReduction: d.SkipVarianceReduction, KeepAttributes: d.KeepAttributes,
	}
	if e.Outcome.TestedAudience {
		r.Ship, r.ShipToAudience = "", e.Outcome.Ship
	}
	for _, s := range d.Slots {
		r.Slots = append(r.Slots, [2]int{s.From, s.To})
	}
	for _, t := range d.Treatments {
		r.Treatments = append(r.Treatments, treatmentRecord(t))
	}
	for _, m := range d.Metrics {
		r.Metrics = append(r.Metrics, metricRecord(m))
	}
	for _, f := range d.Factors {
		r.Factors = append(r.Factors, factorRecord(f))
	}
	for _, step := range d.Ramp {
		r.Ramp = append(r.Ramp, rampRecord(step))
	}
	for _, q := range d.Requires {
		r.Requires = append(r.Requires, requirementRecord(q))
	}
	return r
}

// decodeDefinition decodes a stored record into e. The record inherits missing fields from the record donor, which may be nil.
func decodeDefinition(text, donor []byte, e *experiment.Experiment) error {
	d := &e.Definition
	var r, earlier definitionRecord
	if err := json.Unmarshal(text, &r); err != nil {
		return fmt.Errorf("decode the definition of experiment %q: %w", d.Key, err)
	}
	if donor != nil {
		if err := json.Unmarshal(donor, &earlier); err != nil {
			return fmt.Errorf("decode an earlier definition of experiment %q: %w", d.Key, err)
		}
		r.inherit(earlier)
	}
	d.Description, d.Tags, d.Start, d.End, d.Eligible, d.AA = r.Description, r.Tags, r.Start, r.End, r.Eligible, r.AA
	d.MaxUnits, d.Bucketing, d.FixedHorizon, d.Owner = r.MaxUnits, r.Bucketing, r.FixedHorizon, r.Owner
	d.PlannedUnits, d.FollowUpHours, d.ExpectedUnits, d.Name = r.PlannedUnits, r.FollowUpHours, r.ExpectedUnits, r.Name
	d.SignificanceLevel, e.Hold = r.SignificanceLevel, r.Hold
	d.SkipVarianceReduction, d.KeepAttributes = r.SkipVarianceReduction, r.KeepAttributes
	e.SwitchedOff, e.Outcome = r.SwitchedOff, experiment.Outcome{Ship: r.Ship, Keep: r.Keep}
	if r.ShipToAudience != "" {
		e.Outcome = experiment.Outcome{Ship: r.ShipToAudience, TestedAudience: true}
	}
	for _, s := range r.Slots {
		d.Slots = append(d.Slots, experiment.SlotRange{From: s[0], To: s[1]})
	}
	for _, t := range r.Treatments {
		d.Treatments = append(d.Treatments, experiment.Treatment(t))
	}
	for _, m := range r.Metrics {
		d.Metrics = append(d.Metrics, experiment.Metric(m))
	}
	for _, f := range r.Factors {
		d.Factors = append(d.Factors, experiment.Factor(f))
	}
	for _, step := range r.Ramp {
		d.Ramp = append(d.Ramp, experiment.RampStep(step))
	}
	for _, q := range r.Requires {
		d.Requires = append(d.Requires, experiment.Requirement(q))
	}
	return nil
}

// experimentRow mirrors experimentsSQL.
type experimentRow struct {
	ID         int32      `db:"id"`
	Key        string     `db:"key"`
	Layer      string     `db:"layer"`
	State      string     `db:"state"`
	Version    int64      `db:"version"`
	Definition []byte     `db:"definition"`
	Donor      []byte     `db:"fuller"` // an earlier definition in a newer form, from which Definition inherits fields; may be nil
	CreatedAt  time.Time  `db:"created_at"`
	UpdatedAt  time.Time  `db:"updated_at"`
	RunID      *int32     `db:"run_id"`
	RunNo      *int       `db:"run_no"`
	RunSalt    []byte     `db:"run_salt"`
	RunStarted *time.Time `db:"run_started"`
	RunStopped *time.Time `db:"run_stopped"`

	IsAdjusted   bool       `db:"is_adjusted"`
	HistorySince *time.Time `db:"history_since"`
	TunedUnits   int64      `db:"tuned_units"`
}

func (r experimentRow) toExperiment() (experiment.Experiment, error) {
	state, err := experiment.ParseState(r.State)
	if err != nil {
		return experiment.Experiment{}, fmt.Errorf("decode the state of experiment %q: %w", r.Key, err)
	}
	e := experiment.Experiment{
		ID:         r.ID,
		Definition: experiment.Definition{Key: r.Key, Layer: r.Layer},
		State:      state,
		Version:    r.Version,
		CreatedAt:  r.CreatedAt.UTC(),
		UpdatedAt:  r.UpdatedAt.UTC(),
	}
	if r.RunID != nil {
		e.Run = &experiment.Run{ID: *r.RunID, No: *r.RunNo, Salt: r.RunSalt, StartedAt: r.RunStarted.UTC()}
		if r.RunStopped != nil {
			e.Run.StoppedAt = r.RunStopped.UTC()
		}
		e.Run.Method = experiment.RunMethod{IsAdjusted: r.IsAdjusted, TunedUnits: r.TunedUnits}
		if r.HistorySince != nil {
			e.Run.Method.HistorySince = r.HistorySince.UTC()
		}
	}
	return e, decodeDefinition(r.Definition, r.Donor, &e)
}
