package report_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/experiment"
)

func TestFilter_warnsOfConditionsThatMissValues(t *testing.T) {
	t.Parallel()
	withMetrics := func(d *experiment.Definition) {
		d.Metrics = []experiment.Metric{{Key: "where", Kind: experiment.MetricCount, Event: "view", Where: &experiment.Conditions{"device": experiment.StringValue("mobile")}}}
		for i, rule := range []string{
			`gift == true || prise > 5`, `gift`, `price > 5`, `device != "mobile"`,
			`device in ["mobile", "Mobile "] && "price" in attributes && size > 1`, `gift in [true, "t"]`,
		} {
			d.Metrics = append(d.Metrics, experiment.Metric{Key: fmt.Sprint("m", i), Kind: experiment.MetricCount, Event: "view", Filter: rule})
		}
		d.Metrics = append(d.Metrics, experiment.Metric{Key: "no_events", Kind: experiment.MetricCount, Event: "rated", Filter: `stars > 3`})
	}
	runOnBothEngines(t, withMetrics, func(s *story) {
		s.exposeNewUnits("b", 1)
		id := s.exposeNewUnits("a", 1)[0]
		for _, texts := range [][4]string{{"true", "7", "mobile", "2"}, {"t", "1,200", "Mobile ", ""}} {
			s.advanceClock(time.Hour)
			view := newEvent(id, "view", s.now())
			view.Properties = map[string]experiment.Value{}
			for i, name := range []string{"gift", "price", "device", "size"} {
				view.Properties[name] = experiment.StringValue(texts[i])
			}
			s.importEvents(s.t, view)
		}
		r := s.readCurrentReport()
		var got []string
		for _, c := range r.DoubtfulConditions {
			got = append(got, fmt.Sprintf("%s %s %s %q", c.Metric, c.Property, c.Problem, c.Example))
		}
		want := []string{
			`where device similar_value "Mobile "`, `m0 gift similar_value "t"`, `m0 prise unknown_property ""`,
			`m1 gift not_a_boolean "t"`, `m2 price not_a_number "1,200"`, `m3 device similar_value "Mobile "`,
		}
		if diff := cmp.Diff(want, got); diff != "" {
			s.t.Errorf("the doubtful conditions (-want +got):\n%s", diff)
		}
		s.advanceClock(time.Hour)
		s.moveToState(experiment.StateStopped)
		s.moveEventsOut()
		if final := s.readCurrentReport(); !final.MovedOut || !cmp.Equal(final.DoubtfulConditions, r.DoubtfulConditions) {
			s.t.Errorf("after the archiving (%t), the doubtful conditions are %v", final.MovedOut, final.DoubtfulConditions)
		}
		expectText(s.t, r, "The filter of m0 tests the property prise, which no view event", `price, which is "1,200" in some view events. That is not a number`)
	})
}

func TestFilter_warnsIfOneTreatmentLosesAPropertyMoreOften(t *testing.T) {
	t.Parallel()
	withMetrics := func(d *experiment.Definition) {
		d.Metrics = nil
		for _, name := range []string{"device", "coupon", "source"} {
			d.Metrics = append(d.Metrics, experiment.Metric{Key: name, Kind: experiment.MetricCount, Event: "view", Filter: name + ` == "0"`})
		}
	}
	runOnBothEngines(t, withMetrics, func(s *story) {
		var events []experiment.Event
		for treatment, percent := range map[string]int{"a": 80, "b": 40} {
			for i, id := range s.exposeNewUnits(treatment, 300) {
				view := newEvent(id, "view", s.now())
				view.Properties = map[string]experiment.Value{}
				if i%100 < percent { // The treatments lose both devices, but differ only in the use of one coupon.
					view.Properties["device"] = experiment.StringValue(fmt.Sprint(i % 2))
					view.Properties["coupon"] = experiment.StringValue(fmt.Sprint(max(0, 20-i%100)))
				}
				if i%100 < 60 {
					view.Properties["source"] = experiment.StringValue(fmt.Sprint(i % 2))
				}
				events = append(events, view)
			}
		}
		s.importEvents(s.t, events...)
		got := s.readCurrentReport().DoubtfulConditions
		if len(got) != 1 || got[0].Metric != "device" || got[0].Problem != "uneven_property" {
			s.t.Errorf("the doubtful conditions are %+v, want only an uneven device", got)
		}
	})
}
