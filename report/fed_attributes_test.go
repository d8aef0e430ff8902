package report_test

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report"
)

func TestBreakdown_usesTheAttributeAtTheExposure(t *testing.T) {
	t.Parallel()
	runOnBothEngines(t, nil, func(s *story) {
		s.runStore(s.t)
		deletePlan := func(ids ...string) {
			s.advanceClock(time.Hour)
			for _, id := range ids {
				row := experiment.UnitAttributes{Unit: unit(id), Values: map[string]experiment.Value{"plan": {}}}
				testkit.NoError(s.t, s.Feeding().Attributes(s.t.Context(), []experiment.UnitAttributes{row}, storeOnly))
			}
			s.advanceClock(time.Hour)
		}
		ids := []string{"subscriber", "ends later", "has ended", "returns"}
		for _, id := range ids {
			s.feedAttribute(id, "plan", "premium")
		}
		deletePlan("has ended", "returns")
		s.importExposures(s.t, "a", s.now(), ids...)
		deletePlan("ends later")
		s.feedAttribute("returns", "plan", "basic")
		upgrade := purchase("subscriber", s.now(), 100, "EUR")
		upgrade.Properties = map[string]experiment.Value{"plan": experiment.StringValue("family")}
		s.importEvents(s.t, upgrade)
		s.advanceClock(time.Hour)
		got := map[string]int64{}
		for _, group := range testkit.Must(s.ReportWith(s.t.Context(), "button", report.Settings{By: "plan"}))(s.t).Segments {
			got[group.Segment] = group.Metrics[0].Results[0].Units
		}
		if diff := cmp.Diff(map[string]int64{"premium": 2, "basic": 1, "": 1}, got); diff != "" {
			s.t.Errorf("the groups (-want +got):\n%s", diff)
		}
	})
}
