package eventsql

import (
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// Bounds exposes the limits of a Scope to code that generates the equivalent queries in another SQL dialect. A nil time
// means no limit.
type Bounds struct {
	Conflicting  bool // include units seen in two treatments
	ExposedUntil *time.Time
	TellsLate    bool       // count the units that were exposed after ExposedUntil as late
	Until        *time.Time // the latest event time that counts
	AsOf         *time.Time
}

// BoundsOf returns the bounds of s.
func BoundsOf(s Scope) Bounds {
	return Bounds{Conflicting: s.conflicting, ExposedUntil: s.exposedUntil, TellsLate: countsLateUnits(s), Until: s.until, AsOf: s.asOf}
}

// countsLateUnits reports whether units exposed after the cutoff are reported as late. It is false if the cutoff is the
// as-of time, because those units had not been exposed yet at that time.
func countsLateUnits(s Scope) bool { return s.asOf == nil || s.exposedUntil != s.asOf }

// Choice exposes an eventFilter to code that generates the equivalent queries in another SQL dialect. Its durations are
// relative to the unit's exposure.
type Choice struct {
	Kind         experiment.MetricTraits
	Event        string
	Where        *experiment.Conditions
	SkipUnsigned bool

	From, To   time.Duration
	Ends       bool          // the window ends at To
	TellsEarly bool          // events before From are reported as excluded
	Settled    time.Duration // a unit counts only this long after its exposure
}

// Choices returns the event filters for a metric's primary amount and for its secondary amount, if it has one.
func Choices(s Scope, m experiment.Metric) (own, other Choice) {
	export := func(c eventFilter, kind experiment.MetricTraits) Choice {
		return Choice{
			Kind: kind, Event: c.event, Where: c.where, SkipUnsigned: c.skipUnsigned,
			From: c.from, To: c.to, Ends: c.hasEnd, TellsEarly: c.earlyFate == "before", Settled: c.maturesAfter,
		}
	}
	return export(s.filterFor(m), m.Kind.Traits()), export(secondaryFilter(s, m))
}
