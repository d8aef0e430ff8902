package console_test

import (
	"net/url"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

func TestChangedVerdict(t *testing.T) {
	t.Parallel()
	const page, stop, warning = "/console/experiments/mine", "/console/experiments/mine/steps/stop", "The verdict has changed since"
	s := newGuardedShop(t)
	owner, outsider := s, s
	owner.browser, outsider.browser = s.signInAs(t, "owner:search"), s.signInAs(t, "")
	link, err := s.store.Links().Share(t.Context(), experiment.Link{Experiment: "mine", ExpiresAt: time.Now().Add(time.Hour)})
	testkit.NoError(t, err)
	shared := "/console/shared?link=" + link.Secret
	control := s.exposeUsers(t, "mine", "old", daysAgo(1), 600, 60)
	s.exposeUsers(t, "mine", "new", daysAgo(1), 600, 300)
	checkSaved(t, owner.resubmitForm(stop, owner.get(stop), url.Values{"outcome": {"revert"}, "conclusion": {"It won."}}))
	checkOmits(t, owner.readPageText(page), warning)

	var late []experiment.Event
	for _, id := range control[60:300] {
		late = append(late, newPurchase(id, "first", daysAgo(1), 1000, "EUR"))
	}
	s.importEvents(t, late...)
	for _, text := range []string{owner.readPageText(page), outsider.readPageText(shared)} {
		checkContains(t, text, warning+" the conclusion was written", "Then: new wins on buyers", "Now: no winner on buyers")
	}
	checkSaved(t, owner.submitForm(page+"/conclusion", url.Values{"run": {"1"}, "conclusion": {"Late orders have removed the effect."}}))
	checkOmits(t, outsider.readPageText(shared), warning)
}

func TestBiasedResult_hasNoGreenVerdict(t *testing.T) {
	t.Parallel()
	const page = "/console/experiments/biased?wait=1"
	s := newShop(t)
	d := s.startInOwnLayer(t, "biased", newBuyersMetric())
	s.exposeUsers(t, "biased", "old", daysAgo(1), 600, 60)
	s.exposeUsers(t, "biased", "new", daysAgo(1), 600, 300)
	checkShows(t, s.get(page), `class="label better"`)
	d.Treatments[1].Values = map[string]experiment.Value{"columns": experiment.IntValue(4)}
	_, err := s.store.ReviseExperiment(experiment.WithNote(t.Context(), experiment.Note{AcceptBias: true}), d, 0)
	testkit.NoError(t, err)
	checkContains(t, s.readPageText(page), "Unreliable result", "better (unreliable)")
	checkOmits(t, s.get(page).Body.String(), `class="label better"`)
}
