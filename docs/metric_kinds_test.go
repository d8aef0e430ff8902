package docs

import (
	"slices"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/experiment"
)

// Every kind of metric has a complete entry and is documented.
func TestPages_metricKinds(t *testing.T) {
	t.Parallel()
	for _, k := range experiment.MetricKinds() {
		if !k.Known() || slices.Contains([]string{k.Adds, k.Choice, k.Caption, k.Heading, k.What, k.From}, "") {
			t.Errorf("the entry of %s is not complete: %+v", k.Kind, k)
		}
		if !strings.Contains(pages(t)["../docs/experiments/metrics.md"], "`"+string(k.Kind)+"`") {
			t.Errorf("experiments/metrics.md does not explain `%s`", k.Kind)
		}
	}
}
