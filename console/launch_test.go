package console_test

import (
	"html"
	"net/url"
	"slices"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

func (s shop) previewExperiment(form url.Values) string {
	form.Set("do", "preview")
	s.get("/console/new-experiment")
	return normalizeText(html.UnescapeString(tags.ReplaceAllString(s.submitForm("/console/new-experiment", newExperimentForm(form)).Body.String(), " ")))
}

// Every page before the start shows the metrics, the analysis method and the real share of traffic.
func TestLaunchSummary(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	_, err := s.store.PutDomain(t.Context(), experiment.Domain{Key: "half", Parent: "everyone", Slots: []experiment.SlotRange{{From: 0, To: 5000}}}, 0)
	testkit.NoError(t, err)
	s.importEvents(t, newPurchase("ann", "first", daysAgo(1), 1000, "EUR"))
	tomorrow := time.Now().Add(24 * time.Hour)
	s.createDraft(t, "typo", "half", func(d *experiment.Definition) {
		d.PlannedUnits, d.Ramp = 2000, []experiment.RampStep{{At: tomorrow, Slots: 500}, {At: tomorrow.Add(time.Hour), Slots: 1000}}
		d.Metrics = []experiment.Metric{
			{Key: "buyers", Kind: experiment.MetricConversion, Event: "purchse"},
			{Key: "err", Name: "Errors", Kind: experiment.MetricCount, Event: "purchase", Guardrail: true},
		}
	})
	for name, page := range map[string]string{
		"draft": s.readPageText("/console/experiments/typo"),
		"start": s.readPageText("/console/experiments/typo/steps/start"),
		"preview": s.previewExperiment(url.Values{
			"domain": {"half"}, "slots": {"10"}, "planned_units": {"2000"}, "metrics[0].event": {"purchse"},
			"ramp[0].at": {"2090-05-04T08:00"}, "ramp[0].slots": {"5"}, "ramp[1].at": {"2090-05-05T08:00"}, "ramp[1].slots": {"10"},
			"metrics[1].key": {"err"}, "metrics[1].name": {"Errors"}, "metrics[1].kind": {"count"}, "metrics[1].event": {"purchase"}, "metrics[1].role": {"guardrail"},
		}),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			checkContains(t, page, "Goal: buyers", "Guardrail: Errors", "A decrease counts as harm", "No “purchse” event has been received", "a sample size of 2,000", "2.5 % of all users")
			checkOmits(t, page, "10 % of all users", "No “purchase” event")
		})
	}
	checkContains(t, s.readPageText("/console/experiments"), "2.5 % of users")
}

func TestValues_areNotChangedSilently(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	form := url.Values{"treatments[0].values": {"zip: 12345"}, "treatments[1].values": {"version: 1.10\nprice: 9.5\nzip: 01234\nsku: 12345678901234567891"}}
	page := s.previewExperiment(form)
	checkContains(t, page, "1.10 is saved as the number 1.1", "zip is a number in old and a string in new", `sku: "12345678901234567891"`, `zip: "01234"`)
	checkOmits(t, page, "9.5 is saved")

	form.Set("do", "save")
	checkSaved(t, s.submitForm("/console/new-experiment", newExperimentForm(form)))
	if got := s.applySteps(t, "fresh").Treatments[1].Values["sku"].Any(); got != "12345678901234567891" {
		t.Errorf("the id is stored as %v", got)
	}
	checkContains(t, s.readPageText("/console/experiments/fresh"), "zip is a number in old and a string in new")
}

func TestList_showsHarmAndDownloadsResults(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	d := s.startInOwnLayer(t, "checkout",
		experiment.Metric{Key: "buyers", Kind: experiment.MetricConversion, Event: "purchase"},
		experiment.Metric{Key: "load", Kind: experiment.MetricCount, Event: "purchase", Guardrail: true, LowerIsBetter: true})
	d.Name, d.Description, d.Owner = "New checkout", "fewer steps", "Payments"
	_, err := s.store.ReviseExperiment(t.Context(), d, 0)
	testkit.NoError(t, err)
	s.exposeUsers(t, "checkout", "old", daysAgo(2), 400, 40)
	s.exposeUsers(t, "checkout", "new", daysAgo(2), 400, 200)

	// No page has been opened yet, so no result is cached.
	file := s.downloadCSV(t, "/console/experiments?download=experiments.csv")
	for name, want := range map[string]string{
		"Experiment": "New checkout", "Key": "checkout", "Owner": "Payments", "Description": "fewer steps", "State": "running", "Exposed": "800", "Harmed guardrails": "load",
	} {
		if i := slices.Index(file[0], name); i < 0 || file[1][i] != want {
			t.Errorf("want %q in the column %s of %q", want, name, file)
		}
	}

	checkContains(t, s.readPageText("/console/experiments?part=1"), "harms load")
	s.applySteps(t, "checkout", client.Stop)
	checkContains(t, s.readPageText("/console/overview/lessons?wait=1"), "harms load", "won but harmed a guardrail 1")
	checkContains(t, s.readPageText("/console/experiments"), "harms load")
}
