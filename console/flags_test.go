package console_test

import (
	"net/http"
	"net/url"
	"testing"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

func TestFlags_fromCreationToDeletion(t *testing.T) {
	t.Parallel()
	const page = "/console/flags/New.search"
	s := newShop(t)
	submit := func(path, button string, form url.Values, status int, texts ...string) {
		t.Helper()
		form.Set("do", button)
		w := s.submitForm(path, form)
		if w.Code != status || inline.MatchString(w.Body.String()) {
			t.Fatalf("%s on %s: want status %d and escaped text, got %d: %s", button, path, status, w.Code, w.Body)
		}
		checkPageShows(t, w.Body.String(), texts...)
	}
	checkPageShows(t, s.get("/console/flags").Body.String(), "No flags yet")
	s.get("/console/new-flag")
	form := url.Values{"key": {"New.search"}, "type": {"boolean"}, "default": {"false"}, "description": {"<script>x</script>"}}
	submit("/console/new-flag", "add-rule", form, http.StatusOK, "Rule 1")
	form["rules[0].when"], form["rules[0].value"], form["rules[0].percent"] = []string{"country = 1"}, []string{"yes"}, []string{"12,5 %"}
	submit("/console/new-flag", "save", form, http.StatusUnprocessableEntity, "Rule 1, value: Must be true or false")
	form.Set("rules[0].value", "True")
	submit("/console/new-flag", "save", form, http.StatusUnprocessableEntity, "Rule 1, when")
	form.Set("rules[0].when", "vip")
	submit("/console/new-flag", "save", form, http.StatusSeeOther)
	submit("/console/new-flag", "save", form, http.StatusUnprocessableEntity, "already exists")
	submit(page, "roll-back:0", form, http.StatusOK, "true for 12.5 %", "true for 0 %")
	submit(page, "switch-off", url.Values{}, http.StatusSeeOther)
	checkPageShows(t, s.get("/console/customers?id=ann").Body.String(), "New.search", "the kill switch is active")
	form["version"], form["default"] = []string{"1"}, []string{"true"}
	submit(page, "save", form, http.StatusUnprocessableEntity, "Another user has made a change")
	submit(page, "switch-on", url.Values{}, http.StatusSeeOther)

	s.createDraft(t, "search", "", func(d *experiment.Definition) {
		d.Treatments[1].Key, d.Treatments[1].Values = "new", map[string]experiment.Value{"New.search": experiment.BoolValue(true)}
	})
	s.applySteps(t, "search", client.Start)
	submit("/console/experiments/search/steps/stop", "", url.Values{"outcome": {"ship:new"}, "percent": {""}}, http.StatusConflict, "Rollout percentage")
	const stop = "/console/experiments/search/steps/stop"
	checkSaved(t, s.resubmitForm(stop, s.resubmitForm(stop, s.get(stop), url.Values{"outcome": {"ship:new"}, "percent": {"20"}}), nil))
	checkPageShows(t, s.get(page).Body.String(), "true for 20 %", "shipped from search")
	checkPageShows(t, s.get("/console/experiments/search").Body.String(), "is rolled out through the flag")
	checkPageShows(t, s.get("/console/flags").Body.String(), "New.search", "never")
	s.applySteps(t, "search", client.Archive)
	submit(page, "delete", url.Values{}, http.StatusSeeOther)
	submit(page, "switch-off", url.Values{}, http.StatusNotFound, "This flag was deleted")
	checkShows(t, s.get("/console/flags?q=search"), "Deleted flags (1)", `href="`+page+`"`)
	checkOmits(t, s.readPageText("/console/flags?q=other"), "Deleted flags")
	restore := s.findURL(t, page, `href="([^"]*/restore[^"]*)"`)
	checkSaved(t, s.resubmitForm(restore, s.get(restore), nil))
	checkOmits(t, s.readPageText("/console/flags"), "Deleted flags")
}
