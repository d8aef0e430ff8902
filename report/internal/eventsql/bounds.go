package eventsql

import (
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// Bounds exposes the limits of a Scope to code that generates the equivalent queries in another SQL dialect. A nil time
// means no limit.
type Bounds struct {
	Conflicting  bool       // include units seen in two treatments
	ExposedUntil *time.Time // the latest exposure time that counts
	TellsLate    bool       // count the units that were exposed after ExposedUntil as late
	Until        *time.Time // the latest event time that counts
	AsOf         *time.Time // include only data received by this time
}

// BoundsOf returns the bounds of s.
func BoundsOf(s Scope) Bounds {
	return Bounds{Conflicting: s.conflicting, ExposedUntil: s.exposedUntil, TellsLate: countsLateUnits(s), Until: s.until, AsOf: s.asOf}
}

// countsLateUnits reports whether units exposed after the cutoff are reported as late. It is false if the cutoff is the
// as-of time, because those units had not been exposed yet at that time.
func countsLateUnits(s Scope) bool { return s.asOf == nil || s.exposedUntil != s.asOf }

// Choice describes which events a metric counts, for code that generates the equivalent queries in another SQL dialect.
// Its durations are relative to the unit's exposure.
type Choice struct {
	Kind         experiment.MetricTraits
	Event        string
	Where        *experiment.Conditions
	SkipUnsigned bool // exclude events from browser clients without a signed user token

	From, To   time.Duration // the window in which events count
	Ends       bool          // the window ends at To; if false, the window has no end
	TellsEarly bool          // events before From are reported as excluded
	Settled    time.Duration // a unit counts only this long after its exposure
}

// Choices returns the event filters for a metric's primary value, and for its secondary value if it has one. The
// secondary value is the denominator of a ratio or the CUPED covariate.
func Choices(s Scope, m experiment.Metric) (primary, secondary Choice) {
	export := func(c eventFilter, kind experiment.MetricTraits) Choice {
		return Choice{
			Kind: kind, Event: c.event, Where: c.where, SkipUnsigned: c.skipUnsigned,
			From: c.from, To: c.to, Ends: c.hasEnd, TellsEarly: c.statusBeforeWindow == "before", Settled: c.maturesAfter,
		}
	}
	return export(s.filterFor(m), m.Kind.Traits()), export(secondaryFilter(s, m))
}
