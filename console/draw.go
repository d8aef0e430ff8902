package console

import (
	"math"
	"slices"

	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats/figure"
)

// Sizes of drawings in pixels: they are shown as large as that, so that text in them is as
// large as any.
const (
	plotWidth = 280.0
	plotEdge  = 36.0 // room for half a number
	barWidth  = 120.0
)

// bar is how large a share is, with a mark where it should end.
type bar struct{ Width, Mark float64 }

// axis is the scale of the intervals of a metric.
type axis struct {
	Zero  float64
	Ticks []tick

	low, high float64
}

// tick is a place on an axis with its name.
type tick struct {
	X    float64
	Text string
}

// interval is a drawn one.
type interval struct {
	Class             string
	Low, High, Mark   float64
	OpenLow, OpenHigh bool // it goes on beyond the drawing
}

// drawing is an interval on its axis.
type drawing struct {
	Axis     axis
	Interval *interval
}

// newAxis returns a scale that has room for all intervals, and zero in it.
func newAxis(all []figure.Effect, scale content.Scale) axis {
	a := axis{}
	for _, e := range all {
		if i := e.Interval; i.Defined {
			a.low, a.high = min(a.low, i.Low), max(a.high, i.High)
		}
	}
	if a.low == a.high {
		return axis{}
	}
	// What is very uncertain on one side would leave no room for the rest.
	if scale.Relative {
		a.high = min(a.high, max(4, -4*a.low))
	}
	step := niceStep((a.high - a.low) / 4)
	a.low, a.high = step*math.Floor(a.low/step), step*math.Ceil(a.high/step)
	a.Zero = a.x(0)
	for n := math.Round(a.low / step); n*step <= a.high+step/2; n++ {
		a.Ticks = append(a.Ticks, tick{a.x(n * step), typeset(scale.Change(n * step))})
	}
	if len(a.Ticks) > 5 || len(a.Ticks) > 3 && !scale.Relative { // whose units take room
		a.Ticks = slices.DeleteFunc(a.Ticks, func(t tick) bool { return int(math.Round((t.X-a.Zero)/(a.x(step)-a.Zero)))%2 != 0 })
	}
	return a
}

// niceStep returns 1, 2 or 5 times a power of ten, which is not below v.
func niceStep(v float64) float64 {
	power := math.Pow10(int(math.Floor(math.Log10(v))))
	for _, n := range []float64{1, 2, 5} {
		if n*power >= v*0.999 {
			return n * power
		}
	}
	return 10 * power
}

func (a axis) x(v float64) float64 {
	return pixel(plotEdge + (plotWidth-2*plotEdge)*(v-a.low)/(a.high-a.low))
}

// interval returns nil for an effect that has none.
func (a axis) interval(e figure.Effect, class string) *interval {
	if !e.Interval.Defined || !e.Estimate.Defined || a.Ticks == nil {
		return nil
	}
	inside := func(v float64) float64 { return a.x(min(max(v, a.low), a.high)) }
	return &interval{
		Class: class, Low: inside(e.Interval.Low), High: inside(e.Interval.High), Mark: inside(e.Estimate.Value),
		OpenLow: e.Interval.Low < a.low, OpenHigh: e.Interval.High > a.high,
	}
}

// pixel rounds to a tenth of one: more only makes pages longer.
func pixel(v float64) float64 { return math.Round(10*v) / 10 }
