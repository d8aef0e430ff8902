// Package content defines the types of reports and their JSON, CSV and text forms. It is separate from package report,
// which computes reports, so that clients need neither a database driver nor the statistics code.
package content

import (
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/stats/figure"
)

// Report holds the results of one run of an experiment at one point in time.
type Report struct {
	Answer      string   `json:"answer"`                 // A plain-language summary of the result for the first goal.
	Winner      string   `json:"winner,omitempty"`       // The treatment, possibly the control, that beats all others. Set after the run has stopped.
	BeatControl []string `json:"beat_control,omitempty"` // The treatments that beat the control on the first goal. Set after the run has stopped.
	Warnings    []string `json:"warnings,omitempty"`     // Warnings about the data behind the result.
	Experiment  string   `json:"experiment"`
	// The warnings about rows that feeds or SQL tracking have failed to store. They are also among the warnings.
	SourceWarnings []string `json:"source_warnings,omitempty"`
	// The metrics that were added or changed after the run's events were archived.
	IgnoredMetrics []string `json:"ignored_metrics,omitempty"`
	// Present if archiving or retention has removed events that the results need.
	Missing *MissingEvents `json:"missing_events,omitempty"`
	// The months before the run whose events the adjustment lacks, although the run's final result has used them.
	MissingHistory *MissingMonths `json:"missing_history,omitempty"`
	// Present if orders from before the exposure are known only in a later state, and so are no valid history for variance reduction.
	LateHistory *LateHistory `json:"late_history,omitempty"`
	// The properties of orders whose corrections a metric's where ignores.
	IgnoredCorrections []IgnoredCorrection `json:"ignored_corrections,omitempty"`
	// The conditions of filters that name an unknown property, or that miss some of a property's values.
	DoubtfulConditions []DoubtfulCondition `json:"doubtful_conditions,omitempty"`
	// The event types of the metrics that mostly name another unit type than the experiment's.
	OtherUnitTypes []OtherUnitType `json:"other_unit_types,omitempty"`
	// SuspectedDuplicates lists the event types whose imported events seem to repeat events from another source.
	SuspectedDuplicates []SuspectedDuplicates `json:"suspected_duplicates,omitempty"`
	// Present if exposed units have events under another spelling of their ID.
	LookalikeIDs *LookalikeIDs `json:"lookalike_ids,omitempty"`
	// The number of orders with a refund or a cancellation that is ignored, because that event names another user than the order.
	StrayRefunds int64 `json:"stray_refunds,omitempty"`
	// The problems in a sample of the orders: line_items, excess_discounts, repeated_refunds, repeated_purchases, net_totals, zero_totals, stray_totals and late_states.
	OrderProblems []string `json:"order_problems,omitempty"`
	// The event types of which over a quarter of the counted events precede the exposure.
	EarlyEvents []string `json:"early_events,omitempty"`
	// The keys of the funnels whose window hides more completed later attempts in one treatment than in another.
	RetriedFunnels []string `json:"retried_funnels,omitempty"`
	// The keys of the funnels whose first step often precedes the exposure, and so does not count.
	EarlyFunnels []string `json:"early_funnels,omitempty"`
	// The keys of the funnels that many units fail only because a step is dated a few seconds before the preceding step.
	DisorderedFunnels []string `json:"disordered_funnels,omitempty"`
	// The event types that precede the exposure by up to a day more often in one treatment.
	UnevenTiming []string `json:"uneven_timing,omitempty"`
	// The run is an imported past experiment, and many of its counted events are from long after its last exposure.
	CountsPastItsEnd bool `json:"counts_past_its_end,omitempty"`
	// The share of the units that are merged with another ID depends on the treatment.
	UnevenMerges bool `json:"uneven_merges,omitempty"`
	// The keys of the metrics that count units whose window began after the last event of the metric's type.
	WindowsWithoutData []string `json:"windows_without_data,omitempty"`
	// Set in a holdout report, whose two groups appear as treatments and whose time range appears as the run.
	Domain      string           `json:"domain,omitempty"`
	State       experiment.State `json:"state"`
	Version     int64            `json:"version"`
	Run         int              `json:"run"`
	StartedAt   time.Time        `json:"started_at"`           // When the run started.
	StoppedAt   *time.Time       `json:"stopped_at,omitempty"` // When the run stopped. Absent while it is running.
	GeneratedAt time.Time        `json:"generated_at"`
	Watermark   time.Time        `json:"watermark"`           // All data that was acknowledged before this time is included.
	Place       *pipeline.Place  `json:"place,omitempty"`     // If there are sinks, the report includes exactly the changes up to this offset.
	Source      *Source          `json:"source,omitempty"`    // Which database computed the results. Absent unless a sink is configured for reports.
	Engine      string           `json:"engine,omitempty"`    // Which database read the events: duckdb, postgresql or clickhouse. Absent for a frozen result.
	Tolerance   float64          `json:"tolerance_seconds"`   // How long before its unit's exposure an event may occur and still count.
	AfterStop   float64          `json:"after_stop_seconds"`  // How long after the stop events still count.
	AsOf        *time.Time       `json:"as_of,omitempty"`     // Only data that was received by this time is included.
	MovedOut    bool             `json:"moved_out,omitempty"` // The run's events were archived, and the report shows the results at that time.
	Alpha       float64          `json:"alpha"`               // The significance level of the tests and confidence intervals.
	Method      Method           `json:"method"`
	Treatments  []Treatment      `json:"treatments"`
	LeftOut     LeftOutUnits     `json:"left_out"`
	Edits       []Edit           `json:"edits,omitempty"` // Changes during the run that bias its result.
	SRM         SRM              `json:"srm"`
	Checks      *Checks          `json:"checks,omitempty"`
	Metrics     []Metric         `json:"metrics"`
	Analyses    []Analysis       `json:"analyses,omitempty"` // All analyses of a group sequential test.
	Segments    []Segment        `json:"segments,omitempty"`
	Breakdown   *Breakdown       `json:"breakdown,omitempty"` // When the property that defines the segments became known.
	Differing   []Differing      `json:"differing,omitempty"` // Tests of whether the effects differ between segments.
	Days        []Day            `json:"days,omitempty"`      // The results for each day after exposure.
	Outlook     *Outlook         `json:"outlook,omitempty"`   // Present only on request.

	// The time of the latest import, exclusion or erasure that affects this stored result and is not yet included. Absent if there is none.
	NewerDataAt time.Time `json:"newer_data_at,omitzero"`

	AgainstBaseline *AgainstBaseline `json:"against_baseline,omitempty"` // Present only if the request names a baseline.

	// Present if the run has stopped, and its verdict differs from the verdict at the stop, the shipment or the conclusion.
	VerdictChange *VerdictChange `json:"verdict_change,omitempty"`

	// Present if the first goal measures something else than at the first exposure.
	GoalChange *GoalChange `json:"goal_change,omitempty"`

	// Present only for an A/A test. The test is open until the data allow a comparison.
	AATest AAResult `json:"aa_test,omitempty" jsonschema:"enum=open,enum=passed,enum=failed"`

	DateRange    DateRange                     `json:"date_range,omitzero"`     // Present only on request. The report then has no verdict.
	KillSwitches []experiment.KillSwitchPeriod `json:"kill_switches,omitempty"` // The periods whose events count although no unit got its treatment.
	Withdrawals  []experiment.KillSwitchPeriod `json:"withdrawals,omitempty"`   // The periods whose events count for a treatment although it was withdrawn.
	EnrollsFrom  time.Time                     `json:"enrolls_from,omitzero"`   // The scheduled start of enrollment. Present only before that time.

	Interference []Interference `json:"interference,omitempty"` // The causes for which the groups may have got other values than the report compares.
}

