package analysis

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
)

// Look is an interim analysis of a planned run. It fixes its units when the run reaches a quarter
// of its planned size, waits for the outcomes of those units, and is then evaluated once.
//
// Its JSON form is stored. A look that an earlier release stored must encode to the same text again,
// because that text identifies the incremental aggregates of the run.
type Look struct {
	No     int             `json:"no"`
	At     time.Time       `json:"at"` // the units that were exposed by this time count
	Counts []Count         `json:"counts"`
	Goals  map[string]Goal `json:"goals"` // nil while the look waits

	// Until is the end of the follow-up period. It is zero in a legacy look, whose events end at At.
	Until time.Time `json:"until,omitzero"`
	// Final is set once the look is never evaluated again. Until then, its data may be incomplete.
	Final bool `json:"final,omitempty"`
	// The first and the latest time at which the look was evaluated.
	FirstEvaluated time.Time `json:"first_evaluated,omitzero"`
	LastEvaluated  time.Time `json:"last_evaluated,omitzero"`
}

// Waits reports whether the look has not been evaluated yet.
func (l Look) Waits() bool { return l.Goals == nil }

func (l Look) isLegacy() bool { return l.Until.IsZero() }

// eventsEnd returns up to when the look counts events.
func (l Look) eventsEnd() time.Time {
	if l.isLegacy() {
		return l.At
	}
	return l.Until
}

// Interim holds the known interim analyses (looks) of a planned run.
type Interim struct {
	Looks []Look // ordered by number; looks that are still waiting come last

	// Upgraded is when the run was upgraded from a release without follow-up periods, or zero.
	Upgraded time.Time
	// Stop holds the goals at the stop, for a run whose events have been archived.
	Stop *Look
}

// Final returns the looks that are never evaluated again.
func (in Interim) Final() []Look {
	return slices.DeleteFunc(slices.Clone(in.Looks), func(l Look) bool { return !l.Final })
}

// Cut is a time at which a run reached the sample size of an interim analysis.
type Cut struct {
	At           time.Time // not before the start of the run
	LastExposure time.Time // earlier than At if the units were imported from before the start
	Units        int64
}

// LookSource provides the data for the interim analyses of a planned run.
type LookSource interface {
	// Cuts returns when the run reached each of the sizes. Sizes that were reached at the same time share one Cut.
	Cuts(ctx context.Context, sizes []int64) ([]Cut, error)
	// Through returns a Source with the units that were exposed by exposures, and their events up to events.
	Through(exposures, events time.Time) Source
	// ReceivedSince reports whether any of the data that Through returns was received after since.
	ReceivedSince(ctx context.Context, exposures, events, since time.Time) (bool, error)
}

// LookDue returns the number of the last look that the counted units have reached, 0 if none or if e has no plan.
func LookDue(e experiment.Experiment, counts []Count) int {
	exposed := int64(0)
	for _, c := range counts {
		exposed += c.Exposed
	}
	no := 0
	for e.PlannedUnits > 0 && no < Looks && exposed >= UnitsAt(e, no+1) {
		no++
	}
	return no
}

// UnitsAt returns the number of units at which e has the given interim analysis.
func UnitsAt(e experiment.Experiment, look int) int64 {
	return (e.PlannedUnits*int64(look) + Looks - 1) / Looks
}

// FollowUp returns how long each look of e waits for outcomes: as long as its slowest goal needs.
func FollowUp(e experiment.Experiment) (longest time.Duration) {
	for _, m := range GoalsOf(e) {
		if m.Window != nil {
			longest = max(longest, Hours(m.Window.ToHours))
		}
		if !WaitsForWindow(m) { // the window of a funnel begins with its first step, which may come late
			longest = max(longest, e.FollowUp())
		}
	}
	return longest
}

// GoalsOf returns the goal metrics of e.
func GoalsOf(e experiment.Experiment) []experiment.Metric {
	return slices.DeleteFunc(slices.Clone(MetricsOf(e)), func(m experiment.Metric) bool { return !m.IsGoal() })
}

// TakeLooks returns the final looks of known, followed by the looks that the run has reached since.
// It evaluates those whose follow-up period has ended by now. A look that waits at the stop waits forever.
func TakeLooks(ctx context.Context, s LookSource, e experiment.Experiment, known Interim, now time.Time) (Interim, error) {
	out := Interim{Looks: known.Final(), Upgraded: known.Upgraded}
	var sizes []int64
	for no := lastLookNo(out.Looks) + 1; e.PlannedUnits > 0 && no <= Looks; no++ {
		sizes = append(sizes, UnitsAt(e, no))
	}
	if sizes == nil {
		return out, nil
	}
	cuts, err := s.Cuts(ctx, sizes)
	if err != nil {
		return out, err
	}
	for _, cut := range cuts {
		look, err := evaluateCut(ctx, s, e, cut, known.Upgraded, now)
		if err != nil {
			return out, err
		}
		if i := slices.IndexFunc(known.Looks, func(l Look) bool { return l.No == look.No && !l.Waits() }); i >= 0 {
			look.FirstEvaluated = known.Looks[i].FirstEvaluated
		}
		out.Looks = appendLook(out.Looks, look)
	}
	return out, nil
}

