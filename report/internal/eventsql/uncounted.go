package eventsql

import (
	"context"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
)

// Uncounted describes the events that an experiment's metrics cannot use, or may count twice. A final result stores its JSON form.
type Uncounted struct {
	LateHistory        *content.LateHistory        `json:"late_history,omitempty"`
	IgnoredCorrections []content.IgnoredCorrection `json:"ignored_corrections,omitempty"`
	DoubtfulConditions []content.DoubtfulCondition `json:"doubtful_conditions,omitempty"`
	OtherUnitTypes     []content.OtherUnitType     `json:"other_unit_types,omitempty"`

	SuspectedDuplicates []content.SuspectedDuplicates `json:"suspected_duplicates,omitempty"`
	LookalikeIDs        *content.LookalikeIDs         `json:"lookalike_ids,omitempty"`
	StrayRefunds        int64                         `json:"stray_refunds,omitempty"`
	OrderProblems       []string                      `json:"order_problems,omitempty"`
	EarlyEvents         []string                      `json:"early_events,omitempty"`
	RetriedFunnels      []string                      `json:"retried_funnels,omitempty"`
	EarlyFunnels        []string                      `json:"early_funnels,omitempty"`
	DisorderedFunnels   []string                      `json:"disordered_funnels,omitempty"`
	UnevenTiming        []string                      `json:"uneven_timing,omitempty"`
	CountsPastItsEnd    bool                          `json:"counts_past_its_end,omitempty"`
	UnevenMerges        bool                          `json:"uneven_merges,omitempty"`
	WindowsWithoutData  []string                      `json:"windows_without_data,omitempty"`
}

// FindUncounted examines the events for the metrics of e. For the units of a domain, it omits the checks that need the exposures of a run.
func (s Scope) FindUncounted(ctx context.Context, e experiment.Experiment, firstExposure time.Time) (u Uncounted, err error) {
	checks := []func(){
		func() { u.IgnoredCorrections, err = s.FindIgnoredCorrections(ctx, e) },
		func() { u.DoubtfulConditions, err = s.FindDoubtfulConditions(ctx, e) },
		func() { u.SuspectedDuplicates, err = s.FindSuspectedDuplicates(ctx, e, firstExposure) },
		func() { u.StrayRefunds, err = s.CountStrayRefunds(ctx, e, firstExposure) },
		func() { u.OrderProblems, err = s.FindOrderProblems(ctx, e, firstExposure) },
		func() { u.LookalikeIDs, err = s.FindLookalikeIDs(ctx, e, firstExposure) },
	}
	checksOfRuns := []func(){
		func() { u.LateHistory, err = s.FindLateHistory(ctx, e) },
		func() { u.EarlyEvents, err = s.FindEarlyEvents(ctx, e) },
		func() { u.RetriedFunnels, err = s.FindRetriedFunnels(ctx, e) },
		func() { u.UnevenTiming, err = s.FindUnevenTiming(ctx, e) },
		func() { u.CountsPastItsEnd, err = s.CountsPastItsEnd(ctx, e) },
		func() { u.EarlyFunnels, err = s.FindEarlyFunnels(ctx, e) },
		func() { u.DisorderedFunnels, err = s.FindDisorderedFunnels(ctx, e) },
		func() { u.UnevenMerges, err = s.HasUnevenMerges(ctx, e) },
		func() { u.WindowsWithoutData, err = s.FindWindowsWithoutData(ctx, e) },
		func() { u.OtherUnitTypes, err = s.FindOtherUnitTypes(ctx, e, firstExposure) },
	}
	if s.domain == nil {
		checks = append(checks, checksOfRuns...)
	}
	for _, check := range checks {
		if check(); err != nil {
			break
		}
	}
	return u, err
}

// CopyTo sets the fields of the same names in a report.
func (u Uncounted) CopyTo(r *content.Report) {
	r.LateHistory, r.IgnoredCorrections, r.DoubtfulConditions, r.OtherUnitTypes = u.LateHistory, u.IgnoredCorrections, u.DoubtfulConditions, u.OtherUnitTypes
	r.SuspectedDuplicates, r.StrayRefunds, r.OrderProblems, r.RetriedFunnels = u.SuspectedDuplicates, u.StrayRefunds, u.OrderProblems, u.RetriedFunnels
	r.LookalikeIDs, r.EarlyEvents, r.UnevenMerges, r.WindowsWithoutData = u.LookalikeIDs, u.EarlyEvents, u.UnevenMerges, u.WindowsWithoutData
	r.UnevenTiming, r.CountsPastItsEnd, r.EarlyFunnels, r.DisorderedFunnels = u.UnevenTiming, u.CountsPastItsEnd, u.EarlyFunnels, u.DisorderedFunnels
}
