package console_test

import (
	"net/url"
	"testing"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

func TestCopyExperiment_isPlacedBesideTheOriginal(t *testing.T) {
	t.Parallel()
	const page = "/console/new-experiment?copy=trial"
	s := newShop(t)
	s.putChat(t, newBoolRule(`country == "US"`, false), newBoolRule(`plan == "staff"`, true), experiment.FlagRule{Experiment: "trial"}, newBoolRule("", true))
	s.draftChatTest(t)
	s.applySteps(t, "trial", client.Start)
	checkSaved(t, s.resubmitForm(page, s.get(page), url.Values{"do": {"save"}, "name": {"Again"}}))
	if rules := s.getChat(t).Rules; len(rules) != 5 || rules[2].Experiment != "trial" || rules[3].Experiment != "again" {
		t.Errorf("the copy does not follow the original: %+v", rules)
	}
}

func TestRestoreFlag_asksForConsentToABias(t *testing.T) {
	t.Parallel()
	const page = chatPage + "/restore?version=1"
	s := newShop(t)
	s.putChat(t)
	s.putChat(t, newBoolRule(`country == "US"`, false), experiment.FlagRule{Experiment: "trial"})
	s.draftChatTest(t)
	s.applySteps(t, "trial", client.Start)
	w := s.resubmitForm(page, s.get(page), nil)
	if checkShows(t, w, "Nothing was saved", "position of the experiment trial is kept"); s.getChat(t).Version != 2 {
		t.Fatal("the version was restored without consent")
	}
	checkSaved(t, s.resubmitForm(page, w, url.Values{"accept_bias": {"on"}}))
	if rules := s.getChat(t).Rules; len(rules) != 1 || !rules[0].IsExperiment() {
		t.Errorf("the rules are %+v, want only the position", rules)
	}
}

func TestFlagPage_outdatedPageSwitchesOffButNotOn(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.putChat(t)
	s.putChat(t, newBoolRule("", true))
	checkShows(t, s.get(chatPage), `name="version" value="2"`)
	checkSaved(t, s.submitForm(chatPage, url.Values{"do": {"switch-off"}, "version": {"1"}}))
	for _, button := range []string{"switch-on", "delete"} {
		if s.submitForm(chatPage, url.Values{"do": {button}, "version": {"2"}}); !s.getChat(t).SwitchedOff {
			t.Fatalf("%s has succeeded on an outdated page", button)
		}
	}
	checkSaved(t, s.submitForm(chatPage, url.Values{"do": {"switch-on"}, "version": {"3"}}))
}

func TestFlagPage_editsAndKeepsSafeValues(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.putChat(t)
	checkShows(t, s.resubmitForm(chatPage, s.get(chatPage), url.Values{"safe_values": {"off"}}), "Must be true or false")
	for _, input := range []url.Values{{"safe_values": {"false\r\n"}}, {"description": {"Live chat"}}} {
		checkSaved(t, s.resubmitForm(chatPage, s.resubmitForm(chatPage, s.get(chatPage), input), press("save")))
		if got := s.getChat(t).SafeValues; len(got) != 1 || got[0] != experiment.BoolValue(false) {
			t.Errorf("after %v, the safe values are %v", input, got)
		}
	}
}
