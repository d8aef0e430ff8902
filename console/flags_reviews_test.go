package console_test

import (
	"net/url"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

func TestStartPage_showsExclusionsAndTheirSchedules(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	exclusion := newBoolRule(`country == "US"`, false)
	exclusion.Schedule = []experiment.RolloutStep{{At: time.Now().AddDate(50, 0, 0), Percent: 100}}
	s.putChat(t, exclusion, experiment.FlagRule{Experiment: "trial"})
	s.draftChatTest(t)
	checkShows(t, s.get("/console/experiments/trial/steps/start"), "Excluded by rule 1 of the flag", "whose country is", "“US”",
		"Above the experiment, rule 1 goes from 0 % to 100 %")
}

func TestExperimentPage_revertEndsARestoredRule(t *testing.T) {
	t.Parallel()
	const page, stop = "/console/experiments/trial", "/console/experiments/trial/steps/stop"
	s := newShop(t)
	s.putChat(t)
	s.draftChatTest(t)
	s.applySteps(t, "trial", client.Start, client.Stop)
	s.putChat(t, experiment.FlagRule{Value: experiment.BoolValue(true), Experiment: "trial"})
	checkShows(t, s.get(page), "a restored rule still ships its treatment")

	revert := url.Values{"outcome": {"revert"}}
	checkSaved(t, s.resubmitForm(stop, s.resubmitForm(stop, s.get(stop), revert), revert))
	if rules := s.getChat(t).Rules; len(rules) > 0 {
		t.Errorf("the flag keeps the rules %+v", rules)
	}
}
