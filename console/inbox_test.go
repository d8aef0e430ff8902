package console_test

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

func TestInbox_approverSeesTheImpactAndDecides(t *testing.T) {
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
	checkOmits(t, viewer.readPageText(page), "Request 1")

	requestShipping()
	checkContains(t, approver.readPageText(page), "Request 1", "It won", "value of the flag chat", "Approve and apply")
	checkOmits(t, author.readPageText(page), "Approve and apply")
	checkOmits(t, viewer.readPageText(page), "Approve and apply", "Reject change", "Withdraw change")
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

func TestInbox_listsAndDecidesAllThreeTypes(t *testing.T) {
	t.Parallel()
	const page = "/console/approvals"
	s := newGuardedShop(t)
	s.putChat(t)
	_, err := s.store.Flags().Put(t.Context(), experiment.FlagDefinition{Key: "map", Owner: "Search", Default: experiment.BoolValue(false), Rules: []experiment.FlagRule{newBoolRule("", true)}}, 0)
	testkit.NoError(t, err)
	_, err = s.store.PutDomain(t.Context(), experiment.Domain{Key: experiment.EveryoneDomain, SecondPerson: true}, 0)
	testkit.NoError(t, err)
	sendAsOwner := func(method, path, body string) {
		r := httptest.NewRequestWithContext(t.Context(), method, path, strings.NewReader(body))
		r.Header.Set("Authorization", "Bearer owner:search")
		r.Header.Set("Content-Type", "application/json")
		s.ServeHTTP(httptest.NewRecorder(), r)
	}
	propose := func(when string) (id string) {
		sendAsOwner(http.MethodPut, "/v1/flags/chat?reason=Beta", `{"owner":"Search","default":false,"rules":[{"when":"`+when+`","value":true}]}`)
		return strconv.FormatInt(s.getChat(t).Proposal.ID, 10)
	}
	replaced, proposal := propose("vip"), propose("staff")
	sendAsOwner(http.MethodPost, "/v1/flags/map/switch-off", "")
	sendAsOwner(http.MethodPost, "/v1/flags/map/switch-on?reason=Fixed", "")
	approver, author, viewer := s, s, s
	approver.browser, author.browser, viewer.browser = s.signInAs(t, "experimenter"), s.signInAs(t, "owner:search"), s.signInAs(t, "viewer")
	checkCount := func(user shop, want string) {
		t.Helper()
		if got := regexp.MustCompile(`\d+`).FindString(user.get(page + "/count").Body.String()); got != want {
			t.Errorf("the counter shows %q, want %q", got, want)
		}
	}
	checkCount(approver, "4")
	checkCount(author, "1") // The owner may approve the team's draft, but not the owner's own changes.
	checkCount(viewer, "")
	checkContains(t, approver.get("/console/flags").Body.String(), `data-counter="/console/approvals/count"`)
	checkContains(t, approver.readPageText(page), "Request 1: change of the flag map", "Fixed", "Change of the flag chat", "Beta", "staff",
		"Version 1 of the experiment mine_draft", "Version 1 of the experiment theirs_draft", "a plan of ours", "of all users are enrolled")
	checkContains(t, author.readPageText(page), "Waiting for someone else 3", "Withdraw change")
	checkOmits(t, viewer.readPageText(page), "Approve", "Reject", "Withdraw", "your approval")
	if got := approver.get("/console/experiments?approval=mine").Header().Get("Location"); got != page {
		t.Errorf("the former filter leads to %q", got)
	}

	decide := func(button, itemType, key, id, comment string) *httptest.ResponseRecorder {
		return approver.submitForm(page, url.Values{"do": {button}, "type": {itemType}, "key": {key}, "id": {id}, "reason": {comment}})
	}
	checkShows(t, decide("reject", "proposal", "chat", replaced, ""), "Nothing was rejected")
	checkShows(t, decide("approve", "proposal", "chat", replaced, ""), "no pending proposal")
	checkShows(t, decide("reject", "version", "theirs_draft", "1", ""), "write a comment")
	checkShows(t, decide("approve", "version", "mine_draft", "7", ""), "Another user")
	checkCount(approver, "4")
	checkSaved(t, decide("approve", "proposal", "chat", proposal, ""))
	checkSaved(t, decide("approve", "request", "map", "1", ""))
	checkSaved(t, decide("approve", "version", "mine_draft", "1", ""))
	checkSaved(t, decide("reject", "version", "theirs_draft", "1", "Add a guardrail"))
	checkCount(approver, "")
	checkContains(t, approver.readPageText(page), "Nothing is waiting for your approval", "An approver has rejected this version")
	if rules := s.getChat(t).Rules; len(rules) != 1 || rules[0].When != "staff" {
		t.Errorf("after the approval, the flag has the rules %+v", rules)
	}
}
