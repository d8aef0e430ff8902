package console

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats/figure"
)

// trend is an effect day by day, with its intervals.
type trend struct {
	name    string
	scale   content.Scale
	decides bool // an interval that leaves out 0 is a result, on whichever day
	dates   []string
	effects []figure.Effect
}

// draw returns false if there is nothing to see. The scale is that of the later half: the first
// intervals are so wide that they would leave no room for the others, and are cut off.
func (t trend) draw() (chart, bool) {
	days := len(t.effects)
	low, high, drawn := 0.0, 0.0, 0
	for i, e := range t.effects {
		if !e.Interval.Defined {
			continue
		}
		if drawn++; i >= days/2 {
			low, high = min(low, e.Interval.Low), max(high, e.Interval.High)
		}
	}
	if drawn < 2 || low == high {
		return chart{}, false
	}
	step := niceStep((high - low) / 4)
	low, high = step*math.Floor(low/step), step*math.Ceil(high/step)
	// What is cut off must not look as if it ended at 0.
	if low == 0 && slices.ContainsFunc(t.effects, func(e figure.Effect) bool { return e.Interval.Low < 0 }) {
		low = -step
	}
	if high == 0 && slices.ContainsFunc(t.effects, func(e figure.Effect) bool { return e.Interval.High > 0 }) {
		high = step
	}
	y := func(v float64) float64 { return pixel(chartHeight * (high - min(max(v, low), high)) / (high - low)) }
	c := chart{days: t.dates, Name: t.name, Zero: fmt.Sprintf("M0 %vH%v", y(0), chartWidth)}
	if t.decides {
		c.Note = clearSince(t.dates, t.effects)
	}
	for n := math.Round(high / step); n*step >= low-step/2; n-- {
		c.Scale = append(c.Scale, typeset(t.scale.Change(n*step)))
		c.Grid += fmt.Sprintf("M0 %vH%v", y(n*step), chartWidth)
	}
	width := chartWidth / float64(days)
	var upper, lower, middle []string
	for i, e := range t.effects {
		x := pixel((float64(i) + .5) * width)
		text := dateText(t.dates[i]) + ": too little yet"
		if e.Interval.Defined {
			upper = append(upper, fmt.Sprintf("%v %v", x, y(e.Interval.High)))
			lower = append([]string{fmt.Sprintf("%v %v", x, y(e.Interval.Low))}, lower...)
			middle = append(middle, fmt.Sprintf("%v %v", x, y(e.Estimate.Value)))
			estimate, within := changeOf(e, t.scale)
			text = dateText(t.dates[i]) + ": " + estimate + ", " + within
		}
		c.Points = append(c.Points, chartPoint{pixel(float64(i) * width), pixel(width), text})
		if i == 0 || i == days-1 || i == days/2 && days > 2 {
			c.Dates = append(c.Dates, dateText(t.dates[i]))
		}
	}
	c.Band = "M" + strings.Join(append(upper, lower...), "L") + "Z"
	c.Lines = []chartLine{{"line2", "", "M" + strings.Join(middle, "L")}}
	c.Sum = fmt.Sprintf("%s: the interval at the end of each day. At last: %s. The table below has each day.", t.name, c.Points[days-1].Text)
	return c, true
}
