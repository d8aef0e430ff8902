package console_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

func TestReview_showsWhatGoesLiveAndRejects(t *testing.T) {
	t.Parallel()
	const page, comment = "/console/experiments/price", "<b>Too low</b>\r\nAsk finance."
	s := newGuardedShop(t)
	_, err := s.store.PutDomain(t.Context(), experiment.Domain{
		Key: "money", Parent: "everyone", Slots: []experiment.SlotRange{{From: 0, To: 5000}}, SecondPerson: true,
	}, 0)
	testkit.NoError(t, err)
	s.createDraft(t, "price", "money", func(d *experiment.Definition) {
		d.Owner, d.Eligible, d.Requires = "Search", `country == "DE"`, []experiment.Requirement{{Experiment: "mine"}}
		d.Ramp = []experiment.RampStep{{At: time.Now().Add(time.Hour), Slots: 500}, {At: time.Now().Add(48 * time.Hour), Slots: 1000}}
		d.Treatments[1].Weight, d.Treatments[1].Values = 3, map[string]experiment.Value{"fee": experiment.IntValue(7)}
		d.Metrics = []experiment.Metric{
			{Key: "buyers", Kind: experiment.MetricConversion, Event: "purchse"},
			{Key: "errors", Kind: experiment.MetricConversion, Event: "error", Guardrail: true},
		}
	})
	approver, owner, viewer := s, s, s
	approver.browser, owner.browser, viewer.browser = s.signInAs(t, "experimenter"), s.signInAs(t, "owner:search"), s.signInAs(t, "viewer")
	plan := []string{
		"2.5 % of all users in the audience are enrolled", "5 % from", `Only users whose country is “DE”`, "Only users in the experiment mine",
		"new : 75 % of enrolled users fee = 7", "Goal: buyers.", "Guardrail: errors.", "A decrease counts as harm and pauses", "No “purchse” event",
	}
	_, section, _ := strings.Cut(approver.readPageText(page), "What goes live with version 1")
	section, _, _ = strings.Cut(section, "Full definition")
	checkContains(t, section, plan...)
	checkOmits(t, viewer.readPageText(page), "Reject version", "Approve version")

	reject := func(version, comment string) url.Values {
		return url.Values{"do": {"reject"}, "version": {version}, "comment": {comment}}
	}
	checkContains(t, approver.submitForm(page+"/agreement", reject("1", " ")).Body.String(), "Your rejection was not recorded", "The comment is required")
	checkContains(t, approver.submitForm(page+"/agreement", reject("2", comment)).Body.String(), "Your rejection was not recorded", "in the meantime")
	checkSaved(t, approver.submitForm(page+"/agreement", reject("1", comment)))
	checkContains(t, approver.readPageText(page), "Approving the version retracts your rejection")
	checkOmits(t, approver.readPageText(page), "Reject version")
	checkSaved(t, owner.submitForm(page+"/agreement", url.Values{"version": {"1"}}))
	checkContains(t, owner.readPageText(page), "token-2 rejected version 1", "<b>Too low</b> Ask finance.", "This version cannot start", "Edit the experiment")
	checkOmits(t, owner.get(page).Body.String(), "/steps/start", "<b>Too low")

	// The next reviewer sees the objection to the earlier version.
	e, err := s.store.Experiment(t.Context(), "price")
	testkit.NoError(t, err)
	_, err = s.store.ReviseExperiment(t.Context(), e.Definition, 0)
	testkit.NoError(t, err)
	checkContains(t, approver.readPageText(page), "rejected the earlier version 1", "Previous reviews", "Reject version 2")
	checkSaved(t, approver.submitForm(page+"/agreement", url.Values{"version": {"2"}}))
	checkContains(t, owner.get(page).Body.String(), "/steps/start")
	checkContains(t, owner.readPageText(page+"/steps/start"), plan...)
}