// AgainstBaseline repeats the comparisons of a report with another treatment in the control's role. These comparisons do not
// affect the report's verdict.
//
//openapi:name ReportAgainstBaseline
type AgainstBaseline struct {
	Treatment string   `json:"treatment"` // The key of the baseline treatment.
	Metrics   []Metric `json:"metrics"`
}

// Exposed returns the number of exposed units in all treatments. The metrics are based on these units.
func (r Report) Exposed() (units int64) {
	for _, t := range r.Treatments {
		units += t.Exposed
	}
	return units
}

// Differing tests whether a treatment has the same effect in all segments. An effect in one segment alone says nothing
// about the others.
//
//openapi:name ReportDiffering
type Differing struct {
	Metric    string        `json:"metric"`
	Treatment string        `json:"treatment"`
	P         figure.Number `json:"p"`
	Share     figure.Number `json:"share"` // The share of the variation between segments that chance does not explain.

	Untestable string `json:"untestable,omitempty"` // Why the data allow no test, in plain language.
}

// Day holds the results for one day after each unit's exposure.
//
//openapi:name ReportDay
type Day struct {
	Day     int      `json:"day"` // Day 0 is the first 24 hours.
	Metrics []Metric `json:"metrics"`
}

// Segment holds the results for the units that have one value of the requested property.
//
//openapi:name ReportSegment
type Segment struct {
	Segment    string      `json:"segment"`          // The value of the property. Empty for units without a value.
	Others     int         `json:"others,omitempty"` // If set, the segment combines this many rare values.
	Values     []string    `json:"values,omitempty"` // In a breakdown by two dimensions: the value of each. Empty for units without a value.
	Treatments []Treatment `json:"treatments"`
	Metrics    []Metric    `json:"metrics"`
}

