package charts

import (
	"math"
	"slices"

	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats/figure"
)

// The sizes of plots in pixels. Plots are not scaled, so their text matches the page's font size.
const (
	plotWidth = 280.0
	plotEdge  = 36.0 // space for half of a tick label
	BarWidth  = 120.0
)

// Bar shows an actual share as a width, and the expected share as a mark.
type Bar struct{ Width, Mark float64 }

// Axis is the horizontal axis for the confidence intervals of a metric.
type Axis struct {
	Zero  float64 // the x position of the value 0
	Ticks []Tick

	low, high float64 // the values at the ends of the axis
}

// Tick is a labeled position on an axis.
type Tick struct {
	X    float64
	Text string
}

// Interval is a confidence interval in plot coordinates.
type Interval struct {
	Class             string  // the CSS class
	Low, High, Mark   float64 // the x positions of the bounds and of the point estimate
	OpenLow, OpenHigh bool    // the interval extends beyond the plot
}

// IntervalPlot is a confidence interval with its axis.
type IntervalPlot struct {
	Axis     Axis
	Interval *Interval
}

// NewAxis returns an axis that includes zero and the confidence intervals of all effects.
func NewAxis(effects []figure.Effect, scale content.Scale) Axis {
	a := Axis{}
	for _, e := range effects {
		if i := e.Interval; i.Defined {
			a.low, a.high = min(a.low, i.Low), max(a.high, i.High)
		}
	}
	if a.low == a.high {
		return Axis{}
	}
	// Clip a very wide upper bound, which would leave no space for the other intervals.
	if scale.Relative {
		a.high = min(a.high, max(4, -4*a.low))
	}
	step := niceStep((a.high - a.low) / 4)
	a.low, a.high = step*math.Floor(a.low/step), step*math.Ceil(a.high/step)
	a.Zero = a.x(0)
	for n := math.Round(a.low / step); n*step <= a.high+step/2; n++ {
		a.Ticks = append(a.Ticks, Tick{a.x(n * step), display.Typeset(scale.Change(n * step))})
	}
	if len(a.Ticks) > 5 || len(a.Ticks) > 3 && !scale.Relative { // labels with units need more space
		a.Ticks = slices.DeleteFunc(a.Ticks, func(t Tick) bool { return int(math.Round((t.X-a.Zero)/(a.x(step)-a.Zero)))%2 != 0 })
	}
	return a
}

// niceStep rounds v up to 1, 2 or 5 times a power of ten.
func niceStep(v float64) float64 {
	power := math.Pow10(int(math.Floor(math.Log10(v))))
	for _, n := range []float64{1, 2, 5} {
		if n*power >= v*0.999 {
			return n * power
		}
	}
	return 10 * power
}

// x returns the position of the value v in pixels.
func (a Axis) x(v float64) float64 {
	return RoundPixel(plotEdge + (plotWidth-2*plotEdge)*(v-a.low)/(a.high-a.low))
}

// Interval places an effect's confidence interval on the axis. It returns nil if the effect has no interval.
func (a Axis) Interval(e figure.Effect, class string) *Interval {
	if !e.Interval.Defined || !e.Estimate.Defined || a.Ticks == nil {
		return nil
	}
	inside := func(v float64) float64 { return a.x(min(max(v, a.low), a.high)) }
	return &Interval{
		Class: class, Low: inside(e.Interval.Low), High: inside(e.Interval.High), Mark: inside(e.Estimate.Value),
		OpenLow: e.Interval.Low < a.low, OpenHigh: e.Interval.High > a.high,
	}
}

// RoundPixel rounds to a tenth of a pixel. More digits would only make pages larger.
func RoundPixel(v float64) float64 { return math.Round(10*v) / 10 }
