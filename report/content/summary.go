package content

import (
	"cmp"
	"slices"
	"time"
)

// Outcome classifies the result of a run.
type Outcome string

// The outcomes of a run.
const (
	OutcomeOpen      Outcome = "open"          // no verdict yet, or too little data for a verdict
	OutcomeWon       Outcome = "won"           // a treatment is better than the control
	OutcomeLost      Outcome = "lost"          // all treatments are worse than the control
	OutcomeEven      Outcome = "no_difference" // the analysis is final and shows neither a win nor a loss
	OutcomeUntrusted Outcome = "untrusted"     // a sample ratio mismatch, a pre-experiment imbalance, a biasing edit, missing events or a failed A/A test
)

// AAResult is the result of an A/A test.
type AAResult string

// The results of an A/A test.
const (
	AAOpen   AAResult = "open"
	AAPassed AAResult = "passed"
	AAFailed AAResult = "failed"
)

// Gist is a one-line summary of a report, for lists of experiments.
//
//openapi:name ReportGist
type Gist struct {
	Experiment string    `json:"experiment"`
	Version    int64     `json:"version"`
	At         time.Time `json:"at"` // The report's watermark: all data that was acknowledged before this time is included.

	GeneratedAt time.Time `json:"generated_at,omitzero"` // When the report was summarized.
	// The time of the latest import, exclusion or erasure that affects the report and is not yet included. Absent if there is none.
	NewerDataAt time.Time `json:"newer_data_at,omitzero"`

	Answer  string  `json:"answer"`
	Outcome Outcome `json:"outcome" jsonschema:"enum=open,enum=won,enum=lost,enum=no_difference,enum=untrusted"`
	Units   int64   `json:"units"`
	Metric  string  `json:"metric,omitempty"` // The first goal metric, which decides the winner.
	Change  string  `json:"change,omitempty"` // The change in that metric for the best treatment, or else the most significant one.
	When    string  `json:"when"`             // When a verdict is expected, in plain language.
	Days    int     `json:"days,omitempty"`   // The days until a verdict is expected.

	// The interim analysis that the answer and the change come from. Absent if they cover all data up to the watermark.
	Look int `json:"look,omitempty"`

	Troubles  []string `json:"troubles,omitempty"`  // A short phrase for each problem that needs attention.
	Overlaps  []string `json:"overlaps,omitempty"`  // The experiments that share units with this one.
	Disturbed []string `json:"disturbed,omitempty"` // The overlapping experiments that interact with this one.
}

// Gists lists the latest summary of each experiment that has one.
//
//openapi:name ReportGists
type Gists struct {
	Gists []Gist `json:"gists"`
}

// Gist returns the one-line summary of r.
func (r Report) Gist() Gist {
	g := Gist{
		Experiment: r.Experiment, Version: r.Version, At: r.Watermark, GeneratedAt: r.GeneratedAt, NewerDataAt: r.NewerDataAt,
		Answer: r.Answer, Outcome: OutcomeOpen, Units: r.Exposed(), When: r.When(), Troubles: r.problems(),
	}
	if p := r.Method.Plan; p != nil && p.Shown == AnalysisInterim {
		g.Look = p.Look
	}
	if r.Outlook != nil {
		g.Days = r.Outlook.Days
	}
	if r.Checks != nil {
		for _, o := range r.Checks.Overlaps {
			if g.Overlaps = append(g.Overlaps, o.Experiment); o.Alarm {
				g.Disturbed = append(g.Disturbed, o.Experiment)
			}
		}
	}
	c, reason := r.rankByFirstGoal()
	if reason == "" {
		featured := c.mostSignificant
		switch {
		case c.leader != nil && r.AATest == "":
			g.Outcome, featured = OutcomeWon, c.leader
		case c.worse == len(c.others) && r.AATest == "":
			g.Outcome = OutcomeLost
		case c.final:
			g.Outcome = OutcomeEven
		}
		difference, lift, _ := featured.Comparison.Shown(r.Method)
		if earlier := featured.Comparison.earlierVerdictInForce(r.Alpha); earlier != nil {
			difference, lift = earlier.Difference, earlier.Lift
		}
		scale := c.metric.Scale(r.Method)
		g.Metric, g.Change = c.metric.Metric, scale.Change(scale.Effect(difference, lift).Estimate.Value)
	}
	if r.SRM.Mismatch || r.hasUnlikeGroups() || len(r.Edits) > 0 || r.lacksEvents(r.firstGoal()) || r.AATest == AAFailed {
		g.Outcome, g.Change = OutcomeUntrusted, ""
	}
	return g
}

