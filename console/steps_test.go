package console_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// createDraft creates a draft in a layer of its own, with the treatments old and new.
func (s shop) createDraft(t *testing.T, key, domain string, change func(*experiment.Definition)) {
	t.Helper()
	_, err := s.store.CreateLayer(t.Context(), experiment.Layer{Key: key, UnitType: "user", Domain: domain})
	testkit.NoError(t, err)
	d := experiment.Definition{
		Key: key, Layer: key, Slots: []experiment.SlotRange{{From: 0, To: 1000}},
		Treatments: []experiment.Treatment{{Key: "old", Control: true, Weight: 1}, {Key: "new", Weight: 1}},
	}
	if change != nil {
		change(&d)
	}
	_, err = s.store.CreateExperiment(t.Context(), d)
	testkit.NoError(t, err)
}

func (s shop) applySteps(t *testing.T, key string, steps ...client.Step) client.Experiment {
	t.Helper()
	for _, step := range steps {
		_, err := s.api.MoveExperiment(t.Context(), key, step, 0)
		testkit.NoError(t, err)
	}
	e, err := s.api.Experiment(t.Context(), key)
	testkit.NoError(t, err)
	return e
}

func TestArchive_namesTheShippedTreatment(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.startInOwnLayer(t, "done")
	const page, warning = "/console/experiments/done/steps/archive", "“new” is still shipped"
	s.applySteps(t, "done", client.Stop)
	checkOmits(t, s.readPageText(page), warning)
	_, err := s.api.StopExperiment(t.Context(), "done", experiment.Outcome{Ship: "new"}, 0)
	testkit.NoError(t, err)
	checkContains(t, s.readPageText(page), warning)
}

// In every state, the page offers exactly the steps with which the API would change the experiment.
func TestSteps_matchTheAPI(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	dryRun := experiment.WithNote(t.Context(), experiment.Note{DryRun: true})
	for i, path := range [][]client.Step{
		{},
		{client.SwitchOff},
		{client.Archive},
		{client.Start},
		{client.Start, client.SwitchOff},
		{client.Start, client.Pause},
		{client.Start, client.Pause, client.SwitchOff},
		{client.Start, client.Stop},
		{client.Start, client.Stop, client.SwitchOff},
		{client.Start, client.Stop, client.SwitchOff, client.Archive},
	} {
		key := fmt.Sprint("e", i)
		s.createDraft(t, key, "", nil)
		e := s.applySteps(t, key, path...)
		page := s.get("/console/experiments/" + key).Body.String()
		checkOmits(t, page, "⏻") // Common fonts such as DejaVu have no glyph for this symbol.
		for _, step := range []client.Step{client.Start, client.Pause, client.Resume, client.Stop, client.Archive, client.SwitchOff, client.SwitchOn, client.NewRun} {
			next, err := s.api.MoveExperiment(dryRun, key, step, e.Version)
			if step == client.Stop {
				next, err = s.api.StopExperiment(dryRun, key, experiment.Outcome{Ship: "new"}, e.Version)
			}
			allowed, offered := err == nil && next.Version > e.Version, strings.Contains(page, "/steps/"+string(step)+`"`)
			if allowed != offered {
				t.Errorf("after %v: the API allows %s: %t, the console offers it: %t", path, step, allowed, offered)
			}
		}
	}
}

func TestShipping(t *testing.T) {
	t.Parallel()
	const page, stop = "/console/experiments/price", "/console/experiments/price/steps/stop"
	s := newShop(t)
	_, err := s.store.PutDomain(t.Context(), experiment.Domain{Key: "half", Parent: "everyone", Slots: []experiment.SlotRange{{From: 0, To: 5000}}}, 0)
	testkit.NoError(t, err)
	s.createDraft(t, "price", "half", func(d *experiment.Definition) { d.Eligible = `country == "DE"` })
	s.applySteps(t, "price", client.Start)
	checkContains(t, s.readPageText(stop), `country == "DE"`, "outside the domain half")
	s.applySteps(t, "price", client.Stop)
	checkContains(t, s.readPageText(page), "Ship treatment")

	// The form's default is the tested audience.
	checkSaved(t, s.resubmitForm(stop, s.get(stop), url.Values{"outcome": {"ship:new"}}))
	checkContains(t, s.readPageText(page), "new is shipped to the tested audience")
	checkOmits(t, s.readPageText(page), "is shipped to everyone", "All users get")
	if got, err := s.api.Treatment(t.Context(), client.Unit{Type: "user", ID: "no-country"}, "price"); err != nil || got.Treatment != "" {
		t.Errorf("a unit outside the audience gets %+v, %v", got, err)
	}

	checkSaved(t, s.resubmitForm(stop, s.get(stop), url.Values{"audience": {"everyone"}}))
	checkContains(t, s.readPageText(page), "new is shipped to everyone")

	// Sending the form unchanged changes nothing.
	before := s.applySteps(t, "price")
	checkSaved(t, s.resubmitForm(stop, s.get(stop), nil))
	if after := s.applySteps(t, "price"); after.Outcome != before.Outcome {
		t.Errorf("the outcome changed from %+v to %+v", before.Outcome, after.Outcome)
	}
}

