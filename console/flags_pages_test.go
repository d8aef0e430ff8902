package console_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

func TestShipForm_rollsBackFlagsWithDifferentPercentages(t *testing.T) {
	t.Parallel()
	const ship = "/console/experiments/trial/steps/stop"
	s := newShop(t)
	s.putChat(t)
	menu := experiment.FlagDefinition{Key: "menu", Default: experiment.BoolValue(false)}
	_, err := s.store.Flags().Put(t.Context(), menu, 0)
	testkit.NoError(t, err)
	s.createDraft(t, "trial", "", func(d *experiment.Definition) {
		d.Treatments[1].Key, d.Treatments[1].Values = "new", map[string]experiment.Value{"chat": experiment.BoolValue(true), "menu": experiment.BoolValue(true)}
	})
	s.applySteps(t, "trial", client.Start)
	shipAndCheck := func(input url.Values, want float64) {
		t.Helper()
		w := s.resubmitForm(ship, s.get(ship), input)
		checkOmits(t, w.Body.String(), "run xpd", ">Ship treatment</button>")
		checkSaved(t, s.resubmitForm(ship, w, nil))
		if got := *s.getChat(t).Rules[0].Percent; got != want {
			t.Errorf("after %v, the flag chat is at %g %%, want %g %%", input, got, want)
		}
	}
	shipAndCheck(url.Values{"outcome": {"ship:new"}, "percent": {"50"}}, 50)
	menu.Rules = s.getChat(t).Rules
	menu.Rules[0].Percent = new(0.0)
	_, err = s.store.Flags().Put(t.Context(), menu, 0)
	testkit.NoError(t, err)
	shipAndCheck(nil, 50)
	shipAndCheck(url.Values{"percent": {"0"}}, 0)
}

func TestSegmentPage_countsEnrolledIDs(t *testing.T) {
	t.Parallel()
	const list = "/console/upload/segments/staff"
	s := newShop(t)
	_, err := s.store.PutSegment(t.Context(), experiment.Segment{Key: "staff"}, 0)
	testkit.NoError(t, err)
	s.createDraft(t, "trial", "", func(d *experiment.Definition) { d.Treatments[1].Key, d.Eligible = "new", `!segment("staff")` })
	s.applySteps(t, "trial", client.Start)
	w := s.sendFile(list, "ids.csv", "ann\nbob\n", map[string]string{"do": "list", "type": "user"})
	checkShows(t, w, `class="notice good" role="status" id="preview"`, "No added or removed ID is enrolled")

	s.importExposures(t, "trial", "new", daysAgo(1), "ann")
	w = s.resubmitForm(list, w, url.Values{"confirm": {"list"}})
	checkShows(t, w, outdatedPreview, "1 ID in trial", "lose their verdicts")
}

func TestSegmentPage_countsIDsThatAFlagExcludes(t *testing.T) {
	t.Parallel()
	const list = "/console/upload/segments/staff"
	s := newShop(t)
	_, err := s.store.PutSegment(t.Context(), experiment.Segment{Key: "staff"}, 0)
	testkit.NoError(t, err)
	s.createDraft(t, "trial", "", func(d *experiment.Definition) {
		d.Treatments[1].Key, d.Treatments[1].Values = "new", map[string]experiment.Value{"chat": experiment.BoolValue(true)}
	})
	s.putChat(t, newBoolRule(`segment("staff")`, false), experiment.FlagRule{Experiment: "trial"})
	s.applySteps(t, "trial", client.Start)
	w := s.sendFile(list, "ids.csv", "ann\nbob\n", map[string]string{"do": "list", "type": "user"})
	checkShows(t, w, "No added or removed ID is enrolled")
	checkOmits(t, w.Body.String(), "biases the results")

	s.importExposures(t, "trial", "new", daysAgo(1), "ann")
	checkShows(t, s.resubmitForm(list, w, url.Values{"confirm": {"list"}}), "1 ID in trial", "biases the results")
}

func TestFlagPage_showsLongValuesInFull(t *testing.T) {
	t.Parallel()
	const page = "/console/flags/menu"
	s := newGuardedShop(t)
	long := `{"description":"` + strings.Repeat("x", 70) + `","price":12}`
	value, err := experiment.FlagJSON.ParseValue("default", long)
	testkit.NoError(t, err)
	_, err = s.store.Flags().Put(t.Context(), experiment.FlagDefinition{Key: "menu", Default: value}, 0)
	testkit.NoError(t, err)
	checkShows(t, s.signInAs(t, "viewer").get(page), `"price": 12`)

	author := s.signInAs(t, "experimenter")
	w := author.resubmitForm(page, author.get(page), url.Values{"default": {strings.Replace(long, "12", "1", 1)}})
	checkShows(t, w, `"price":12}</code></del>`, `"price":1}</code></ins>`, "<summary>Full values</summary>")
}

func TestDeletedObjects_canBeRestored(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.putChat(t, newBoolRule("", true))
	_, err := s.store.PutSegment(t.Context(), experiment.Segment{Key: "vip", Rule: "paying"}, 0)
	testkit.NoError(t, err)
	for _, page := range []string{chatPage, "/console/segments/vip"} {
		checkSaved(t, s.resubmitForm(page, s.get(page), press("delete")))
		restore := page + "/restore?version=1"
		checkShows(t, s.get(page), "was deleted", restore)
		checkSaved(t, s.resubmitForm(restore, s.get(restore), nil))
		if w := s.get(page); w.Code != http.StatusOK {
			t.Errorf("%s has status %d after the restore", page, w.Code)
		}
		checkOmits(t, s.get(page+"s").Body.String(), "was deleted")
	}
}

func TestFlagPages_describeKillSwitchesAndRules(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.putChat(t, experiment.FlagRule{Value: experiment.BoolValue(true), Rollout: experiment.Rollout{Percent: new(0.0)}})
	checkShows(t, s.get("/console/flags"), `"Status">at 0 %<`)
	checkShows(t, s.resubmitForm(chatPage, s.get(chatPage), url.Values{"default": {"true"}}), "<del>false</del> → <ins>true</ins>")
	s.draftChatTest(t)
	s.applySteps(t, "trial", client.Start)
	checkContains(t, s.readPageText("/console/flags"), "active", "experiment trial, true for 0")

	checkSaved(t, s.submitForm(chatPage, press("switch-off")))
	for _, page := range []string{chatPage, "/console/experiments/trial", "/console/experiments/trial/history"} {
		checkContains(t, s.readPageText(page), "trial ⊘ switched off")
	}
}

func TestRestorePage_warnsOfPastSteps(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	rule := newBoolRule("", true)
	rule.Percent, rule.Schedule = new(10.0), []experiment.RolloutStep{{At: daysAgo(3000), Percent: 100}}
	s.putChat(t, rule)
	s.putChat(t)
	checkShows(t, s.get(chatPage+"/restore?version=1"), "Step 1 of rule 1 starts in the past")
}

func TestFlagForm_keepsStepsInARepeatedHour(t *testing.T) {
	t.Parallel()
	api := newService(t)
	api.sendJSON(t, http.MethodPut, "/v1/flags/chat", `{"default": false, "rules": [{"value": true, "percent": 10, "schedule": [
		{"at": "2027-10-31T00:30:11Z", "percent": 60}, {"at": "2027-10-31T01:30:00Z", "percent": 100}]}]}`)
	b := newBrowser(t, api)
	b.cookies["xpd_zone"] = "Europe%2FBerlin"
	checkPageShows(t, b.resubmit(chatPage, b.get(chatPage).Body.String(), nil, http.StatusOK), "There are no changes to save.")
}
