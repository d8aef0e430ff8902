package charts

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats/figure"
)

// Trend is a treatment's effect for each day, with confidence intervals.
type Trend struct {
	Name       string
	Scale      content.Scale
	Sequential bool // the test is sequential, so an interval that excludes 0 is significant on any day
	Dates      []string
	Effects    []figure.Effect
}

// ToChart returns the trend's chart, or false if there is too little data. The scale fits the later half of the days.
// The early intervals are clipped, because they are so wide that they would flatten the rest.
func (t Trend) ToChart() (Chart, bool) {
	days := len(t.Effects)
	low, high, intervals := 0.0, 0.0, 0
	for i, e := range t.Effects {
		if !e.Interval.Defined {
			continue
		}
		if intervals++; i >= days/2 {
			low, high = min(low, e.Interval.Low), max(high, e.Interval.High)
		}
	}
	if intervals < 2 || low == high {
		return Chart{}, false
	}
	step := niceStep((high - low) / 4)
	low, high = step*math.Floor(low/step), step*math.Ceil(high/step)
	// A clipped interval must not appear to end at 0.
	if low == 0 && slices.ContainsFunc(t.Effects, func(e figure.Effect) bool { return e.Interval.Low < 0 }) {
		low = -step
	}
	if high == 0 && slices.ContainsFunc(t.Effects, func(e figure.Effect) bool { return e.Interval.High > 0 }) {
		high = step
	}
	y := func(v float64) float64 {
		return RoundPixel(chartHeight * (high - min(max(v, low), high)) / (high - low))
	}
	c := Chart{days: t.Dates, Name: t.Name, Zero: fmt.Sprintf("M0 %vH%v", y(0), Width)}
	if t.Sequential {
		c.Note = significantSince(t.Dates, t.Effects)
	}
	for n := math.Round(high / step); n*step >= low-step/2; n-- {
		c.Scale = append(c.Scale, display.Typeset(t.Scale.Change(n*step)))
		c.Grid += fmt.Sprintf("M0 %vH%v", y(n*step), Width)
	}
	width := Width / float64(days)
	var upper, lower, middle []string
	for i, e := range t.Effects {
		x := RoundPixel((float64(i) + .5) * width)
		text := display.DateText(t.Dates[i]) + ": not enough data yet"
		if e.Interval.Defined {
			upper = append(upper, fmt.Sprintf("%v %v", x, y(e.Interval.High)))
			lower = append([]string{fmt.Sprintf("%v %v", x, y(e.Interval.Low))}, lower...)
			middle = append(middle, fmt.Sprintf("%v %v", x, y(e.Estimate.Value)))
			estimate, bounds := display.FormatEffect(e, t.Scale)
			text = display.DateText(t.Dates[i]) + ": " + estimate + ", " + bounds
		}
		c.Points = append(c.Points, chartPoint{RoundPixel(float64(i) * width), RoundPixel(width), text})
		isMiddle := i == days/2 && days > 2
		if i == 0 || i == days-1 || isMiddle {
			c.Dates = append(c.Dates, display.DateText(t.Dates[i]))
		}
	}
	c.Band = "M" + strings.Join(append(upper, lower...), "L") + "Z"
	c.Lines = []chartLine{{"line2", "", "M" + strings.Join(middle, "L")}}
	c.Sum = fmt.Sprintf("%s: the confidence interval at the end of each day. Latest: %s. The table below lists every day.", t.Name, c.Points[days-1].Text)
	return c, true
}

// significantSince describes since when the confidence interval has excluded zero. It returns "" if the latest interval
// includes zero.
func significantSince(dates []string, effects []figure.Effect) string {
	side := func(i figure.Interval) string {
		switch {
		case i.Defined && i.Low > 0:
			return "above"
		case i.Defined && i.High < 0:
			return "below"
		}
		return ""
	}
	last := len(effects) - 1
	now, since := side(effects[last].Interval), last
	if now == "" {
		return ""
	}
	for since > 0 && side(effects[since-1].Interval) == now {
		since--
	}
	return now + " 0 since " + display.DateText(dates[since])
}
