package power

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/stats"
	"github.com/xpd-platform/xpd/stats/figure"
)

// PaceSpan is how far back it counts how fast units come.
const PaceSpan = 7 * day

const (
	day = 24 * time.Hour
	// dearer is how many more units four looks take than one, by their bounds.
	dearer = 1.02
)

// Pace tells of a fair sample of a run's exposed units when they came.
type Pace struct {
	First         *time.Time
	Units, Recent int64 // Recent: within PaceSpan
}

// Outlook returns that of a report that was judged. It is worked out as a plan is, with the
// control as it is now.
func Outlook(e experiment.Experiment, r content.Report, pace Pace) *content.Outlook {
	out := &content.Outlook{FirstExposure: pace.First, Power: usualPower, Units: r.Exposed()}
	if pace.First != nil {
		if age := r.GeneratedAt.Sub(*pace.First); e.State != experiment.StateRunning {
			out.PerDay = figure.Of(0)
		} else if age >= day {
			out.PerDay = figure.Of(float64(out.Units) * float64(pace.Recent) / float64(pace.Units) / min(age, PaceSpan).Hours() * day.Hours())
		}
	}
	open := r.StoppedAt == nil && !r.Answered()
	if first := slices.IndexFunc(r.Metrics, func(m content.Metric) bool { return m.DefinedAs.IsGoal() }); first >= 0 {
		foresee(e, r, r.Metrics[first], open, out)
	}
	switch {
	case !open:
	case r.Method.Plan != nil:
		out.Needed = r.Method.Plan.Next
	case e.FixedHorizon && e.End != nil:
		out.Days = max(0, int(math.Ceil(e.End.Sub(r.GeneratedAt).Hours()/day.Hours())))
	}
	if more := float64(out.Needed - r.Exposed()); more > 0 && out.PerDay.Value > 0 {
		out.Days = int(math.Ceil(min(more/out.PerDay.Value, 10*longest)))
	}
	return out
}

// foresee leaves undefined what the metric has too little for.
func foresee(e experiment.Experiment, r content.Report, m content.Metric, open bool, out *content.Outlook) {
	o, counted, ok := outlookOf(e, r, m)
	if !ok {
		return
	}
	// Not all exposed units have a part in a ratio, or count before their window has ended.
	measured := r.Exposed()
	if p := r.Method.Plan; p != nil && p.Look > 0 && r.StoppedAt == nil {
		measured = min(measured, p.Units*int64(p.Look)/int64(p.Looks))
	}
	by, part := rule(o.watched), float64(counted)/float64(measured)
	units := float64(out.Units) * part
	if p := r.Method.Plan; p != nil {
		if r.StoppedAt == nil {
			out.Units = p.Units
		}
		units = float64(min(out.Units, p.Units)) * part / dearer
	}
	if r.Method.Plan != nil || e.FixedHorizon {
		by = o.once
	}
	out.Detectable, _ = o.detectable(int64(math.Round(units)), by) // undefined with an error
	if !open || r.Method.Plan != nil || e.FixedHorizon {
		return
	}
	const hopeless = 100
	difference := 0.0
	for _, c := range m.Comparisons() {
		if d, _, _ := c.Shown(r.Method); c.Decided() && math.Abs(d.Estimate.Value) >= math.Abs(difference) {
			difference, out.Seen = d.Estimate.Value, figure.Of(d.Estimate.Value/math.Abs(o.baseline.Mean))
		}
	}
	if needed, err := o.needed(difference, by); err == nil && needed < hopeless*units {
		out.Needed = max(out.Units+1, int64(needed/part))
	}
}

func outlookOf(e experiment.Experiment, r content.Report, m content.Metric) (o outlook, units int64, ok bool) {
	o = outlook{part: 1, tuned: cmp.Or(e.ExpectedUnits, analysis.TunedUnits)}
	o.design = stats.Design{Alpha: r.Alpha, Power: usualPower, Tests: max(r.Method.Comparisons, len(m.Results)-1), Shares: []float64{0}}
	for _, result := range m.Results {
		units += result.Units
		c := result.Comparison
		if c == nil {
			o.design.Shares[0] = float64(result.Units)
			o.baseline.Mean, o.baseline.Converts = result.Value.Value, m.Kind.Traits().Share
			if ok = result.Variance.Value > 0 && result.Value.Value != 0; !o.baseline.Converts {
				o.baseline.Variance = result.Variance.Value
			}
			continue
		}
		if result.Units > 0 {
			o.design.Shares = append(o.design.Shares, float64(result.Units))
		}
		if c.Adjusted != nil {
			o.baseline.Correlation = min(0.999, math.Sqrt(max(0, c.Adjusted.Reduction.Value)))
		}
	}
	return o, units, ok && len(o.design.Shares) > 1 && !m.Kind.Traits().Quantile
}
