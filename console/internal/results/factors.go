package results

import (
	"fmt"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/console/internal/charts"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats/figure"
)

// factorRow is the main effect of a factor's level, or an interaction effect of several factors.
type factorRow struct {
	Row

	Factor, Levels string // the names of the factors, and the levels that are compared
}

// addFactors adds the factor effects of m. The first level of each factor in defined is the reference level.
func (v *MetricView) addFactors(r content.Report, m content.Metric, defined []experiment.Factor) {
	scale := content.Scale{Kind: m.Kind, Currency: m.Currency}
	var effects []figure.Effect
	for _, f := range m.Factors {
		for _, c := range f.Contrasts {
			levels := make([]string, len(c.Levels))
			for i, level := range c.Levels {
				levels[i] = fmt.Sprint(level.Any())
			}
			row := factorRow{Factor: strings.Join(f.Factors, " with "), Levels: strings.Join(levels, " with ")}
			row.Level = words.ConfidenceInterval(r.Alpha)
			row.SetEffect(c.Difference, c.P, scale)
			row.setVerdict(r.Find(m, content.Comparison{Difference: c.Difference, P: c.P, Decisive: c.P})) // Find returns the verdict
			row.discountVerdict(r)
			i := slices.IndexFunc(defined, func(d experiment.Factor) bool { return d.Name == f.Factors[0] })
			switch {
			case len(f.Factors) > 1:
				row.Levels += " (interaction effect)"
			case i >= 0:
				row.Levels += fmt.Sprint(" vs. ", defined[i].Levels[0].Any())
			default:
				row.Levels += " vs. the first level"
			}
			v.Factors, effects = append(v.Factors, row), append(effects, c.Difference)
		}
	}
	v.FactorAxis = charts.NewAxis(effects, scale)
	for i, e := range effects {
		v.Factors[i].Plot = v.FactorAxis.Interval(e, v.Factors[i].Verdict.Class)
	}
}
