package analysis

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats"
	"github.com/xpd-platform/xpd/stats/figure"
)

// CheckSource is a Source that also has pre-exposure data and data on concurrent experiments.
type CheckSource interface {
	Source

	// Before returns a Source whose metrics cover the content.BeforeDays days before each unit's exposure.
	Before() Source
	// Overlaps returns the aggregates of m for the units that are also enrolled in concurrent runs, grouped by their
	// treatment in each of those runs.
	Overlaps(ctx context.Context, m experiment.Metric) ([]Overlap, error)
}

// Overlap holds the aggregates of the units that overlap with one treatment in a run of another experiment.
type Overlap struct {
	Experiment string
	Run        int32
	Stratum    int // period of constant weights in the other run; its treatments are comparable only within a stratum
	Counts     []Count
	Rows       []SumsRow
}

// minConvertedUnits is the number of converted units that a treatment and the control need together before a check
// compares them.
const minConvertedUnits = 20

// Check tests for pre-exposure bias and for interactions with other experiments. It uses the first goal that is a rate
// or an additive metric. It returns nil if there is no such goal or no exposed unit.
func Check(ctx context.Context, s CheckSource, e experiment.Experiment) (*content.Checks, error) {
	metrics := MetricsOf(e)
	first := slices.IndexFunc(metrics, func(m experiment.Metric) bool {
		return m.IsGoal() && (m.Kind.Traits().Share || m.Kind.Traits().Additive)
	})
	d := NewDesign(e, nil)
	arms, err := d.ReadArms(ctx, s)
	if err != nil || first < 0 || ExposedOf(arms) == 0 {
		return nil, err
	}
	m := metrics[first]
	m.CapQuantile, m.BaselineDays = 0, 0
	before, err := d.Measure(ctx, subsetSource{Source: s.Before()}, withoutTimeWindow(m), arms)
	if err != nil {
		return nil, err
	}
	out := &content.Checks{Metric: m.Key, Units: ExposedOf(arms), Before: checkPreExposure(d, before)}
	overlaps, err := s.Overlaps(ctx, m)
	if err != nil {
		return nil, err
	}
	out.Overlaps, err = checkInteractions(ctx, d, s, m, overlaps)
	return out, err
}

// withoutTimeWindow returns the closest equivalent of m that has no window or funnel steps, and that can therefore be
// measured before exposure.
func withoutTimeWindow(m experiment.Metric) experiment.Metric {
	if m.Kind.Traits().Share {
		m.Kind = experiment.MetricConversion
	}
	m.Window, m.Steps = nil, nil
	return m
}

// checkPreExposure tests whether the treatments already differed from the control on m, which was measured before exposure.
func checkPreExposure(d *Design, m content.Metric) content.Check {
	var ps []float64
	for _, r := range m.Results {
		if e, units := checkableEffect(d, m, r); units > 0 {
			z := e.Value.Value / e.SE.Value
			ps = append(ps, stats.Watched(z*z, 1, units))
		}
	}
	return bonferroniCheck(ps, 1)
}

// checkableEffect returns the effect of a treatment and the number of units behind it. The number is 0 if there is too
// little data for a check.
func checkableEffect(d *Design, m content.Metric, r content.Result) (stats.Estimate, int64) {
	c := r.Comparison
	if c == nil || !c.Statistic.Defined || d.tests[c].explainShortage() != "" {
		return stats.Estimate{}, 0
	}
	control := m.Results[slices.IndexFunc(m.Results, func(r content.Result) bool { return r.Comparison == nil })]
	if r.Converted+control.Converted < minConvertedUnits {
		return stats.Estimate{}, 0
	}
	return d.estimateOf(c), d.tests[c].units
}

// bonferroniCheck combines the p-values ps of one check: it returns the smallest, multiplied by len(ps) and by checks, the
// number of such checks in the report. The alarm threshold is that of the sample ratio mismatch (SRM) check.
func bonferroniCheck(ps []float64, checks int) content.Check {
	if len(ps) == 0 {
		return content.Check{}
	}
	p := min(1, slices.Min(ps)*float64(len(ps)*checks))
	return content.Check{P: figure.Of(p), Alarm: p < stats.SRMThreshold}
}

// checkInteractions tests, for each concurrent run, whether each treatment has the same effect in all treatments of
// that run.
func checkInteractions(ctx context.Context, d *Design, s Source, m experiment.Metric, overlaps []Overlap) ([]content.Overlap, error) {
	var rows []SumsRow
	runs := map[int32][]Overlap{}
	for _, overlap := range overlaps {
		rows, runs[overlap.Run] = append(rows, overlap.Rows...), append(runs[overlap.Run], overlap)
	}
	currency := currencies(m, rows)[0]
	var out []content.Overlap
	for _, run := range slices.Sorted(maps.Keys(runs)) {
		o := content.Overlap{Experiment: runs[run][0].Experiment}
		effects := map[string]*overlapEffects{}
		for _, overlap := range runs[run] {
			arms := d.arms(s.Strata(), overlap.Counts)
			measured, err := d.Measure(ctx, replaySource{s, Goal{Mature: overlap.Counts, Rows: overlap.Rows}}, m, arms)
			if err != nil {
				return nil, err
			}
			o.Units, measured = o.Units+ExposedOf(arms), measured.In(currency)
			for _, r := range measured.Results {
				if e, n := checkableEffect(d, measured, r); n > 0 {
					effects[r.Treatment] = effects[r.Treatment].add(overlap.Stratum, e, n)
				}
			}
		}
		var ps []float64
		for _, byTreatment := range effects {
			ps = append(ps, byTreatment.pValues()...)
		}
		o.Check = bonferroniCheck(ps, len(runs))
		out = append(out, o)
	}
	slices.SortStableFunc(out, func(a, b content.Overlap) int { return cmp.Compare(a.Experiment, b.Experiment) })
	return out, nil
}

// overlapEffects collects the effect of one treatment within each treatment of another run, grouped by the strata of
// that run.
type overlapEffects struct {
	effects [][]stats.Estimate
	units   int64
}

// add records an effect that is based on the given number of units. It returns s, or a new value if s is nil.
func (s *overlapEffects) add(stratum int, e stats.Estimate, units int64) *overlapEffects {
	s = cmp.Or(s, &overlapEffects{})
	for len(s.effects) <= stratum {
		s.effects = append(s.effects, nil)
	}
	s.effects[stratum], s.units = append(s.effects[stratum], e), s.units+units
	return s
}

// pValues returns a slice with the always-valid p-value for the hypothesis that the effects are equal within each
// stratum, or nil if no test is possible.
func (s *overlapEffects) pValues() []float64 {
	statistic, df := 0.0, 0
	for _, estimates := range s.effects {
		if q := stats.Heterogeneous(estimates).Test; q.Statistic.Defined {
			statistic, df = statistic+q.Statistic.Value, df+q.DF
		}
	}
	if df == 0 {
		return nil
	}
	return []float64{stats.Watched(statistic, df, s.units)}
}
