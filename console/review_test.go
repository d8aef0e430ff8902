package console_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

func TestReview_showsWhatGoesLiveAndRejects(t *testing.T) {
	t.Parallel()
	const page, comment = "/console/experiments/price", "<b>Too low</b>\r\nAsk finance."
	s := guardedShop(t)
	_, err := s.store.PutDomain(t.Context(), experiment.Domain{
		Key: "money", Parent: "everyone", Slots: []experiment.SlotRange{{From: 0, To: 5000}}, SecondPerson: true,
	}, 0)
	check(t, err)
	s.draft(t, "price", "money", func(d *experiment.Definition) {
		d.Owner, d.Eligible, d.Requires = "Search", `country == "DE"`, []experiment.Requirement{{Experiment: "mine"}}
		d.Ramp = []experiment.RampStep{{At: time.Now().Add(time.Hour), Slots: 500}, {At: time.Now().Add(48 * time.Hour), Slots: 1000}}
		d.Treatments[1].Weight, d.Treatments[1].Values = 3, map[string]experiment.Value{"fee": experiment.IntValue(7)}
		d.Metrics = []experiment.Metric{
			{Key: "buyers", Kind: experiment.MetricConversion, Event: "purchse"},
			{Key: "errors", Kind: experiment.MetricConversion, Event: "error", Guardrail: true},
		}
	})
	approver, owner, viewer := s, s, s
	approver.browser, owner.browser, viewer.browser = s.signedIn(t, "experimenter"), s.signedIn(t, "owner:search"), s.signedIn(t, "viewer")
	plan := []string{
		"2.5 % of all users in the audience are enrolled", "5 % from", `Only users who match country == "DE"`, "Only users in the experiment mine",
		"new : 75 % of enrolled users fee = 7", "Goal: buyers.", "Guardrail: errors.", "A decrease counts as harm and pauses", "No “purchse” event",
	}
	_, section, _ := strings.Cut(approver.read(page), "What goes live with version 1")
	section, _, _ = strings.Cut(section, "Full definition")
	has(t, section, plan...)
	lacks(t, viewer.read(page), "Reject version", "Approve version")

	reject := func(version, comment string) url.Values {
		return url.Values{"do": {"reject"}, "version": {version}, "comment": {comment}}
	}
	has(t, approver.send(page+"/agreement", reject("1", " ")).Body.String(), "Your rejection was not recorded", "The comment is required")
	has(t, approver.send(page+"/agreement", reject("2", comment)).Body.String(), "Your rejection was not recorded", "in the meantime")
	saved(t, approver.send(page+"/agreement", reject("1", comment)))
	has(t, approver.read(page), "Approving the version retracts your rejection")
	lacks(t, approver.read(page), "Reject version")
	saved(t, owner.send(page+"/agreement", url.Values{"version": {"1"}}))
	has(t, owner.read(page), "token-2 rejected version 1", "<b>Too low</b> Ask finance.", "This version cannot start", "Edit the experiment")
	lacks(t, owner.get(page).Body.String(), "/steps/start", "<b>Too low")

	// The next reviewer sees the objection to the earlier version.
	e, err := s.store.Experiment(t.Context(), "price")
	check(t, err)
	_, err = s.store.ReviseExperiment(t.Context(), e.Definition, 0)
	check(t, err)
	has(t, approver.read(page), "rejected the earlier version 1", "Previous reviews", "Reject version 2")
	saved(t, approver.send(page+"/agreement", url.Values{"version": {"2"}}))
	has(t, owner.get(page).Body.String(), "/steps/start")
	has(t, owner.read(page+"/steps/start"), plan...)
}

