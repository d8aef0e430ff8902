package console_test

import (
	"encoding/json"
	"html"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// resubmit submits the form of a page with some changed fields, and returns the next page.
func (b *browser) resubmit(path, page string, changes url.Values, status int) string {
	b.t.Helper()
	form := readFormValues(b.t, page)
	maps.Copy(form, changes)
	w := b.submitForm(path, form)
	if w.Code != status {
		b.t.Fatalf("%v: status %d, want %d: %s", changes, w.Code, status, w.Body)
	}
	return w.Body.String()
}

func TestForms_refuseAmbiguousNumbers(t *testing.T) {
	t.Parallel()
	b := newBrowser(t, newService(t))
	const want = "6.000 is ambiguous: enter 6000 or 6"
	checkPageShows(t, b.get("/console/power?lift=5&rate=4&units_per_day=6.000").Body.String(), want)
	for path, changes := range map[string][]url.Values{
		"/console/new-experiment": {
			{"max_units": {"6.000"}},
			{"slots": {"6.000"}},
			{"treatments[0].weight": {"6.000"}},
			{"treatments[0].values": {"limit: 6.000"}},
			{"factors[0].name": {"limit"}, "factors[0].levels": {"1\n6.000"}},
			{"rate": {"6.000"}, "lift": {"5"}, "do": {"propose"}},
		},
		"/console/new-flag":    {{"type": {"number"}, "default": {"6.000"}}},
		"/console/new-domain":  {{"holdout": {"6.000"}}},
		"/console/new-segment": {{"condition.attribute": {"spent"}, "condition.operator": {"above"}, "condition.value": {"6.000"}}},
	} {
		for _, change := range changes {
			change.Set("key", "fresh")
			checkPageShows(t, b.resubmit(path, b.get(path).Body.String(), change, http.StatusUnprocessableEntity), want)
		}
	}

	// A stored number that looks ambiguous must not block other edits.
	b.resubmit("/console/new-flag", b.get("/console/new-flag").Body.String(), url.Values{"key": {"fee"}, "type": {"number"}, "default": {"1,1250"}, "do": {"save"}}, http.StatusSeeOther)
	checkPageShows(t, b.resubmit("/console/flags/fee", b.get("/console/flags/fee").Body.String(), nil, http.StatusOK), "There are no changes to save.")
}

// newScheduledFlag creates a flag whose first step has passed, and returns its path.
func newScheduledFlag(t *testing.T, api *service) string {
	t.Helper()
	api.sendJSON(t, http.MethodPut, "/v1/flags/chat", `{"default": false, "rules": [{"value": true, "percent": 10, "schedule": [
		{"at": "2026-05-05T08:00:00Z", "percent": 60}, {"at": "2027-03-28T01:30:00Z", "percent": 100}]}]}`)
	return "/console/flags/chat"
}

func TestFlagForm_editsTheCurrentPercentage(t *testing.T) {
	t.Parallel()
	api := newService(t)
	b, path := newBrowser(t, api), newScheduledFlag(t, api)
	page := b.get(path).Body.String()
	if form := readFormValues(t, page); form.Get("rules[0].percent") != "60" || form.Has("rules[0].schedule[1].at") {
		t.Errorf("the form has %v, want the current percentage and the remaining step", form)
	}
	checkPageShows(t, b.resubmit(path, page, nil, http.StatusOK), "There are no changes to save.")
	b.resubmit(path, page, url.Values{"rules[0].percent": {"0"}, "do": {"save"}}, http.StatusSeeOther)
	if rule := api.readFlag(t, "chat").Rules[0]; rule.PercentAt(began.Add(50*time.Hour)) != 0 || len(rule.Schedule) != 1 {
		t.Errorf("after typing 0, the rule is %s", rule.Describe())
	}

	page = b.resubmit(path, b.get(path).Body.String(), url.Values{"rules[0].schedule[0].at": {"2025-03-28T01:30"}}, http.StatusOK)
	checkPageShows(t, page, "Step 1 of rule 1 starts in the past, on 28 Mar 2025, 01:30. The rule will serve 100 % immediately.")
	b.resubmit(path, page, url.Values{"do": {"save"}}, http.StatusSeeOther)
}

func TestForms_useTheViewersZone(t *testing.T) {
	t.Parallel()
	api := newService(t)
	b, path := newBrowser(t, api), newScheduledFlag(t, api)
	b.cookies["xpd_zone"] = "Europe%2FBerlin"
	page := b.get(path).Body.String()
	b.cookies["xpd_zone"] = "Asia%2FTokyo" // Another tab reports a new zone.
	checkPageShows(t, b.resubmit(path, page, nil, http.StatusOK), "There are no changes to save.", "Times are in Europe/Berlin")
	preview := tags.ReplaceAllString(b.resubmit(path, page, url.Values{"rules[0].percent": {"70"}}, http.StatusOK), "")
	checkContains(t, preview, "5 May 2026, 10:00")
	checkOmits(t, preview, ":00Z")
	skipped := url.Values{"rules[0].schedule[0].at": {"2027-03-28T02:30"}}
	checkPageShows(t, b.resubmit(path, page, skipped, http.StatusUnprocessableEntity), "02:30 does not exist in Europe/Berlin on that day")

	ramp := url.Values{"name": {"Ramped"}, "ramp[0].at": {"2025-05-04T10:00"}, "ramp[0].slots": {"10"}}
	checkPageShows(t, b.resubmit("/console/new-experiment", b.get("/console/new-experiment").Body.String(), ramp, http.StatusOK), "Ramp step 1 starts in the past")
}

func (f *service) readFlag(t *testing.T, key string) (flag experiment.FeatureFlag) {
	t.Helper()
	testkit.NoError(t, json.Unmarshal(f.sendJSON(t, http.MethodGet, "/v1/flags/"+key, ""), &flag))
	return flag
}

// sendJSON sends a request to the API, and returns the body of a successful response.
func (f *service) sendJSON(t *testing.T, method, path, body string) []byte {
	t.Helper()
	r, w := httptest.NewRequestWithContext(t.Context(), method, "http://localhost"+path, strings.NewReader(body)), httptest.NewRecorder()
	r.Header.Set("Content-Type", "application/json")
	if f.ServeHTTP(w, r); w.Code >= http.StatusMultipleChoices {
		t.Fatalf("%s %s: %d %s", method, path, w.Code, w.Body)
	}
	return w.Body.Bytes()
}

func TestRuleBuilder_segmentsAlternativesAndRemoval(t *testing.T) {
	t.Parallel()
	api := newService(t)
	api.sendJSON(t, http.MethodPut, "/v1/segments/staff", `{}`)
	api.postJSON(t, "/v1/treatments", `{"unit": {"type": "user", "id": "u1"}, "attributes": {"vip": true}}`)
	api.awaitNames(t, "vip")
	const path = "/console/new-experiment"
	b := newBrowser(t, api)
	page := b.get(path).Body.String()
	checkPageShows(t, page, `<option value="!staff">is not in staff`)
	for _, condition := range []url.Values{
		{"condition.attribute": {"vip"}, "condition.operator": {"true"}},
		{"condition.attribute": {"contry"}, "condition.operator": {"equals"}, "condition.value": {"DE"}, "condition.join": {"or"}},
		{"condition.segment": {"!staff"}},
	} {
		condition.Set("do", "add-condition eligible")
		page = b.resubmit(path, page, condition, http.StatusOK)
	}
	checkPageShows(t, page, `(vip == true || contry == "DE") && !segment("staff")`, "has not received the attribute “contry”")
	remove := html.UnescapeString(regexp.MustCompile(`value="([^"]*)" aria-label="Remove condition contry`).FindStringSubmatch(page)[1])
	checkPageShows(t, b.resubmit(path, page, url.Values{"do": {remove}, "eligible": {"a && b"}}, http.StatusUnprocessableEntity), "No condition was removed")
	page = b.resubmit(path, page, url.Values{"do": {remove}}, http.StatusOK)
	if got, want := readFormValues(t, page).Get("eligible"), `vip == true && !segment("staff")`; got != want {
		t.Errorf("after the removal, the rule is %s, want %s", got, want)
	}
}