// appendLook adds the next look. A final look also makes the earlier looks final, because its boundaries depend on
// them.
func appendLook(looks []Look, next Look) []Look {
	if !next.Waits() { // a legacy look never waits, and replaces earlier looks that are waiting
		looks = slices.DeleteFunc(looks, Look.Waits)
	}
	for i := range looks {
		looks[i].Final = looks[i].Final || next.Final
	}
	return append(looks, next)
}

func lastLookNo(looks []Look) int {
	if len(looks) == 0 {
		return 0
	}
	return looks[len(looks)-1].No
}

// evaluateCut returns the look of a cut, which waits unless its follow-up period has ended. A cut
// from before an upgrade is first evaluated as the earlier release did, to keep a verdict that it gave.
func evaluateCut(ctx context.Context, s LookSource, e experiment.Experiment, cut Cut, upgraded, now time.Time) (Look, error) {
	look := Look{No: LookDue(e, []Count{{Exposed: cut.Units}}), At: cut.At.UTC()}
	if !cut.At.After(upgraded) {
		legacy, err := evaluateLook(ctx, s, e, look, now)
		if err != nil {
			return look, err
		}
		if decided, err := HasVerdict(ctx, s.Through(look.At, look.At), e, legacy); err != nil || decided {
			return legacy, err
		}
	}
	if look.Until = cut.LastExposure.Add(FollowUp(e)).UTC(); look.Until.Before(look.At) {
		look.Until = look.At
	}
	if stop := e.Run.StoppedAt; look.Until.After(now) || !stop.IsZero() && look.Until.After(stop) {
		look.Counts = []Count{{Exposed: cut.Units}}
		return look, nil
	}
	return evaluateLook(ctx, s, e, look, now)
}

// quietPeriod is how long late data must have stopped arriving before a look is final.
const quietPeriod = time.Hour

// evaluateLook reads the goals of a look. The look is final unless its data look incomplete: a goal has
// no events at all, or an import is delivering late data. Half an import would give a false verdict.
func evaluateLook(ctx context.Context, s LookSource, e experiment.Experiment, look Look, now time.Time) (_ Look, err error) {
	end := look.eventsEnd()
	if look.Counts, look.Goals, err = ReadGoals(ctx, s.Through(look.At, end), e); err != nil {
		return look, fmt.Errorf("interim analysis %d: %w", look.No, err)
	}
	look.FirstEvaluated, look.LastEvaluated = now.UTC(), now.UTC()
	for _, goal := range look.Goals {
		if !slices.ContainsFunc(goal.Rows, func(r SumsRow) bool { return r.Counted > 0 }) {
			return look, nil
		}
	}
	since := end.Add(content.DefaultTolerance)
	if recent := now.Add(-quietPeriod); recent.After(since) {
		since = recent
	}
	arriving, err := s.ReceivedSince(ctx, look.At, end, since)
	look.Final = !arriving
	return look, err
}

// ReadGoals reads the counts and the aggregates of all goals of e, in the form that a Look stores.
func ReadGoals(ctx context.Context, s Source, e experiment.Experiment) ([]Count, map[string]Goal, error) {
	counts, err := s.Counts(ctx)
	if err != nil {
		return nil, nil, err
	}
	goals, d := map[string]Goal{}, NewDesign(e, nil)
	for _, m := range GoalsOf(e) {
		recorder := recordingSource{s, &Goal{Quantiles: map[int16]QuantileOfAll{}}}
		if _, err := d.Measure(ctx, recorder, m, d.arms(s.Strata(), counts)); err != nil {
			return nil, nil, fmt.Errorf("metric %q: %w", m.Key, err)
		}
		goals[m.Key] = *recorder.goal
	}
	return counts, goals, nil
}

// HasVerdict reports whether any treatment differs significantly from the control on the first goal in a legacy look.
func HasVerdict(ctx context.Context, s Source, e experiment.Experiment, legacy Look) (bool, error) {
	d := NewDesign(e, nil)
	goals, err := d.replay(ctx, s, legacy)
	if err != nil || len(goals) == 0 {
		return false, err
	}
	if err := d.evaluateStage(goals, nil, stage{look: legacy.No, legacy: true}); err != nil {
		return false, err
	}
	return slices.ContainsFunc(goals[0].Comparisons(), func(c *content.Comparison) bool { return goals[0].Direction(*c, Alpha) != 0 }), nil
}
