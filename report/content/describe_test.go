package content_test

import (
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
)

func TestCaption_namesTheFilterOfTheDenominator(t *testing.T) {
	t.Parallel()
	for perFilter, want := range map[string]string{
		"":     "without any request whose properties contradict that filter",
		"true": "with every request",
	} {
		d := experiment.Metric{Kind: experiment.MetricCount, Event: "error", Filter: "status >= 500", Per: "request", PerFilter: perFilter}
		if got := (content.Metric{Kind: d.Kind, Event: d.Event, DefinedAs: &d}).Caption("user"); !strings.HasSuffix(got, want) {
			t.Errorf("with the per_filter %q, the caption is %q, want it to end with %q", perFilter, got, want)
		}
	}
}
