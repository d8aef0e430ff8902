// Package content is what a report says, in Go, JSON and text. It is apart from package
// report, which makes reports, so that those who read one need neither a database nor
// statistics.
package content

import (
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/stats/figure"
)

// Report is what a run of an experiment has shown at one moment.
type Report struct {
	Answer      string           `json:"answer"`             // which treatment won, in plain words
	Winner      string           `json:"winner,omitempty"`   // its key, once the run is over and if one did
	Warnings    []string         `json:"warnings,omitempty"` // about the events that the answer rests on
	Experiment  string           `json:"experiment"`
	Domain      string           `json:"domain,omitempty"` // whose holdout is compared, in the place of an experiment
	State       experiment.State `json:"state"`
	Version     int64            `json:"version"`
	Run         int              `json:"run"`
	StartedAt   time.Time        `json:"started_at"`           // the run
	StoppedAt   *time.Time       `json:"stopped_at,omitempty"` // the run; nil while it goes on
	GeneratedAt time.Time        `json:"generated_at"`
	Watermark   time.Time        `json:"watermark"`           // what was acknowledged before it counts
	Place       *pipeline.Place  `json:"place,omitempty"`     // in what sinks get: just the changes up to it count
	Source      *Source          `json:"source,omitempty"`    // nil: no sink was to answer
	Tolerance   float64          `json:"tolerance_seconds"`   // by how much an event may be earlier than the exposure
	AfterStop   float64          `json:"after_stop_seconds"`  // for how long events count after the stop
	AsOf        *time.Time       `json:"as_of,omitempty"`     // only what had been received by then counts
	MovedOut    bool             `json:"moved_out,omitempty"` // its events have left the database: it is as it was then
	Alpha       float64          `json:"alpha"`               // error probability of the intervals
	Method      Method           `json:"method"`
	Treatments  []Treatment      `json:"treatments"`
	LeftOut     LeftOutUnits     `json:"left_out"`
	Edits       []Edit           `json:"edits,omitempty"` // of the run that bias its result
	SRM         SRM              `json:"srm"`
	Checks      *Checks          `json:"checks,omitempty"`
	Metrics     []Metric         `json:"metrics"`
	Segments    []Segment        `json:"segments,omitempty"`
	Differing   []Differing      `json:"differing,omitempty"` // whether effects differ between the segments
	Days        []Day            `json:"days,omitempty"`      // since the exposure: does the effect last?
	Outlook     *Outlook         `json:"outlook,omitempty"`   // if it was asked for
}

// Exposed counts the units of all treatments that the metrics are of.
func (r Report) Exposed() (units int64) {
	for _, t := range r.Treatments {
		units += t.Exposed
	}
	return units
}

// Differing tests whether a treatment has the same effect in all segments. Without it, an effect
// in one of them says nothing about the others.
type Differing struct {
	Metric    string        `json:"metric"`
	Treatment string        `json:"treatment"`
	P         figure.Number `json:"p"`
	Share     figure.Number `json:"share"` // of the variation between segments that chance does not explain
}

// Day is what units did on one day after their exposure.
type Day struct {
	Day     int      `json:"day"` // 0 for the first 24 hours
	Metrics []Metric `json:"metrics"`
}

// Segment is what a report says of the units with one value of a property.
type Segment struct {
	Segment    string      `json:"segment"`          // the value; empty for units without one
	Others     int         `json:"others,omitempty"` // instead of one, so many that fewer units have
	Treatments []Treatment `json:"treatments"`
	Metrics    []Metric    `json:"metrics"`
}

// Method is how the results are judged.
type Method struct {
	// FixedHorizon has them judged once, when the run is over. Otherwise they hold whenever
	// somebody looks.
	FixedHorizon bool   `json:"fixed_horizon"`
	Correction   string `json:"correction"`  // for several comparisons
	Comparisons  int    `json:"comparisons"` // of treatments with the control, by all goals

	Plan *Plan `json:"plan,omitempty"`
}