// Method describes how the results are tested.
//
//openapi:name ReportMethod
type Method struct {
	FixedHorizon bool   `json:"fixed_horizon"`                     // The results are tested once, at the end of the run. Otherwise the tests are always valid.
	Correction   string `json:"correction" jsonschema:"enum=holm"` // The correction for multiple comparisons.
	Comparisons  int    `json:"comparisons"`                       // The number of comparisons with the control, over all goals.

	Plan *Plan `json:"plan,omitempty"` // Present if the run uses a group sequential test.

	// The run adjusts an effect for the units' behavior before their exposure, if that behavior predicts the metric and the sample is large enough.
	IsAdjusted bool  `json:"adjusted,omitempty"`
	TunedUnits int64 `json:"tuned_units,omitempty"` // The number of units at which the always-valid test is most sensitive.
}

// Edit is a change to an experiment after which new units cannot be compared with earlier ones.
//
//openapi:name ReportEdit
type Edit struct {
	Version  int64     `json:"version"` // The version that the change created.
	At       time.Time `json:"at"`
	Author   string    `json:"author,omitempty"`
	Field    string    `json:"field"`
	What     string    `json:"what,omitempty"`     // A clause that describes the change, unless the field was simply edited.
	Why      string    `json:"why"`                // Why the change biases the result.
	Accepted bool      `json:"accepted,omitempty"` // The author forced the change with accept_bias.
}

// Treatment counts the units of a treatment.
//
//openapi:name ReportTreatment
type Treatment struct {
	Treatment string        `json:"treatment"`
	Control   bool          `json:"control"`
	Weight    int           `json:"weight"`
	Meant     figure.Number `json:"meant" jsonschema:"optional"` // The expected share of the assigned units, given the weights at each assignment.
	Assigned  int64         `json:"assigned"`
	Exposed   int64         `json:"exposed"` // The exposed units, on which all metrics are based.
}

