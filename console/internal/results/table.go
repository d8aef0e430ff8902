package results

import (
	"math"
	"slices"

	"github.com/xpd-platform/xpd/console/internal/charts"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats/figure"
)

// The headings of the groups of metrics.
const (
	goalGroup      = "Goals"
	guardrailGroup = "Guardrails"
	secondaryGroup = "Secondary metrics"
)

// resultTable compares the treatments with the control on all metrics, with one axis for all lifts.
type resultTable struct {
	Groups []metricGroup
	Axis   charts.Axis
	// HasUnconfirmed is true if a row's chance to beat control looks decisive although the row is not significant.
	HasUnconfirmed bool
	// HasDifferences is true if a metric with a confidence interval shows absolute differences instead of lifts.
	HasDifferences bool
}

// metricGroup holds the metrics that have the same role in an experiment.
type metricGroup struct {
	Name    string
	Metrics []tableMetric
}

// tableMetric is a metric with a row for each treatment except the control.
type tableMetric struct {
	MetricView

	Lines []comparisonRow
}

// comparisonRow is a treatment's result beside the control's result.
type comparisonRow struct {
	Row

	Against Row
	Axis    charts.Axis // the axis of Plot
}

// groupOf returns the heading of the group that a metric belongs to.
func groupOf(m content.Metric) string {
	switch d := m.DefinedAs; {
	case d != nil && d.Guardrail:
		return guardrailGroup
	case d != nil && d.Observed:
		return secondaryGroup
	}
	return goalGroup
}

func newResultTable(metrics []MetricView) resultTable {
	table := resultTable{Axis: newSharedAxis(metrics)}
	for _, name := range []string{goalGroup, guardrailGroup, secondaryGroup} {
		group := metricGroup{Name: name}
		for _, m := range metrics {
			if m.group == name {
				group.Metrics = append(group.Metrics, tableMetric{m, table.comparisonRows(m)})
			}
		}
		if len(group.Metrics) > 0 {
			table.Groups = append(table.Groups, group)
		}
	}
	table.HasUnconfirmed = slices.ContainsFunc(metrics, func(m MetricView) bool {
		return slices.ContainsFunc(m.Rows, func(r Row) bool { return r.Unconfirmed })
	})
	table.HasDifferences = slices.ContainsFunc(metrics, func(m MetricView) bool { return m.lifts == nil && !m.Absolute && m.Axis.Ticks != nil })
	return table
}

// comparisonRows returns the rows of a metric. A metric that is shown as an absolute difference has no place on the shared axis.
// If all metrics are shown that way, each gets its own axis with zero in the middle, so that the zero lines align.
func (t resultTable) comparisonRows(m MetricView) (rows []comparisonRow) {
	control := slices.IndexFunc(m.Rows, func(r Row) bool { return r.Control })
	if control < 0 || m.Problem != "" {
		return nil
	}
	plotted, on := m.lifts, t.Axis
	if m.Absolute {
		plotted, on = m.differences, newSymmetricAxis(m.differences)
	}
	for i, r := range m.Rows {
		if r.Control {
			continue
		}
		row := comparisonRow{r, m.Rows[control], on}
		if row.Plot = nil; plotted != nil {
			row.Plot = on.Interval(plotted[i], r.Verdict.Class)
		}
		if r.ControlValue != "" && r.ControlValue != row.Against.Value {
			row.Against.Value, row.Against.Of = r.ControlValue, "in the same periods"
		}
		rows = append(rows, row)
	}
	return rows
}

// newSharedAxis returns an axis for the lifts of all metrics. It cuts off intervals that are much wider than the typical one,
// which would otherwise shrink the other intervals to dots. It never cuts off an estimate.
func newSharedAxis(metrics []MetricView) charts.Axis {
	var lifts []figure.Effect
	var extents []float64
	limit := 0.0
	for _, m := range metrics {
		for _, e := range m.lifts {
			if e.Interval.Defined && e.Estimate.Defined && m.Problem == "" {
				lifts, extents = append(lifts, e), append(extents, max(-e.Interval.Low, e.Interval.High))
				limit = max(limit, 1.2*math.Abs(e.Estimate.Value))
			}
		}
	}
	if len(lifts) == 0 {
		return charts.Axis{}
	}
	slices.Sort(extents)
	limit = max(limit, 3*extents[len(extents)/2])
	for i, e := range lifts {
		lifts[i].Interval = figure.Between(max(e.Interval.Low, -limit), min(e.Interval.High, limit))
	}
	return charts.NewAxis(lifts, content.Scale{Relative: true})
}

// newSymmetricAxis returns an axis for the effects that has zero in the middle and no other grid lines.
func newSymmetricAxis(effects []figure.Effect) charts.Axis {
	mirrored := slices.Clone(effects)
	for _, e := range effects {
		e.Estimate.Value, e.Interval.Low, e.Interval.High = -e.Estimate.Value, -e.Interval.High, -e.Interval.Low
		mirrored = append(mirrored, e)
	}
	out := charts.NewAxis(mirrored, content.Scale{})
	out.Ticks = slices.DeleteFunc(out.Ticks, func(t charts.Tick) bool { return t.X != out.Zero })
	return out
}

// looksDecisive reports whether a chance to beat control is so high or so low that a reader would expect a significant result.
func looksDecisive(chance figure.Number) bool {
	const threshold = 0.945 // the lowest chance that is displayed as 95 %
	return chance.Defined && max(chance.Value, 1-chance.Value) >= threshold
}

// PValue returns the row's p-value with its symbol, or "" if the row has none.
func (row *Row) PValue() string {
	switch {
	case row.Chance == "" || row.Chance == display.Undefined:
		return ""
	case row.Chance[0] == '<':
		return "p" + display.NBSP + "<" + display.NBSP + row.Chance[1:]
	case row.Chance[0] == '1': // an always-valid or corrected p-value is often exactly 1
		return "p" + display.NBSP + ">" + display.NBSP + "0.99"
	}
	return "p" + display.NBSP + "=" + display.NBSP + row.Chance
}