// Plan says how far a run is whose goals are judged at some shares of its planned units. Their
// results are those of the last look; all else in the report is of now, and holds at any time.
type Plan struct {
	Units   int64      `json:"units"`
	Exposed int64      `json:"exposed"` // by now
	Looks   int        `json:"looks"`
	Look    int        `json:"look"`           // the last one; 0: none yet
	At      *time.Time `json:"at,omitempty"`   // of that
	Next    int64      `json:"next,omitempty"` // units at the next one, if there is one
}

// Edit is a change of an experiment after which its units cannot be compared with those before.
type Edit struct {
	Version  int64     `json:"version"` // that it made
	At       time.Time `json:"at"`
	Author   string    `json:"author,omitempty"`
	Field    string    `json:"field"`
	Why      string    `json:"why"`                // it biases the result
	Accepted bool      `json:"accepted,omitempty"` // somebody insisted on it
}

// Treatment counts the units of a treatment.
type Treatment struct {
	Treatment string        `json:"treatment"`
	Control   bool          `json:"control"`
	Weight    int           `json:"weight"`
	Meant     figure.Number `json:"meant"` // share of the assigned units, by the weights that each came under
	Assigned  int64         `json:"assigned"`
	Exposed   int64         `json:"exposed"` // the units of all metrics
}

// LeftOutUnits counts the units that would be in the report but for a reason.
type LeftOutUnits struct {
	Conflicting      int64 `json:"conflicting"`        // seen in two treatments
	Overridden       int64 `json:"overridden"`         // shown the value of another experiment
	ExposedAfterStop int64 `json:"exposed_after_stop"` // they count as assigned only
	Excluded         int64 `json:"excluded"`           // taken out by hand, such as staff
}

// SRM tests the numbers of assigned units, and of those that were exposed, against the
// weights that were in force when each was assigned. On a mismatch of either nothing
// else in the report can be trusted.
type SRM struct {
	figure.ChiSquare // of the assigned units

	Exposed  figure.ChiSquare `json:"exposed"`
	Watched  figure.Number    `json:"p_watched"` // the smaller p-value of both that holds however often somebody looks
	Mismatch bool             `json:"mismatch"`
}

// Metric compares the treatments by what their units did.
type Metric struct {
	Metric string                `json:"metric"`
	Kind   experiment.MetricKind `json:"kind"`
	Event  string                `json:"event"`

	LowerIsBetter bool     `json:"lower_is_better"`
	Cap           *float64 `json:"cap,omitempty"` // what a unit counts as if it comes to more

	DefinedAs *experiment.Metric `json:"defined_as,omitempty"`
	Answer    string             `json:"answer,omitempty"` // which treatments are better or worse by it

	Currency string        `json:"currency,omitempty"` // of most sales; values are in its minor units
	Problem  string        `json:"problem,omitempty"`  // why the results say nothing, or why there are none
	Results  []Result      `json:"results"`
	Others   []InCurrency  `json:"other_currencies,omitempty"`
	LeftOut  LeftOutEvents `json:"left_out"`
	Unsigned *Unsigned     `json:"unsigned,omitempty"`

	Factors []FactorEffect `json:"factors,omitempty"` // of a factorial experiment
}

// FactorEffect is what a factor does on average over the others, or what several do together
// beyond that.
type FactorEffect struct {
	Factors   []string        `json:"factors"`
	P         figure.Number   `json:"p"` // that they do nothing
	Contrasts []LevelContrast `json:"contrasts"`
}

// LevelContrast compares levels of factors with the first of each.
type LevelContrast struct {
	Levels     []experiment.Value `json:"levels"`
	Difference figure.Effect      `json:"difference"`
	P          figure.Number      `json:"p"`
}

// InCurrency are the results of sales in one more currency. Currencies are never added up.
type InCurrency struct {
	Currency string    `json:"currency"`
	Cap      *float64  `json:"cap,omitempty"`
	Results  []Result  `json:"results"`
	Unsigned *Unsigned `json:"unsigned,omitempty"`
}

// Unsigned is how much of a metric comes from pages without a signed unit, which anybody can speak for.
type Unsigned struct {
	Share  float64 `json:"share"`            // of what it adds up, regardless of sign; else of its events, or of a funnel's units
	Amount int64   `json:"amount,omitempty"` // of money, in minor units: purchases plus refunds
}