// LeftOutUnits counts the units that a report excludes, by reason.
//
//openapi:name ReportUnitsLeftOut
type LeftOutUnits struct {
	Conflicting      int64 `json:"conflicting"`                      // Units that were seen in two treatments.
	Overridden       int64 `json:"overridden" jsonschema:"optional"` // Units that were shown another experiment's parameter value.
	ExposedAfterStop int64 `json:"exposed_after_stop"`               // These units count only as assigned.
	Excluded         int64 `json:"excluded"`                         // Units that were excluded manually, such as staff.
	// Only in a holdout report: the IDs of any unit type that were erased since the start of the time range. Their group is unknown.
	Erased int64 `json:"erased,omitempty"`
	// The treatments lose different shares of their units as conflicting, which biases the results. Request conflicting=true instead.
	IsUneven bool `json:"uneven,omitempty"`
}

// SRM is the sample ratio mismatch check. It tests the numbers of assigned and exposed units against the weights that
// were in force at each assignment. After a mismatch, no other result in the report can be trusted.
//
//openapi:name ReportSRM
type SRM struct {
	figure.ChiSquare // The test of the assigned units.

	Exposed  figure.ChiSquare `json:"exposed"`   // The same test for the exposed units.
	Watched  figure.Number    `json:"p_watched"` // The smaller of the two always-valid p-values.
	Mismatch bool             `json:"mismatch"`  // The assigned or the exposed units do not match the weights.

	// If the totals match the weights, the first date in UTC that ended with a mismatch. The check fails if that imbalance is still large.
	EarlierDay string `json:"earlier_day,omitempty"`
}

// Metric compares the treatments on one metric.
//
//openapi:name ReportMetric
type Metric struct {
	Metric string                `json:"metric"`
	Kind   experiment.MetricKind `json:"kind"`
	Event  string                `json:"event"`

	LowerIsBetter bool     `json:"lower_is_better"`
	Cap           *float64 `json:"cap,omitempty"` // A unit with a higher value counts as this value.

	DefinedAs *experiment.Metric `json:"defined_as,omitempty"`
	Answer    string             `json:"answer,omitempty"` // A plain-language summary of which treatments are better or worse.

	Currency string        `json:"currency,omitempty"` // The currency of most sales. Values are in its minor units.
	Problem  string        `json:"problem,omitempty"`  // Why the results are missing or meaningless.
	Results  []Result      `json:"results"`
	Others   []InCurrency  `json:"other_currencies,omitempty"` // The results for sales in each other currency.
	LeftOut  LeftOutEvents `json:"left_out"`
	Unsigned *Unsigned     `json:"unsigned,omitempty"`

	UnmatchedFilter string `json:"unmatched_filter,omitempty"` // Why the metric's filter matches none of the exposed units' events.

	CurrenciesDiffer bool `json:"currencies_differ,omitempty"` // The share of the buyers who pay in the main currency depends on the treatment.
	UnevenValues     bool `json:"uneven_values,omitempty"`     // The share of the events without a value depends on the treatment.
	LacksSessions    bool `json:"lacks_sessions,omitempty"`    // Many units of a ratio per session have a numerator, but no counted session.

	Factors           []FactorEffect `json:"factors,omitempty"`            // The effects of the factors of a factorial experiment.
	FactorsUntestable string         `json:"factors_untestable,omitempty"` // Why the data allow no test of these effects, in plain language.

	HeadToHead []HeadToHead `json:"head_to_head,omitempty"` // For the first goal, if a treatment beats the control: the leader against each other treatment.
}

// HeadToHead compares two treatments over the periods in which both were enrolling units.
//
//openapi:name ReportHeadToHead
type HeadToHead struct {
	Treatment string        `json:"treatment"`
	Against   string        `json:"against"`
	Value     figure.Number `json:"value"`  // The value of the treatment. Null if the two share no period.
	Other     figure.Number `json:"other"`  // The value of the treatment that it is compared against.
	P         figure.Number `json:"p"`      // The p-value by the report's method.
	Better    bool          `json:"better"` // The test shows that the treatment is better, or the other treatment is worse than the control.

	Look int `json:"look,omitempty"` // The interim analysis that the figures come from, if the latest analysis has no significant difference.
}