func TestSteps_explainPauseSwitchOffAndStop(t *testing.T) {
	t.Parallel()
	const steps = "/console/experiments/price/steps/"
	s := newShop(t)
	s.createDraft(t, "price", "", nil)
	s.applySteps(t, "price", client.Start)
	checkContains(t, s.readPageText("/console/experiments/price"), "Ship or stop")
	for _, step := range []string{"pause", "switch-off", "stop"} {
		checkContains(t, s.readPageText(steps+step), "Pause, switch off or stop?", "You can resume later", "when a treatment causes harm", "The run ends permanently")
	}
	if form := readFormValues(t, s.get(steps+"stop").Body.String()); form.Has("outcome") {
		t.Errorf("the first stop preselects the outcome %q", form.Get("outcome"))
	}
	s.applySteps(t, "price", client.Pause)
	checkContains(t, s.get(steps+"stop").Body.String(), steps+"switch-off")
	checkOmits(t, s.get(steps+"stop").Body.String(), steps+"pause")
}

func TestConclusion(t *testing.T) {
	t.Parallel()
	const page, stop, text = "/console/experiments/mine", "/console/experiments/mine/steps/stop", "<i>It won.</i>"
	s := newGuardedShop(t)
	owner, viewer, outsider := s, s, s
	owner.browser, viewer.browser, outsider.browser = s.signInAs(t, "owner:search"), s.signInAs(t, "viewer"), s.signInAs(t, "")
	link, err := s.store.Links().Share(t.Context(), experiment.Link{Experiment: "mine", ExpiresAt: time.Now().Add(time.Hour)})
	testkit.NoError(t, err)
	shared := "/console/shared?link=" + link.Secret
	checkOmits(t, owner.readPageText(page), "Write a conclusion")

	// An invalid conclusion keeps the experiment running, and the form keeps the text.
	long := strings.Repeat("x", 5001)
	checkContains(t, owner.resubmitForm(stop, owner.get(stop), url.Values{"outcome": {"revert"}, "conclusion": {long}}).Body.String(), "Nothing was changed", long)
	checkSaved(t, owner.resubmitForm(stop, owner.get(stop), url.Values{"outcome": {"revert"}, "conclusion": {text}}))
	checkContains(t, owner.readPageText(page), text, "Written by token-1", "Edit conclusion")
	checkOmits(t, owner.get(page).Body.String(), text)
	checkOmits(t, owner.readPageText(stop), "What did you learn")
	checkContains(t, viewer.readPageText(page), text)
	checkOmits(t, viewer.readPageText(page), "Edit conclusion")
	checkContains(t, outsider.readPageText(shared), text)
	checkOmits(t, outsider.readPageText(shared), "token-1", "Edit conclusion")

	w := owner.submitForm(page+"/conclusion", url.Values{"run": {"1"}, "conclusion": {long}})
	if checkContains(t, w.Body.String(), "The conclusion was not saved", long); w.Code != http.StatusUnprocessableEntity {
		t.Errorf("status %d for a text that is too long", w.Code)
	}

	// A form that was loaded before the conclusion was written does not replace the conclusion unnoticed.
	w = owner.submitForm(page+"/conclusion", url.Values{"run": {"1"}, "revision": {"none"}, "conclusion": {"My own text"}})
	checkContains(t, w.Body.String(), "saved another conclusion in the meantime", "It won.", "My own text")
	checkContains(t, owner.readPageText(page), text)
	checkSaved(t, owner.resubmitForm(page+"/conclusion", w, nil))
	checkSaved(t, owner.resubmitForm(page+"/conclusion", owner.get(page), url.Values{"conclusion": {text}}))

	// The conclusion stays with its run, and so does the share link.
	_, err = s.store.StepExperiment(t.Context(), "mine", experiment.Step{NewRun: true}, 0)
	testkit.NoError(t, err)
	checkOmits(t, owner.readPageText(page), text, "Write a conclusion")
	w = owner.submitForm(page+"/conclusion", url.Values{"run": {"1"}, "conclusion": {"It needs a second run."}})
	checkSaved(t, w)
	next, _, _ := strings.Cut(w.Header().Get("Location"), "#")
	checkContains(t, owner.readPageText(next), "The conclusion was saved", "It needs a second run.")
	checkContains(t, outsider.readPageText(shared), "It needs a second run.")
	checkSaved(t, owner.submitForm(page+"/conclusion", url.Values{"run": {"1"}, "do": {"delete"}}))
	checkContains(t, owner.readPageText(page+"?run=1"), "Write a conclusion")
	checkOmits(t, outsider.readPageText(shared), "Conclusion")
}