// LeftOutEvents counts the events of exposed units that a metric does not use.
type LeftOutEvents struct {
	BeforeExposure int64 `json:"before_exposure"`
	AfterStop      int64 `json:"after_stop"`
	WithoutValue   int64 `json:"without_value"` // where the metric is a mean of values
	Corrected      int64 `json:"corrected"`     // totals of orders that have a later one
	Cancelled      int64 `json:"cancelled"`     // orders that came to nothing
	WithoutOrder   int64 `json:"without_order"` // refunds of orders that nobody reported
	OutOfRange     int64 `json:"out_of_range"`  // with a number above experiment.MaxAmount or MaxValue
	OpenWindow     int64 `json:"open_window"`   // units, not events: they may yet act within the metric's window
}

// Result is a metric of one treatment.
type Result struct {
	Treatment string `json:"treatment"`
	Units     int64  `json:"units"`
	Converted int64  `json:"converted"` // units with at least one such event
	Capped    int64  `json:"capped"`    // units that came to more than the cap

	Steps []int64 `json:"steps,omitempty"` // units that took each step of a funnel
	// Value is the share of units that converted, or else the mean per unit.
	Value      figure.Number `json:"value"`
	Variance   figure.Number `json:"variance"`
	Comparison *Comparison   `json:"comparison,omitempty"` // with the control; absent for itself

	// Weighted is Value where the weights have changed: each period of equal weights counts the
	// same in all treatments. It is what they are compared by, and what people are shown.
	Weighted *figure.Number `json:"weighted,omitempty"`
}

// Test names how a comparison was made.
type Test string

// Tests.
const (
	TestPooledZ Test = "pooled_z" // of two proportions
	TestWelchT  Test = "welch_t"  // of two means
	TestDelta   Test = "delta"    // of two ratios
	TestRanks   Test = "ranks"    // of two quantiles

	TestStratifiedZ Test = "stratified_z" // of any of these, within periods of equal weights
)

// Comparison is the effect of a treatment: its value minus that of the control,
// and relative to it.
type Comparison struct {
	Test       Test          `json:"test"`
	Difference figure.Effect `json:"difference"`
	Lift       figure.Effect `json:"lift"`
	Statistic  figure.Number `json:"statistic"`
	DF         figure.Number `json:"df"` // of a t test
	P          figure.Number `json:"p"`

	Adjusted   *Adjusted   `json:"adjusted,omitempty"` // for what units did before their exposure
	Watched    *Watched    `json:"watched,omitempty"`
	Stratified *Stratified `json:"stratified,omitempty"`

	// Decisive is the p-value that decides: by the report's method, and for a goal corrected for
	// all comparisons.
	Decisive  figure.Number `json:"p_decisive"`
	Intervals *Intervals    `json:"intervals_decisive,omitempty"` // that go with it
	Likely    figure.Number `json:"likely_better"`                // the chance of it in Bayes' sense, corrected for nothing
	Withheld  Withheld      `json:"withheld,omitempty"`
}

// Withheld is why a comparison has no interval and no p-value that tell something.
type Withheld string

// Reasons to say nothing.
const (
	TooFew Withheld = "too_few" // an interval would tell nothing
	NotYet Withheld = "not_yet" // the method judges later; not even the effect is shown
)

// Intervals leave out no effect just where the p-value that decides is below the report's alpha.
type Intervals struct {
	Difference figure.Interval `json:"difference"`
	Lift       figure.Interval `json:"lift"`
}

// Stratified is a comparison within the periods of equal weights in which both treatments got units.
type Stratified struct {
	Periods int           `json:"periods"`
	Control figure.Number `json:"control"` // its weighted value in these
}

// Adjusted is an effect after what units did before their exposure has been taken out of it.
type Adjusted struct {
	Difference figure.Effect `json:"difference"`
	Lift       figure.Effect `json:"lift"`
	P          figure.Number `json:"p"`
	Reduction  figure.Number `json:"variance_reduction"` // of the difference, as a share
}

// Watched is what an effect can be said to be at any time, however often somebody looks. It is
// that of Adjusted, if there is one.
type Watched struct {
	Difference figure.Interval `json:"difference"`
	Lift       figure.Interval `json:"lift"`
	P          figure.Number   `json:"p"`
}
