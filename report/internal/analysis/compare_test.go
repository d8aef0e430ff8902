package analysis

import (
	"testing"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats"
)

// The first two units of an experiment must not make its report fail.
func TestAlwaysValid_firstUnits(t *testing.T) {
	t.Parallel()
	for units := int64(1); units < 5; units++ {
		control, treatment := sums{summary: stats.Summary{N: units}}, sums{converted: 1, summary: stats.Summary{N: units}}
		test := func(alpha float64) (*content.Comparison, error) { return compareRates(control, treatment, alpha) }
		c, err := NewDesign(newTwoArmExperiment(experiment.Metric{}), nil).runComparison(testSpec{test: test, units: 2 * units})
		if err != nil || c.Watched == nil || c.Watched.Difference.Low > 0 {
			t.Errorf("%d units each: %+v, %v", units, c, err)
		}
	}
}