// FactorEffect is the main effect of one factor, or the interaction of several.
//
//openapi:name ReportFactorEffect
type FactorEffect struct {
	Factors   []string        `json:"factors"`
	P         figure.Number   `json:"p"` // The p-value for the hypothesis of no effect.
	Contrasts []LevelContrast `json:"contrasts"`
}

// LevelContrast compares levels of factors with the first level of each factor.
//
//openapi:name ReportContrast
type LevelContrast struct {
	Levels     []experiment.Value `json:"levels"`
	Difference figure.Effect      `json:"difference"`
	P          figure.Number      `json:"p"`
}

// InCurrency holds the results for sales in one additional currency. Currencies are never added up.
//
//openapi:name ReportInCurrency
type InCurrency struct {
	Currency string    `json:"currency"`
	Cap      *float64  `json:"cap,omitempty"`
	Results  []Result  `json:"results"`
	Unsigned *Unsigned `json:"unsigned,omitempty"`
}

// Unsigned measures how much of a metric comes from browsers without a signed user token. Anyone can send such events.
//
//openapi:name ReportUnsigned
type Unsigned struct {
	Share  float64 `json:"share"`            // The share of the metric's absolute sum, or else of its events, or of a funnel's units.
	Amount int64   `json:"amount,omitempty"` // Purchases plus refunds, in minor units.
}

// LeftOutEvents counts the events of exposed units that a metric excludes, by reason.
//
//openapi:name ReportEventsLeftOut
type LeftOutEvents struct {
	BeforeExposure int64 `json:"before_exposure"` // All earlier purchases, and other events of the preceding 14 days.
	AfterStop      int64 `json:"after_stop"`
	WithoutValue   int64 `json:"without_value"` // Events without a value, if the metric is a mean or a quantile.
	Corrected      int64 `json:"corrected"`     // Order totals that a later total replaced.
	Cancelled      int64 `json:"cancelled"`     // Orders that were cancelled or refunded in full.
	WithoutOrder   int64 `json:"without_order"` // Refunds of unknown orders.
	OutOfRange     int64 `json:"out_of_range"`  // Events with an amount or a value beyond the limits.
	OpenWindow     int64 `json:"open_window"`   // The number of units, not events, whose metric window is still open.
}

// Result is the value of a metric for one treatment.
//
//openapi:name ReportResult
type Result struct {
	Treatment string `json:"treatment"`
	Units     int64  `json:"units"`
	Converted int64  `json:"converted"` // Units with at least one matching event.
	Capped    int64  `json:"capped"`    // Units whose value exceeded the cap.

	Steps      []int64       `json:"steps,omitempty"` // The number of units that reached each step of a funnel.
	Value      figure.Number `json:"value"`           // The conversion rate, or else the mean per unit.
	Variance   figure.Number `json:"variance"`
	Comparison *Comparison   `json:"comparison,omitempty"` // The comparison with the control. Absent for the control.

	// If the weights have changed, the value that is compared and displayed. Each period of constant weights counts the same in all
	// treatments.
	Weighted *figure.Number `json:"weighted,omitempty"`
	// The variance of the units' values around the weighted value, with the same weights of the periods.
	WeightedVariance *figure.Number `json:"weighted_variance,omitempty"`
	// The units that the weighted value omits, because they enrolled in a period that has no group to compare them with.
	Unmatched int64 `json:"unmatched_units,omitempty"`
}

// Test identifies the statistical test of a comparison.
type Test string

// The statistical tests.
const (
	TestPooledZ Test = "pooled_z" // compares two proportions
	TestWelchT  Test = "welch_t"  // compares two means
	TestDelta   Test = "delta"    // compares two ratios
	TestRanks   Test = "ranks"    // compares two quantiles

	TestStratifiedZ Test = "stratified_z" // compares any of these within periods of constant weights
)

