package console_test

import (
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

const chatPage = "/console/flags/chat"

// putChat stores the boolean flag chat, whose default is false.
func (s shop) putChat(t *testing.T, rules ...experiment.FlagRule) {
	t.Helper()
	d := experiment.FlagDefinition{Key: "chat", Owner: "Search", Tags: []string{"support"}, Default: experiment.BoolValue(false), Rules: rules}
	_, err := s.store.Flags().Put(t.Context(), d, 0)
	testkit.NoError(t, err)
}

func (s shop) getChat(t *testing.T) experiment.FlagStatus {
	t.Helper()
	f, err := s.store.Flags().Get(t.Context(), "chat")
	testkit.NoError(t, err)
	return f
}

// draftChatTest creates the experiment trial, which tests true against false on the flag chat.
func (s shop) draftChatTest(t *testing.T) {
	t.Helper()
	s.createDraft(t, "trial", "", func(d *experiment.Definition) {
		d.Treatments[0].Values = map[string]experiment.Value{"chat": experiment.BoolValue(false)}
		d.Treatments[1].Key, d.Treatments[1].Values = "new", map[string]experiment.Value{"chat": experiment.BoolValue(true)}
	})
}

func newBoolRule(when string, value bool) experiment.FlagRule {
	return experiment.FlagRule{When: when, Value: experiment.BoolValue(value)}
}

// checkShows checks the HTML of a page, whose entities may be written as plain characters.
func checkShows(t *testing.T, w *httptest.ResponseRecorder, texts ...string) {
	t.Helper()
	_, main, _ := strings.Cut(html.UnescapeString(w.Body.String()), "<main")
	for _, text := range texts {
		if !strings.Contains(strings.ReplaceAll(main, "\u00a0", " "), text) {
			t.Errorf("the page with status %d lacks %q: %s", w.Code, text, main)
		}
	}
}

func press(button string) url.Values { return url.Values{"do": {button}} }

func TestFlagPage_ordersRulesAndExperiments(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.putChat(t, newBoolRule(`country == "US"`, false))
	s.draftChatTest(t)
	checkShows(t, s.get("/console/experiments/trial/steps/start"), `value of the flag <a href="/console/flags/chat">`, "The experiment overrides")
	s.applySteps(t, "trial", client.Start)

	checkSaved(t, s.resubmitForm(chatPage, s.get(chatPage), url.Values{"do": {"save"}, "description": {"Chat"}, "tags": {"support, web"}}))
	if f := s.getChat(t); len(f.Rules) != 1 || len(f.Tags) != 2 {
		t.Errorf("an edit without a move must not position the experiment: %+v", f)
	}
	w := s.resubmitForm(chatPage, s.resubmitForm(chatPage, s.get(chatPage), press("raise-rule:0")), press("preview"))
	checkShows(t, w, "<del><code>true</code></del>", `country == "US"`, "biases the results of")
	w = s.resubmitForm(chatPage, w, press("save"))
	checkShows(t, w, "Nothing was saved, because the change biases")
	checkSaved(t, s.resubmitForm(chatPage, w, url.Values{"do": {"save"}, "accept_bias": {"on"}}))
	if rules := s.getChat(t).Rules; len(rules) != 2 || !rules[1].IsExperiment() {
		t.Fatalf("the experiment is not below the exclusion: %+v", rules)
	}
	checkContains(t, s.readPageText(chatPage), "Rule 1 All users whose country is “US” get false", "Rule 2 Experiment trial")

	const add = "/console/new-experiment?flag=chat"
	checkShows(t, s.get(chatPage), add)
	checkSaved(t, s.resubmitForm(add, s.get(add), press("save")))
	if rules := s.getChat(t).Rules; len(rules) != 3 || rules[1].Experiment != "test_of_chat" {
		t.Errorf("the new experiment is not below the exclusion: %+v", rules)
	}

	for query, found := range map[string]bool{"q=CHAT+trial": true, "tag=Web&owner=Search": true, "q=chat+other": false, "tag=w": false, "status=off": false} {
		if body := s.get("/console/flags?" + query).Body.String(); strings.Contains(body, `href="`+chatPage+`"`) != found {
			t.Errorf("%s: want found = %v, got %s", query, found, body)
		}
	}
}

func TestShipForm_keepsTheLiveRollout(t *testing.T) {
	t.Parallel()
	const page, ship = "/console/experiments/trial", "/console/experiments/trial/steps/stop"
	s := newShop(t)
	s.putChat(t)
	s.draftChatTest(t)
	s.applySteps(t, "trial", client.Start)
	checkShows(t, s.get(page+"/steps/switch-off"), "<del><code>true</code></del>", "<ins><code>false</code></ins>")

	w := s.resubmitForm(ship, s.get(ship), url.Values{"outcome": {"ship:new"}, "percent": {"10"}})
	checkShows(t, w, `id="preview"`)
	w = s.resubmitForm(ship, w, url.Values{"percent": {"20"}})
	if w.Code != http.StatusOK || len(s.getChat(t).Rules) > 0 {
		t.Fatalf("a percentage was shipped without its preview: status %d", w.Code)
	}
	checkSaved(t, s.resubmitForm(ship, w, nil))

	rule := s.getChat(t).Rules[0]
	rule.When, rule.Percent, rule.Schedule = `country != "US"`, new(0.0), []experiment.RolloutStep{{At: time.Now().AddDate(1, 0, 0), Percent: 50}}
	s.putChat(t, rule)
	before := s.getChat(t)
	checkShows(t, s.get(page), "<b>0 %</b>", `country != "US"`)
	w = s.get(ship)
	checkShows(t, w, `value="0"`, "50 % from")
	w = s.resubmitForm(ship, w, nil)
	checkShows(t, w, "No user gets another value")
	checkSaved(t, s.resubmitForm(ship, w, nil))
	if after := s.getChat(t); after.Version != before.Version {
		t.Errorf("confirming the form changed the flag: %+v", after.Rules)
	}

	w = s.resubmitForm(ship, s.get(ship), url.Values{"percent": {"30"}})
	checkShows(t, w, "Up to 30 % of", `country != "US"`)
	checkSaved(t, s.resubmitForm(ship, w, nil))
	s.applySteps(t, "trial", client.Archive)
	checkShows(t, s.get(page), "<b>30 %</b>", chatPage)
	checkOmits(t, s.readPageText(page), "No unit gets a treatment now")
}

func TestSegmentPage_showsAffectedFlags(t *testing.T) {
	t.Parallel()
	const page, list = "/console/segments/vip", "/console/upload/segments/vip"
	s := newShop(t)
	_, err := s.store.PutSegment(t.Context(), experiment.Segment{Key: "vip", Rule: `plan == "gold"`}, 0)
	testkit.NoError(t, err)
	s.putChat(t, newBoolRule(`segment("vip")`, true))
	checkContains(t, s.readPageText(page), "Used by the flag chat")
	checkOmits(t, s.readPageText(page), "Delete this segment")

	w := s.resubmitForm(page, s.get(page), url.Values{"do": {"preview"}, "rule": {`plan == "free"`}})
	checkShows(t, w, `class="notice warn" role="status" id="preview"`, "<ins><code>true</code></ins>", "<ins><code>false</code></ins>")
	checkOmits(t, w.Body.String(), "affects only new units")
	checkSaved(t, s.resubmitForm(page, w, press("save")))
	checkContains(t, s.readPageText(chatPage), "Values changed through the segment vip")

	const restore = page + "/restore?version=1"
	checkShows(t, s.get(page), restore)
	w = s.get(restore)
	checkShows(t, w, chatPage, `<ins>plan == "gold"</ins>`)
	checkSaved(t, s.resubmitForm(restore, w, nil))
	checkShows(t, s.get(restore), "nothing to restore")

	w = s.sendFile(list, "ids.csv", "anna\nbob\n", map[string]string{"do": "list", "type": "user"})
	checkShows(t, w, "IDs added: 2", "ids.csv", `value of the flag <a href="`+chatPage)
	w = s.resubmitForm(list, w, url.Values{"confirm": {"list"}, "ids": {"cleo"}})
	checkShows(t, w, "IDs added: 3")
	checkContains(t, s.readPageText(page), "ID list (0)")
	checkSaved(t, s.resubmitForm(list, w, url.Values{"confirm": {"list"}}))
	checkContains(t, s.readPageText(page), "ID list (3)")

	const domain = "/console/domains/everyone"
	checkShows(t, s.resubmitForm(domain, s.get(domain), url.Values{"do": {"preview"}, "values": {"chat: true"}}), `value of the flag <a href="`+chatPage)
}

func TestGuardedFlag_pagesSayWhatWaitsForApproval(t *testing.T) {
	t.Parallel()
	const upload, segment, restore = "/console/upload/definitions", "/console/segments/vip", chatPage + "/restore?version=1"
	s := newGuardedShop(t)
	_, err := s.store.PutSegment(t.Context(), experiment.Segment{Key: "vip"}, 0)
	testkit.NoError(t, err)
	s.putChat(t, newBoolRule("", true))
	s.putChat(t, newBoolRule(`segment("vip")`, true))
	_, err = s.store.PutDomain(t.Context(), experiment.Domain{Key: experiment.EveryoneDomain, SecondPerson: true}, 0)
	testkit.NoError(t, err)
	author, approver := s.signInAs(t, "experimenter"), s.signInAs(t, "owner:search")

	w := author.sendFile(upload, "a.yaml", "segments: [{key: vip, rule: paying}]\nflags: [{key: chat, owner: Search, default: true}]", nil)
	checkShows(t, w, `value of the flag <a href="`+chatPage, "requires approval")
	w = author.resubmitForm(upload, w, press("apply"))
	checkShows(t, w, "Waiting for approval", "change segment vip", "change flag chat")
	checkOmits(t, w.Body.String(), "Changes applied")

	w = approver.get(chatPage)
	checkShows(t, w, "<ins><code>true</code></ins>", "A change of the segment vip")
	checkShows(t, approver.submitForm(chatPage, url.Values{"do": {"reject"}, "proposal": {"0"}}), "Nothing was rejected")
	checkSaved(t, approver.resubmitForm(chatPage, w, url.Values{"do": {"reject"}, "comment": {"Not <yet>"}}))
	checkShows(t, author.get(chatPage), "Proposal rejected", "Not <yet>", "token-2 had proposed")

	w = author.get(restore)
	checkShows(t, w, "Request approval")
	checkSaved(t, author.resubmitForm(restore, w, nil))
	if f := s.getChat(t); f.Version != 2 || f.Proposal == nil {
		t.Errorf("restoring bypassed the approval: %+v", f)
	}
	checkShows(t, approver.resubmitForm(chatPage, approver.get(chatPage), press("roll-back:0")), "discards the pending proposal by token-2")

	w = author.resubmitForm(segment, author.get(segment), url.Values{"do": {"save"}, "rule": {"true"}})
	if location := w.Header().Get("Location"); !strings.HasPrefix(location, "/console/approvals") {
		t.Errorf("status %d, redirect to %q", w.Code, location)
	}
	checkShows(t, author.get(segment), "is waiting for approval", "Proposal replaced")
}
