package eventsql

import (
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// Bounds exposes the limits of a Scope to code that generates the equivalent queries in another SQL dialect. A nil time
// means no limit.
type Bounds struct {
	Conflicting     bool       // include units seen in two treatments
	ExposedUntil    *time.Time // the latest exposure time that counts
	CountsLateUnits bool       // count the units that were exposed after ExposedUntil as late
	Until           *time.Time // the latest event time that counts
	AsOf            *time.Time // include only data received by this time
}

// BoundsOf returns the bounds of s.
func BoundsOf(s Scope) Bounds {
	return Bounds{Conflicting: s.conflicting, ExposedUntil: s.exposedUntil, CountsLateUnits: countsLateUnits(s), Until: s.until, AsOf: s.asOf}
}

// countsLateUnits reports whether units exposed after the cutoff are reported as late. It is false if the cutoff is the
// as-of time, because those units had not been exposed yet at that time.
func countsLateUnits(s Scope) bool { return s.asOf == nil || s.exposedUntil != s.asOf }

// EventFilter describes which events a metric counts, for code that generates the equivalent queries in another SQL dialect.
// Its durations are relative to the unit's exposure.
type EventFilter struct {
	Kind          experiment.MetricTraits
	Event         string
	Where         *experiment.Conditions
	AllowsMissing bool          // an event that lacks a property of Where still matches
	IsBaseline    bool          // orders count as they were at the exposure, and only the ID of the first exposure counts
	Since         time.Time     // if set, earlier events are not read
	CutoffOffset  time.Duration // moves that cutoff for orders away from the exposure
	SkipUnsigned  bool          // exclude events from browser clients without a signed user token

	From, To           time.Duration // the window in which events count
	HasEnd             bool          // the window ends at To; if false, the window has no end
	ReportsEarlyEvents bool          // events before From are reported as excluded
	MaturesAfter       time.Duration // a unit counts only this long after its exposure
	Lookback           time.Duration // if HasLookback is set, earlier events are not even reported as excluded
	HasLookback        bool
}

// EventFilters returns the event filters for a metric's primary value, and for its secondary value if it has one. The
// secondary value is the denominator of a ratio or the CUPED covariate.
func EventFilters(s Scope, m experiment.Metric) (primary, secondary EventFilter) {
	return exportFilter(s.filterFor(m), m.Kind.Traits()), exportFilter(secondaryFilter(s, m))
}

// HistoryFilters returns the filters for the events from which a metric's covariates come: one for its own events, and one for the other events
// of a ratio's denominator. The result is empty if the run does not adjust m.
func HistoryFilters(s Scope, m experiment.Metric) (filters []EventFilter) {
	for _, c := range s.listHistoryFilters(m) {
		kind := experiment.MetricMean
		if c.event == experiment.EventPurchase {
			kind = experiment.MetricSales
		}
		filters = append(filters, exportFilter(c, kind.Traits()))
	}
	return filters
}

// Unadjusted returns a copy of s whose sums have no covariates.
func (s Scope) Unadjusted() Scope {
	s.method.IsAdjusted = false
	return s
}

func exportFilter(c eventFilter, kind experiment.MetricTraits) EventFilter {
	lookback, hasLookback := c.lookback()
	return EventFilter{
		Kind: kind, Event: c.event, Where: c.where, AllowsMissing: c.allowsMissing, IsBaseline: c.isBaseline, CutoffOffset: c.cutoffOffset, Since: c.since,
		SkipUnsigned: c.skipUnsigned, Lookback: lookback, HasLookback: hasLookback,
		From: c.from, To: c.to, HasEnd: c.hasEnd, ReportsEarlyEvents: c.statusBeforeWindow == "before", MaturesAfter: c.maturesAfter,
	}
}