// Comparison is the effect of a treatment: the absolute and the relative difference from the control.
//
//openapi:name ReportComparison
type Comparison struct {
	Test       Test          `json:"test" jsonschema:"enum=pooled_z,enum=welch_t,enum=delta,enum=ranks,enum=stratified_z"`
	Difference figure.Effect `json:"difference"`
	Lift       figure.Effect `json:"lift"`
	Statistic  figure.Number `json:"statistic"`
	DF         figure.Number `json:"df"` // The degrees of freedom of a t-test.
	P          figure.Number `json:"p"`

	// The p-value of a test that also holds for skewed values, uneven splits and small samples. It replaces p, or the adjusted p, as the
	// basis of p_decisive. Absent for a quantile, whose p is already robust.
	RobustP figure.Number `json:"p_robust,omitzero"`

	Adjusted   *Adjusted   `json:"adjusted,omitempty"`
	Watched    *Watched    `json:"watched,omitempty"`
	Stratified *Stratified `json:"stratified,omitempty"`

	// The p-value on which the verdict is based, by the report's method. For a goal, it is corrected for multiple comparisons.
	Decisive   figure.Number `json:"p_decisive"`
	Intervals  *Intervals    `json:"intervals_decisive,omitempty"`
	Likely     figure.Number `json:"likely_better" jsonschema:"optional"`                       // The Bayesian chance to beat the control, without any correction.
	Withheld   Withheld      `json:"withheld,omitempty" jsonschema:"enum=too_few,enum=not_yet"` // Why there is no verdict: there is too little data, or the method tests later.
	Untestable string        `json:"untestable,omitempty"`                                      // Why the data allow no test, in plain language.

	Earlier *EarlierVerdict `json:"earlier_verdict,omitempty"` // Only for a goal in a group sequential test.
}

// Withheld is the reason why a comparison has no meaningful interval and p-value.
type Withheld string

// The reasons to withhold a result.
const (
	TooFew Withheld = "too_few" // too little data for a meaningful interval
	NotYet Withheld = "not_yet" // the test is evaluated later, and even the estimate is hidden until then
)

// Intervals holds the confidence intervals that correspond to p_decisive. They exclude zero exactly when that p-value
// is below alpha.
//
//openapi:name ReportIntervals
type Intervals struct {
	Difference figure.Interval `json:"difference"`
	Lift       figure.Interval `json:"lift"`
}

// Stratified is a comparison within the periods of constant weights in which both treatments received units.
//
//openapi:name ReportStratified
type Stratified struct {
	Periods int           `json:"periods"`
	Control figure.Number `json:"control"` // The weighted value of the control in these periods.

	// For a ratio or a quantile: the units with data, of the treatment and the control, in the shared periods that have too little data to count.
	Omitted int64 `json:"omitted,omitempty"`
}

// Adjusted is the effect after adjusting for the units' behavior before exposure (CUPED).
//
//openapi:name ReportAdjusted
type Adjusted struct {
	Difference figure.Effect `json:"difference"`
	Lift       figure.Effect `json:"lift"`
	P          figure.Number `json:"p"`
	Reduction  figure.Number `json:"variance_reduction"` // The share by which the variance of the difference was reduced.

	UnitsSaved int64 `json:"units_saved,omitempty"` // The number of further units that an unadjusted comparison would need to be as precise.
	// The share by which the automatic adjustment reduces the variance of the control alone. The sample size calculator uses this share.
	ControlReduction figure.Number `json:"control_variance_reduction,omitzero"`
}

// Watched holds the always-valid (sequential) intervals and p-value. They refer to the adjusted effect, if there is
// one.
//
//openapi:name ReportWatched
type Watched struct {
	Difference figure.Interval `json:"difference"`
	Lift       figure.Interval `json:"lift"`
	P          figure.Number   `json:"p"`
}
