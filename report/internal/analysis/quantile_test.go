package analysis

import (
	"encoding/json"
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// A frozen result of an earlier release has only the 95 % interval of each quantile. It keeps its p-value, unless ties made that wrong.
func TestQuantile_storedByAnEarlierRelease(t *testing.T) {
	t.Parallel()
	const recording = `{"counts": [{"Treatment": 0, "Exposed": 300}, {"Treatment": 1, "Exposed": 300}], "sums": {"m": {"quantiles": {
		"0": {"points": {"N": 300, "Q": 0.5, "At": 4, "Low": %g, "High": %g}, "units": 300},
		"1": {"points": {"N": 300, "Q": 0.5, "At": 5, "Low": %g, "High": %g}, "units": 300}}}}}`
	for want, stored := range map[float64]string{0.0056: fmt.Sprintf(recording, 3.6, 4.6, 4.5, 5.5), 0.1658: fmt.Sprintf(recording, 4., 5., 4., 5.)} {
		var r Recording
		if err := json.Unmarshal([]byte(stored), &r); err != nil {
			t.Fatal(err)
		}
		e := newTwoArmExperiment(experiment.Metric{Key: "m", Kind: experiment.MetricQuantile, Quantile: 0.5})
		e.FixedHorizon, e.Run.StoppedAt = true, time.Unix(1, 0)
		_, report := evaluateSource(t, e, r.Source(), Interim{}, false)
		if got := report.Metrics[0].Results[1].Comparison.Decisive; math.Abs(got.Value-want) > 1e-4 {
			t.Errorf("p = %v, want %v for %s", got, want, stored)
		}
	}
}
