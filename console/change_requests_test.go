package console_test

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

func TestChangeRequests_approverSeesTheImpactAndDecides(t *testing.T) {
	t.Parallel()
	const page = "/console/change-requests"
	s := newGuardedShop(t)
	_, err := s.store.Flags().Put(t.Context(), experiment.FlagDefinition{Key: "chat", Owner: "Search", Default: experiment.BoolValue(false)}, 0)
	testkit.NoError(t, err)
	e, err := s.store.Experiment(t.Context(), "mine")
	testkit.NoError(t, err)
	e.Treatments[1].Values = map[string]experiment.Value{"chat": experiment.BoolValue(true)}
	_, err = s.store.ReviseExperiment(t.Context(), e.Definition, 0)
	testkit.NoError(t, err)
	_, err = s.store.PutDomain(t.Context(), experiment.Domain{Key: experiment.EveryoneDomain, SecondPerson: true}, 0)
	testkit.NoError(t, err)
	requestShipping := func() {
		body := strings.NewReader(`{"treatment":"` + e.Treatments[1].Key + `","percent":25}`)
		r, w := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/v1/experiments/mine/ship?reason=It+won", body), httptest.NewRecorder()
		r.Header.Set("Authorization", "Bearer owner:search")
		r.Header.Set("Content-Type", "application/json")
		s.ServeHTTP(w, r)
		checkContains(t, w.Body.String(), "stored as change request")
	}
	approver, author, viewer := s, s, s
	approver.browser, author.browser, viewer.browser = s.signInAs(t, "experimenter"), s.signInAs(t, "owner:search"), s.signInAs(t, "viewer")
	checkContains(t, viewer.readPageText(page), "No change request is waiting")

	requestShipping()
	checkContains(t, approver.readPageText(page), "Request 1", "It won", "value of the flag chat", "Approve and apply")
	checkOmits(t, author.readPageText(page), "Approve and apply")
	checkOmits(t, viewer.readPageText(page), "Approve and apply", "Reject change", "Withdraw request")
	checkContains(t, author.submitForm(page, url.Values{"do": {"approve"}, "id": {"1"}}).Body.String(), "your own change request")
	checkSaved(t, approver.submitForm(page, url.Values{"do": {"reject"}, "id": {"1"}, "reason": {"Wait a week"}}))
	checkContains(t, author.readPageText(page), "rejected by token-2", "Wait a week")

	const ship = "/console/experiments/mine/steps/stop"
	w := author.resubmitForm(ship, author.get(ship), url.Values{"outcome": {"ship:" + e.Treatments[1].Key}, "percent": {"25"}, "conclusion": {"A clear win"}})
	checkShows(t, author.resubmitForm(ship, w, nil), "The decision is waiting for approval", "save the conclusion after the approval", "A clear win")
	w = approver.submitForm(page, url.Values{"do": {"approve"}, "id": {"2"}})
	checkSaved(t, w)
	checkShows(t, approver.get(w.Header().Get("Location")), "The change was approved and applied.")
	if f, err := s.store.Flags().Get(t.Context(), "chat"); err != nil || len(f.Rules) != 1 || *f.Rules[0].Percent != 25 {
		t.Errorf("after the approval, the flag has the rules %+v, error %v", f.Rules, err)
	}
}
