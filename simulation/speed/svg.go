package speed

import (
	"fmt"
	"html"
	"io"
	"math"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/simulation"
)

// The chart's plot area and its latency range. Both axes are logarithmic.
const (
	left, right, top, bottom = 60.0, 570.0, 60.0, 380.0
	minMillis, maxMillis     = 0.01, 1000.0
)

// WriteSVG draws latency against throughput.
func (r *Report) WriteSVG(w io.Writer) error {
	colours := []string{"#666666", "#cc79a7", "#d55e00", "#009e73", "#0072b2"} // a colorblind-safe palette
	maxRate := 2.0 * firstRate
	for _, c := range r.Curves {
		for _, p := range c.Points {
			maxRate = max(maxRate, p.Rate)
		}
	}
	x := func(rate float64) float64 {
		return left + (right-left)*math.Log(rate/firstRate)/math.Log(maxRate/firstRate)
	}
	y := func(ms float64) float64 {
		return bottom - (bottom-top)*math.Log(min(max(ms, minMillis), maxMillis)/minMillis)/math.Log(maxMillis/minMillis)
	}
	var b strings.Builder
	text := func(x, y float64, more, s string) {
		fmt.Fprintf(&b, `<text x="%.0f" y="%.0f" %s>%s</text>`+"\n", x, y, more, html.EscapeString(s))
	}
	b.WriteString(`<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 790 430" font-family="sans-serif" font-size="13" role="img">
<title>Latency against throughput</title><rect width="790" height="430" fill="#fff"/>` + "\n")
	text(left, 22, `font-weight="bold"`, "Latency in ms: p99 (solid) and p50 (dashed), "+r.Mix.String())
	text(left, 42, "", r.Machine)
	text((left+right)/2, bottom+40, `text-anchor="middle"`, "requests per second")
	for ms := minMillis; ms < 2*maxMillis; ms *= 10 {
		fmt.Fprintf(&b, `<path d="M%g %.0fH%g" stroke="#ddd"/>`+"\n", left, y(ms), right)
		text(left-8, y(ms)+4, `text-anchor="end"`, fmt.Sprintf("%.4g", ms))
	}
	for rate := float64(firstRate); rate <= maxRate; rate *= 2 {
		fmt.Fprintf(&b, `<path d="M%.0f %gV%g" stroke="#ddd"/>`+"\n", x(rate), top, bottom)
		text(x(rate), bottom+18, `text-anchor="middle"`, words.Count(int(rate)))
	}
	for i, c := range r.Curves {
		colour := colours[i%len(colours)]
		var p50, p99 []string
		for _, p := range c.Points {
			p50 = append(p50, fmt.Sprintf("%.0f,%.0f", x(p.Rate), y(millis(p.Latency.P50))))
			p99 = append(p99, fmt.Sprintf("%.0f,%.0f", x(p.Rate), y(millis(p.Latency.P99))))
			fmt.Fprintf(&b, `<circle cx="%.0f" cy="%.0f" r="3" fill="%s"/>`, x(p.Rate), y(millis(p.Latency.P99)), colour)
		}
		fmt.Fprintf(&b, `<g fill="none" stroke="%s"><polyline stroke-width="2" points="%s"/><polyline stroke-dasharray="4 3" points="%s"/></g>`+"\n",
			colour, strings.Join(p99, " "), strings.Join(p50, " "))
		text(right+20, top+12+22*float64(i), `font-weight="bold" fill="`+colour+`"`, c.Name)
	}
	b.WriteString("</svg>\n")
	_, err := io.WriteString(w, b.String())
	return err
}

func millis(m simulation.Millis) float64 { return float64(m) / float64(time.Millisecond) }