// problems returns a short phrase for each problem of the report that needs attention.
func (r Report) problems() (out []string) {
	addIf := func(condition bool, text string) {
		if condition {
			out = append(out, text)
		}
	}
	addIf(r.VerdictChange != nil, "verdict changed")
	addIf(r.AATest == AAFailed, "A/A test failed")
	addIf(r.SRM.Mismatch, "sample ratio mismatch (SRM)")
	addIf(r.Checks.hasPreExposureBias(), "pre-experiment imbalance")
	addIf(r.LeftOut.IsUneven, "uneven exclusions")
	addIf(r.Missing != nil, "needs removed events")
	addIf(len(r.OtherUnitTypes) > 0, "events name another unit type")
	addIf(len(r.SuspectedDuplicates) > 0, "sources overlap")
	addIf(r.StrayRefunds > 0, "refunds are missing")
	addIf(len(r.currencyWarnings()) > 0, "buyers moved between currencies")
	addIf(r.LateHistory.caveat() != "", "baseline may be biased")
	addIf(len(r.Edits) > 0, "edited during the run")
	addIf(r.Checks.interactionCaveat() != "", "interacts with another experiment")
	addIf(r.isSwitchedOff(), "kill switch active")
	addIf(len(r.KillSwitches) > 0 && !r.isSwitchedOff(), "diluted by a kill switch")
	addIf(len(r.Withdrawals) > 0, "diluted by a withdrawal")
	addIf(len(r.Interference) > 0, "groups may have got other values")
	addIf(r.Exposed() == 0 && r.EnrollsFrom.IsZero(), "no exposures")
	if p := r.Method.Plan; p != nil && r.StoppedAt == nil {
		addIf(p.Look == p.Looks && p.Exposed > p.Units, "past its planned sample size")
	}
	out = append(out, r.describeHiddenLosses()...)
	for _, m := range r.Metrics {
		out = append(out, r.describeHarm(m)...)
		unconfirmed := slices.ContainsFunc(m.Comparisons(), func(c *Comparison) bool { return !m.confirmsEarlier(*c, r.Alpha) })
		addIf(unconfirmed, "later data do not confirm the verdict on "+m.Metric)
		addIf(m.Problem != "" && r.Exposed() > 0, "no result for "+m.Metric)
	}
	addIf(len(out) == 0 && len(r.Warnings) > 0, "has a warning")
	return out
}

// describeHiddenLosses returns a phrase for each treatment that is worse than the control on the first goal, unless the outcome says so.
func (r Report) describeHiddenLosses() (phrases []string) {
	c, reason := r.rankByFirstGoal()
	if reason != "" || c.worse == len(c.others) {
		return nil
	}
	for i, in := range c.metric.Currencies() {
		for _, result := range in.Results {
			switch {
			case result.Comparison == nil || r.Find(in, *result.Comparison) != Worse:
			case i > 0 && (c.leader == nil || c.leader.Treatment == result.Treatment):
				phrases = append(phrases, result.Treatment+" is worse on "+in.Metric+" in "+in.Currency)
			case c.leader == nil:
				phrases = append(phrases, result.Treatment+" is worse on "+in.Metric)
			}
		}
	}
	return phrases
}

// listWorseTreatments returns the treatments that are worse than the control on m, in any currency.
func (r Report) listWorseTreatments(m Metric) (treatments []string) {
	for _, in := range m.Currencies() {
		for _, result := range in.Results {
			if result.Comparison != nil && r.Find(in, *result.Comparison) == Worse && !slices.Contains(treatments, result.Treatment) {
				treatments = append(treatments, result.Treatment)
			}
		}
	}
	return treatments
}

// describeHarm returns the problems of m, if m is a guardrail. The console takes the prefix "harms " as a statement about the run's
// outcome, also in stored summaries. If a treatment leads without harm, the phrases therefore start with the harmful treatments.
func (r Report) describeHarm(m Metric) (phrases []string) {
	if m.DefinedAs == nil || !m.DefinedAs.Guardrail {
		return nil
	}
	harmful := r.listWorseTreatments(m)
	hasHarmlessWinner := slices.Contains(r.BeatControl, r.Winner) && !slices.Contains(harmful, r.Winner)
	if c, reason := r.rankByFirstGoal(); reason == "" && r.Winner == "" && c.leader != nil { // The summary features the leader.
		hasHarmlessWinner = !slices.ContainsFunc(c.better, func(better Result) bool { return slices.Contains(harmful, better.Treatment) })
	}
	if len(harmful) > 0 && !hasHarmlessWinner {
		return []string{"harms " + m.Metric}
	}
	for _, treatment := range harmful {
		phrases = append(phrases, treatment+" harms "+m.Metric)
	}
	return phrases
}

// Stale reports whether the summary should be recomputed. version is the experiment's current version, and ended is
// when the experiment ended (nil if it has not). After the end, only late events change the result, so the refresh
// interval grows with time.
func (g Gist) Stale(version int64, ended *time.Time, now time.Time) bool {
	maxAge := time.Minute
	if ended != nil {
		maxAge = max(maxAge, g.SummarizedAt().Sub(*ended))
	}
	return g.Version != version || !g.NewerDataAt.IsZero() || now.Sub(g.SummarizedAt()) > maxAge
}

// SummarizedAt returns GeneratedAt, or At for a summary from an earlier release.
func (g Gist) SummarizedAt() time.Time { return cmp.Or(g.GeneratedAt, g.At) }
