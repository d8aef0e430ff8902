package analysis

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats"
)

// UnknownProperty begins the reason for refusing a breakdown by a property that no unit has.
const UnknownProperty = "no event of the exposed units has the property"

// ValueSeparator separates the values of a segment in a breakdown by two dimensions.
const ValueSeparator = "\x1f"

// MaxSegments is the maximum number of segments in a breakdown.
const MaxSegments = 20

// Segment is the set of units that have one value of a property. The last segment of a breakdown may combine several
// values.
type Segment struct {
	Values   []string
	Count    int
	Unlisted int // the number of further values that the segment includes
}

// SortSegments sorts segments by descending number of units.
func SortSegments(segments []Segment) {
	slices.SortFunc(segments, func(a, b Segment) int {
		return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Values[0], b.Values[0]))
	})
}

// readSegments returns the segments of a property, largest first. If there are more than MaxSegments, the last segment
// combines the remaining ones.
func readSegments(ctx context.Context, s Source, property string) ([]Segment, error) {
	out, err := s.Segments(ctx, property)
	if err != nil {
		return nil, fmt.Errorf("group the units by the property %q: %w", property, err)
	}
	if len(out) == 0 || len(out) == 1 && out[0].Values[0] == "" {
		return nil, &experiment.InvalidError{Field: "by", Reason: fmt.Sprintf(UnknownProperty+" %q", property)}
	}
	SortSegments(out)
	if len(out) > MaxSegments {
		others := &out[MaxSegments-1]
		for _, o := range out[MaxSegments:] {
			others.Values = append(others.Values, o.Values...)
		}
		out = out[:MaxSegments]
	}
	return out, nil
}

// subsetSource is a Source for one segment or one day. It never reports an event type or a filter's value as missing, because a
// subset may well lack these. The overall metric reports what is missing everywhere.
type subsetSource struct {
	Source

	caps runCaps
}

func (s subsetSource) Caps(_ context.Context, m experiment.Metric, _ int64) (Caps, error) {
	if m.CapQuantile == 0 {
		return FixedCaps(m), nil
	}
	return s.caps[m.Key], nil
}

func (subsetSource) NeverReceived(context.Context, experiment.Metric) (string, error) { return "", nil }

func (subsetSource) ExplainFilter(context.Context, experiment.Metric) (string, error) { return "", nil }

// measureSegments measures all metrics in each segment of a property.
func (d *Design) measureSegments(ctx context.Context, s Source, property string, caps runCaps) ([]content.Segment, error) {
	segments, err := readSegments(ctx, s, property)
	if err != nil {
		return nil, err
	}
	out := make([]content.Segment, 0, len(segments))
	d.segmentArms = nil
	for _, f := range segments {
		s := subsetSource{s.OfSegment(property, f), caps}
		counts, err := s.Counts(ctx)
		if err != nil {
			return nil, err
		}
		next := content.Segment{Segment: f.Values[0], Treatments: d.countTreatments(counts)}
		if values := len(f.Values) + f.Unlisted; values > 1 {
			next.Segment, next.Others = "", values
		} else if parts := strings.Split(next.Segment, ValueSeparator); strings.Contains(property, ",") {
			next.Segment, next.Values = content.NameSegment(parts), parts
		}
		arms := d.arms(s.Strata(), counts)
		if next.Metrics, err = d.measureAll(ctx, s, arms); err != nil {
			return nil, err
		}
		out, d.segmentArms = append(out, next), append(d.segmentArms, arms)
	}
	return out, nil
}

// checkHeterogeneity tests, for each metric and treatment, whether the effect differs between segments. The p-values
// are always valid unless the run has a fixed horizon, and are corrected for the number of tests.
func (d *Design) checkHeterogeneity(r content.Report) []content.Differing {
	var out []content.Differing
	var family []stats.Number
	for i, m := range r.Metrics {
		for j, result := range m.Results {
			if result.Comparison == nil {
				continue
			}
			effects, units := segmentEffects(d, r, i, j)
			heterogeneity := stats.Heterogeneous(effects)
			p := heterogeneity.Test.P
			if p.Defined && !d.e.FixedHorizon {
				p.Value = stats.Watched(heterogeneity.Test.Statistic.Value, heterogeneity.Test.DF, units)
			}
			next := content.Differing{Metric: m.Metric, Treatment: result.Treatment, Share: heterogeneity.Share}
			if !p.Defined && (d.isStopped() || !d.e.FixedHorizon) {
				next.Untestable = "fewer than two segments have enough units with varying values"
				if len(m.Others) > 0 {
					next.Untestable += " in " + m.Currency
				}
			}
			out, family = append(out, next), append(family, p)
		}
	}
	for i, p := range stats.Holm(family) {
		out[i].P = p
	}
	return out
}

// segmentEffects returns the effect of one treatment on one metric in each segment that has enough units, and the total
// number of units in those segments. A segment that mostly pays in another currency has only a fraction of its effect in the main currency.
func segmentEffects(d *Design, r content.Report, metricIndex, treatmentIndex int) (effects []stats.Estimate, units int64) {
	for _, s := range r.Segments {
		results := s.Metrics[metricIndex].Results
		if s.Metrics[metricIndex].Currency != r.Metrics[metricIndex].Currency || treatmentIndex >= len(results) {
			continue
		}
		if c := results[treatmentIndex].Comparison; c.Withheld != content.NotYet && d.tests[c].explainShortage() == "" {
			effects, units = append(effects, d.estimateOf(c)), units+d.tests[c].units
		}
	}
	return effects, units
}

// measureDays measures the metrics separately for each day after exposure, up to the given number of days.
// Each day includes only the units that have completed that day.
func (d *Design) measureDays(ctx context.Context, s Source, days int, arms []Arm, caps runCaps) ([]content.Day, error) {
	var out []content.Day
	for day := range days {
		next := content.Day{Day: day}
		s := subsetSource{s.OnDay(day), caps}
		for _, m := range MetricsOf(d.e) {
			if !HasDailySums(m) {
				continue
			}
			result, err := d.Measure(ctx, s, OnDays(m, day, 1), arms)
			if err != nil {
				return nil, fmt.Errorf("metric %q: %w", m.Key, err)
			}
			result.LeftOut = content.LeftOutEvents{OpenWindow: result.LeftOut.OpenWindow} // the overall metric reports the other exclusions
			next.Metrics = append(next.Metrics, result)
		}
		out = append(out, next)
	}
	return out, nil
}

// evaluateSegments evaluates the comparisons in all segments as one family. Segment results are exploratory, so the
// correction controls the false discovery rate.
func (d *Design) evaluateSegments(r *content.Report) error {
	var metrics []content.Metric
	for _, s := range r.Segments {
		metrics = append(metrics, s.Metrics...)
	}
	if _, err := d.evaluateFamily(metrics, func(content.Metric) bool { return true }, nil, fdrCorrection); err != nil {
		return err
	}
	for _, s := range r.Segments {
		for i, m := range s.Metrics {
			if err := d.addChanceToBeat(m); err != nil {
				return err
			}
			s.Metrics[i].Answer = r.Verdict(m)
		}
	}
	if r.Breakdown != nil {
		r.Breakdown.IsUneven = isUneven(d.segmentArms)
	}
	if len(r.Segments) > 0 && !d.isExploratory {
		r.Differing = d.checkHeterogeneity(*r)
	}
	return nil
}