// The page states that units get a treatment only as long as that is true.
func TestOutcomeNotice(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	claims := []string{"is shipped to everyone", "All users get", "units keep their treatments", "Enrolled units keep"}
	for key, c := range map[string]struct {
		outcome  experiment.Outcome
		archived string
	}{"shipped": {experiment.Outcome{Ship: "new"}, "new was shipped until"}, "kept": {experiment.Outcome{Keep: true}, "kept their treatments until"}} {
		page := "/console/experiments/" + key
		s.createDraft(t, key, "", nil)
		s.applySteps(t, key, client.Start)
		_, err := s.api.StopExperiment(t.Context(), key, c.outcome, 0)
		testkit.NoError(t, err)
		s.applySteps(t, key, client.SwitchOff)
		checkContains(t, s.readPageText("/console/experiments?q="+key), "switched off")
		checkOmits(t, s.readPageText(page), claims...)
		s.applySteps(t, key, client.SwitchOn, client.Archive)
		checkContains(t, s.readPageText(page), c.archived)
		checkOmits(t, s.readPageText(page), claims...)
	}
}

func TestSteps_withApproval(t *testing.T) {
	t.Parallel()
	const page = "/console/experiments/outside"
	s := newGuardedShop(t)
	price := map[string]experiment.Value{"price": experiment.IntValue(0)}
	_, err := s.store.PutDomain(t.Context(), experiment.Domain{
		Key: "money", Parent: "everyone", Slots: []experiment.SlotRange{{From: 0, To: 5000}}, SecondPerson: true, Values: price,
	}, 0)
	testkit.NoError(t, err)
	s.createDraft(t, "outside", "", func(d *experiment.Definition) { d.Treatments[1].Values = price })
	_, err = s.store.StepExperiment(t.Context(), "outside", experiment.Step{SwitchOff: true}, 0)
	testkit.NoError(t, err)
	s.browser = s.signInAs(t, "experimenter")
	checkContains(t, s.readPageText(page), "sets the parameter price , which requires approval in the domain money", "uses purchase conversion", "Approve version 2")

	// Switching a draft on assigns no treatments, so only the start requires the approval.
	links := s.get(page).Body.String()
	checkContains(t, links, "/steps/switch-on")
	checkOmits(t, links, "/steps/start")
}

func TestSwitchOn_namesTheShippedTreatment(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.createDraft(t, "price", "", nil)
	s.applySteps(t, "price", client.Start, client.SwitchOff)
	_, err := s.api.StopExperiment(t.Context(), "price", experiment.Outcome{Ship: "new"}, 0)
	testkit.NoError(t, err)
	page := s.readPageText("/console/experiments/price/steps/switch-on")
	checkContains(t, page, "ships new to everyone")
	checkOmits(t, page, "its previous treatment")
}

func TestSteps_warnAboutDependentExperiments(t *testing.T) {
	t.Parallel()
	const warning = "the experiment upsell requires gift"
	s := newShop(t)
	s.createDraft(t, "gift", "", nil)
	s.createDraft(t, "upsell", "", func(d *experiment.Definition) { d.Requires = []experiment.Requirement{{Experiment: "gift"}} })
	s.applySteps(t, "gift", client.Start)
	s.applySteps(t, "upsell", client.Start)
	shipped, err := s.api.StopExperiment(t.Context(), "gift", experiment.Outcome{Ship: "new"}, 0)
	testkit.NoError(t, err)
	checkOmits(t, strings.Join(shipped.Warnings, "\n"), warning)
	_, err = s.api.StopExperiment(t.Context(), "upsell", experiment.Outcome{Ship: "new", TestedAudience: true}, 0)
	testkit.NoError(t, err)
	for _, step := range []string{"archive", "switch-off"} {
		checkContains(t, s.readPageText("/console/experiments/gift/steps/"+step), warning)
	}
	archived, err := s.api.MoveExperiment(t.Context(), "gift", client.Archive, 0)
	testkit.NoError(t, err)
	checkContains(t, strings.Join(archived.Warnings, "\n"), warning)
}