func TestSteps_explainTheWaysToHalt(t *testing.T) {
	t.Parallel()
	const steps = "/console/experiments/price/steps/"
	s := newShop(t)
	s.draft(t, "price", "", nil)
	s.move(t, "price", client.Start)
	has(t, s.read("/console/experiments/price"), "Ship or stop")
	for _, step := range []string{"pause", "switch-off", "stop"} {
		has(t, s.read(steps+step), "Pause, switch off or stop?", "You can resume later", "when a treatment causes harm", "The run ends permanently")
	}
	if form := controls(t, s.get(steps+"stop").Body.String()); form.Has("outcome") {
		t.Errorf("the first stop preselects the outcome %q", form.Get("outcome"))
	}
	s.move(t, "price", client.Pause)
	has(t, s.get(steps+"stop").Body.String(), steps+"switch-off")
	lacks(t, s.get(steps+"stop").Body.String(), steps+"pause")
}

func TestConclusion(t *testing.T) {
	t.Parallel()
	const page, stop, text = "/console/experiments/mine", "/console/experiments/mine/steps/stop", "<i>It won.</i>"
	s := guardedShop(t)
	owner, viewer, outsider := s, s, s
	owner.browser, viewer.browser, outsider.browser = s.signedIn(t, "owner:search"), s.signedIn(t, "viewer"), s.signedIn(t, "")
	link, err := s.store.Links().Share(t.Context(), experiment.Link{Experiment: "mine", ExpiresAt: time.Now().Add(time.Hour)})
	check(t, err)
	shared := "/console/shared?link=" + link.Secret
	lacks(t, owner.read(page), "Write a conclusion")

	// An invalid conclusion keeps the experiment running, and the form keeps the text.
	long := strings.Repeat("x", 5001)
	has(t, owner.answer(stop, owner.get(stop), url.Values{"outcome": {"revert"}, "conclusion": {long}}).Body.String(), "Nothing was changed", long)
	saved(t, owner.answer(stop, owner.get(stop), url.Values{"outcome": {"revert"}, "conclusion": {text}}))
	has(t, owner.read(page), text, "Written by token-1", "Edit conclusion")
	lacks(t, owner.get(page).Body.String(), text)
	lacks(t, owner.read(stop), "What did you learn")
	has(t, viewer.read(page), text)
	lacks(t, viewer.read(page), "Edit conclusion")
	has(t, outsider.read(shared), text)
	lacks(t, outsider.read(shared), "token-1", "Edit conclusion")

	w := owner.send(page+"/conclusion", url.Values{"run": {"1"}, "conclusion": {long}})
	if has(t, w.Body.String(), "The conclusion was not saved", long); w.Code != http.StatusUnprocessableEntity {
		t.Errorf("status %d for a text that is too long", w.Code)
	}

	// A form that was loaded before the conclusion was written does not replace the conclusion unnoticed.
	w = owner.send(page+"/conclusion", url.Values{"run": {"1"}, "revision": {"none"}, "conclusion": {"My own text"}})
	has(t, w.Body.String(), "saved another conclusion in the meantime", "It won.", "My own text")
	has(t, owner.read(page), text)
	saved(t, owner.answer(page+"/conclusion", w, nil))
	saved(t, owner.answer(page+"/conclusion", owner.get(page), url.Values{"conclusion": {text}}))

	// The conclusion stays with its run, and so does the share link.
	_, err = s.store.StepExperiment(t.Context(), "mine", experiment.Step{NewRun: true}, 0)
	check(t, err)
	lacks(t, owner.read(page), text, "Write a conclusion")
	w = owner.send(page+"/conclusion", url.Values{"run": {"1"}, "conclusion": {"It needs a second run."}})
	saved(t, w)
	next, _, _ := strings.Cut(w.Header().Get("Location"), "#")
	has(t, owner.read(next), "The conclusion was saved", "It needs a second run.")
	has(t, outsider.read(shared), "It needs a second run.")
	saved(t, owner.send(page+"/conclusion", url.Values{"run": {"1"}, "do": {"delete"}}))
	has(t, owner.read(page+"?run=1"), "Write a conclusion")
	lacks(t, outsider.read(shared), "Conclusion")
}
