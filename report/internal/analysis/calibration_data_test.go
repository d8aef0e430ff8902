package analysis

import (
	"math"
	"math/rand/v2"
	"strings"
)

// population describes the units of a simulated experiment. Each unit has a level that all of its values share, before and after
// the exposure, so the events of a unit are correlated.
type population struct {
	units     int
	treated   float64 // the share of the units that get the treatment
	laterHalf float64 // if set, the weights change halfway, and this share of the later units get the treatment
	effect    float64 // the real effect: the relative increase of the values, and of the share of active units

	active      float64 // the share of the units that have events
	events      float64 // the median number of events of an active unit
	eventSpread float64 // the standard deviation of the logarithm of that number
	valueSpread float64 // the standard deviation of the logarithm of a value
	isRating    bool    // the values are 1 to 5 stars, with 48 % fives
	zeros       float64 // the share of the values that are 0
	isFlat      bool    // an effect does not scale the values; a negative effect turns that share of the values into 0

	levels   int  // if set, a second factor with this many levels and without any effect splits each treatment evenly
	segments bool // the units belong to three segments, with 60 %, 30 % and 10 % of the units
	isUnlike bool // the second and the third segment have a half and a quarter of the share of active units

	sparesFirstSegment bool // the treatment has no effect in the first segment

	withHistory float64 // the share of the units that have a history for the automatic adjustment
	loyalty     float64 // the share of those units whose history is related to their later events
}

// newPopulation returns ordinary data with the traits in a list such as "ties, 50 units".
func newPopulation(traits string) population {
	p := population{units: 1000, treated: 0.5, effect: 0.3, active: 0.5, events: 1, eventSpread: 0.5, valueSpread: 0.5}
	for trait := range strings.SplitSeq(traits, ", ") {
		map[string]func(){
			"ordinary":      func() {},
			"ties":          func() { p.isRating, p.eventSpread = true, 0 },
			"mostly zeros":  func() { p.active = 0.03 },
			"zero values":   func() { p.zeros = 0.94 },
			"heavy tails":   func() { p.valueSpread = 1.75 },
			"50 units":      func() { p.units, p.active = 50, min(p.active*1.5, 0.75) },
			"24 units":      func() { p.units = 24 },
			"200 units":     func() { p.units = 200 },
			"constant":      func() { p.isFlat, p.effect, p.active, p.eventSpread, p.valueSpread = true, -0.03, 1, 0, 0 },
			"low variance":  func() { p.isFlat, p.effect, p.active, p.eventSpread, p.valueSpread = true, -0.03, 1, 0, 0.02 },
			"3 levels":      func() { p.levels = 3 },
			"4000 units":    func() { p.units = 4000 },
			"1:9":           func() { p.treated = 0.1 },
			"9:1":           func() { p.treated = 0.9 },
			"many events":   func() { p.events, p.eventSpread = 8, 1 },
			"weight change": func() { p.laterHalf = 0.3 },
			"240 units":     func() { p.units = 240 },
			"history":       func() { p.withHistory, p.loyalty = 1, 0.7 },
			"new visitors":  func() { p.withHistory = 0.3 },
			"loyal":         func() { p.loyalty = 0.98 },
			"unrelated":     func() { p.loyalty = 0 },
		}[trait]()
	}
	return p
}

// sampledUnit is a unit of a simulated experiment.
type sampledUnit struct {
	cell         int16
	segment      int8
	values       []int64 // of the events after the exposure
	visits       int64
	valuesBefore []int64
	visitsBefore int64 // above 0 if the unit has a history for the automatic adjustment
	recent       int64 // the number of valuesBefore in RecentPeriod
}

