package console_test

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/api"
	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// Each filter of a metric has its own builder, and a step keeps its filter when the user edits the steps.
func TestFilterBuilders(t *testing.T) {
	t.Parallel()
	api := newService(t)
	b := newBrowser(t, api)
	const path, m = "/console/new-experiment", "metrics[0]."
	w := b.resubmitForm(path, b.get(path), url.Values{"name": {"fresh"}, m + "kind": {"funnel"}, m + "steps": {"view, cart"}, "do": {"show-filters " + m + "filter"}})
	checkShows(t, w, "Filter of the step cart")
	w = b.resubmitForm(path, w, url.Values{
		"do": {"add-condition " + m + "filter"},

		m + "filter.condition.attribute": {"unit-price"}, m + "filter.condition.operator": {"above"}, m + "filter.condition.value": {"50"},
		m + "step_filters[1].rule.condition.attribute": {"size"}, m + "step_filters[1].rule.condition.operator": {"not-in"}, m + "step_filters[1].rule.condition.value": {"S, M"},
	})
	checkShows(t, b.resubmitForm(path, w, url.Values{m + "steps": {"view"}, "do": {"preview"}}), "The funnel no longer has the step cart")
	checkShows(t, b.resubmitForm(path, w, url.Values{m + "filter": {`name.startsWith("a")`}, "do": {"preview"}}), "Metric 1, filter: Line 1, column 16: a filter supports only")
	w = b.resubmitForm(path, w, url.Values{m + "steps": {"cart, address"}, "keep_attributes": {"country, appVersion"}, "do": {"preview"}})
	if w = b.resubmitForm(path, w, press("save")); w.Code != http.StatusSeeOther {
		t.Fatalf("status %d: %s", w.Code, w.Body)
	}
	e, err := api.store.Experiment(t.Context(), "fresh")
	testkit.NoError(t, err)
	want := []experiment.MetricFilter{
		{Field: "filter", Event: "purchase", Rule: `attributes["unit-price"] > 50`}, {Field: "step_filters[0]", Event: "cart", Rule: `!(size in ["S", "M"])`},
	}
	if got := e.Metrics[0].Filters(); !slices.Equal(got, want) || !slices.Equal(e.KeepAttributes, []string{"country", "appVersion"}) {
		t.Errorf("the experiment has the filters %v and keeps %q", got, e.KeepAttributes)
	}

	const shared = "/console/new-metric"
	w = b.resubmitForm(shared, b.get(shared), url.Values{
		"per": {"visit"}, "do": {"add-condition filter"}, "filter.condition.attribute": {"is_gift"}, "filter.condition.operator": {"false"},
	})
	if page := w.Body.String(); readFormValues(t, page).Get("filter") != "is_gift == false" || strings.Contains(page, "starts with") {
		t.Errorf("the builder of a shared metric gives: %s", page)
	}
	checkShows(t, w, "Filter of the denominator")
}

func TestBreakdown_dimensions(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.startInOwnLayer(t, "first", newBuyersMetric())
	s.startInOwnLayer(t, "second", newBuyersMetric())
	s.exposeUsers(t, "first", "old", daysAgo(3), 20, 2)
	s.exposeUsers(t, "first", "new", daysAgo(3), 20, 3)
	const path = "/console/experiments/first/breakdown"
	checkPageShows(t, s.get(path).Body.String(), ">new or returning</a>", `<option value="experiment:second" label="treatment in second">`)
	checkPageShows(t, s.readPageText(path+"?by=unit:returning&part=1"), "new or returning", "Returning users had an event")
	checkPageShows(t, s.readPageText(path+"?by=experiment:second&part=1"), "has a treatment in the experiment second")
	for query, want := range map[string]string{"?by=device&by=+country": "?by=device%2Ccountry", "?by=device&by=": "?by=device"} {
		if got := s.get(path + query).Header().Get("Location"); got != path+want {
			t.Errorf("%s leads to %q, want %s", query, got, want)
		}
	}
}

func TestLaunch_recommendsPlanIfTrafficIsKnown(t *testing.T) {
	t.Parallel()
	s := newShopOn(t, apitest.NewDB(t), func(o *api.Options) { o.Now = func() time.Time { return began.Add(-48 * time.Hour) } })
	const advice, path = "A planned run is recommended", "/console/new-experiment"
	preview := func(planned string) string {
		return s.resubmitForm(path, s.get(path), url.Values{"name": {"next"}, "planned_units": {planned}, "do": {"preview"}}).Body.String()
	}
	if strings.Contains(preview(""), advice) {
		t.Error("the console recommends a plan before any experiment has run")
	}
	s.startInOwnLayer(t, "earlier", newBuyersMetric())
	checkPageShows(t, preview(""), advice, "/console/power?experiment=earlier")
	if strings.Contains(preview("4000"), advice) {
		t.Error("the console recommends a plan for a planned experiment")
	}
}