// drawUnits returns the units of one experiment, in the order of their exposure.
func (p population) drawUnits(random *rand.Rand, effect float64) []sampledUnit {
	units, buffer := make([]sampledUnit, p.units), make([]int64, 0, p.units*int(3*p.events))
	active := p.active
	for i := range units {
		stratum, treated := 0, p.treated
		if p.laterHalf != 0 && i >= p.units/2 {
			stratum, treated = 1, p.laterHalf
		}
		treatment, ownEffect := int16(0), 0.0
		if random.Float64() < treated {
			treatment, ownEffect = 1, effect
		}
		if p.levels > 0 {
			treatment = treatment*int16(p.levels) + int16(random.IntN(p.levels))
		}
		segment := int8(0)
		if p.segments {
			segment = [10]int8{6: 1, 7: 1, 8: 1, 9: 2}[random.IntN(10)]
		}
		if p.sparesFirstSegment && segment == 0 {
			ownEffect = 0
		}
		if p.isUnlike {
			p.active = active / float64(int(1)<<segment)
		}
		units[i], buffer = p.drawUnit(random, ownEffect, buffer)
		units[i].cell, units[i].segment = cell(stratum, treatment), segment
	}
	return units
}

// drawUnit returns a unit whose values are appended to buffer, and the extended buffer.
func (p population) drawUnit(random *rand.Rand, effect float64, buffer []int64) (sampledUnit, []int64) {
	if p.withHistory > 0 {
		return p.drawUnitWithHistory(random, effect, buffer)
	}
	reluctance, u := random.Float64(), sampledUnit{visits: 1 + random.Int64N(3)}
	if reluctance >= p.active*(1+max(effect, 0)) {
		return u, buffer
	}
	level, events := random.NormFloat64(), max(1, int(math.Round(p.events*math.Exp(p.eventSpread*random.NormFloat64()))))
	drawValues := func(effect float64) []int64 {
		for range events {
			buffer = append(buffer, p.valueAt((level+random.NormFloat64())/math.Sqrt2, effect))
		}
		return buffer[len(buffer)-events:]
	}
	if reluctance < p.active*(1+effect) { // A unit that a negative effect deters still has its earlier events.
		u.values, u.visits = drawValues(effect), u.visits+int64(events)
	}
	if isReturning := random.Float64() < 0.8; isReturning && reluctance < p.active {
		u.valuesBefore = drawValues(0)
	}
	return u, buffer
}

// habits determine the events of a unit in one period.
type habits struct {
	reluctance, level, events float64
	visits                    int64
}

// drawUnitWithHistory is drawUnit for the automatic adjustment. A loyal unit has the same habits before and after its exposure. The
// history covers a longer period, and does not depend on the effect.
func (p population) drawUnitWithHistory(random *rand.Rand, effect float64, buffer []int64) (u sampledUnit, _ []int64) {
	drawHabits := func() habits {
		return habits{random.Float64(), random.NormFloat64(), p.events * math.Exp(p.eventSpread*random.NormFloat64()), 1 + random.Int64N(3)}
	}
	drawEvents := func(h habits, periods, effect float64) (values []int64, visits int64) {
		if h.reluctance >= p.active*(1+effect) {
			return nil, h.visits
		}
		events := max(1, int(math.Round(h.events*periods)))
		for range events {
			buffer = append(buffer, p.valueAt((h.level+random.NormFloat64())/math.Sqrt2, effect))
		}
		return buffer[len(buffer)-events:], h.visits + int64(events)
	}
	later := drawHabits()
	if earlier := later; random.Float64() < p.withHistory {
		if random.Float64() >= p.loyalty {
			earlier = drawHabits()
		}
		u.valuesBefore, u.visitsBefore = drawEvents(earlier, 1+2*random.Float64(), 0)
		u.recent = random.Int64N(int64(len(u.valuesBefore))+1) / 2
	}
	u.values, u.visits = drawEvents(later, 1, effect)
	return u, buffer
}

// valueAt converts a standard normal number to a value.
func (p population) valueAt(z, effect float64) int64 {
	switch {
	case p.zeros != 0 && math.Erfc(z/math.Sqrt2)/2 > (1-p.zeros)*(1+effect):
		return 0
	case p.isFlat && math.Erfc(z/math.Sqrt2)/2 > 1+effect:
		return 0
	case p.isFlat:
		effect = 0
	case p.isRating:
		return int64(min(max(math.Floor(4.95+z+effect), 1), 5))
	}
	return int64(math.Ceil(10_000 * (1 + effect) * math.Exp(p.valueSpread*z)))
}
