package console_test

import (
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// The customer page computes order totals by the same rules as reports.
func TestCustomer_browserCannotCancelOrder(t *testing.T) {
	t.Parallel()
	api := newService(t)
	_, err := api.store.Record(t.Context(), []experiment.Event{{
		ID: experiment.EventID{9}, Unit: experiment.Unit{Type: "user", ID: "ann"}, OccurredAt: began.Add(4 * time.Hour),
		Type: "purchase", ItemsTotal: new(int64(0)), Currency: "EUR", Order: "A1", Sender: experiment.SenderUnsignedPage,
	}})
	testkit.NoError(t, err)
	checkPageShows(t, newBrowser(t, api).get("/console/customers?type=user&id=ann").Body.String(), "12.99 EUR", "partly refunded", "ignored because a more trusted sender")
}

func TestCustomer_orderWithANewCurrencyIsListedOnce(t *testing.T) {
	t.Parallel()
	api := newService(t)
	e := experiment.Event{Unit: experiment.Unit{Type: "user", ID: "ann"}, Type: "purchase", Order: "B2"}
	first, corrected := e, e
	first.ID, first.OccurredAt, first.ItemsTotal, first.Currency = experiment.EventID{90}, began.Add(-2*time.Hour), new(int64(7700)), "EUR"
	corrected.ID, corrected.OccurredAt, corrected.ItemsTotal, corrected.Currency = experiment.EventID{91}, began.Add(-time.Hour), new(int64(8800)), "USD"
	_, err := api.store.Record(t.Context(), []experiment.Event{first, corrected})
	testkit.NoError(t, err)
	page := strings.ReplaceAll(newBrowser(t, api).get("/console/customers?type=user&id=ann").Body.String(), "\u00a0", " ")
	if euros, dollars := strings.Count(page, "77.00 EUR"), strings.Count(page, "88.00 USD"); euros != 1 || dollars != 2 {
		t.Errorf("the page has the first total %d times and the correction %d times, want both in the timeline and the correction as the order", euros, dollars)
	}
}

// The customer page shows the treatment that the application currently gets, once for each experiment.
func TestCustomer_currentTreatments(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	for key, step := range map[string]experiment.Step{
		"shipped": {To: experiment.StateStopped, Outcome: experiment.Outcome{Ship: "new"}}, "stopped": {To: experiment.StateStopped}, "again": {NewRun: true},
	} {
		s.startInOwnLayer(t, key)
		s.importExposures(t, key, "old", daysAgo(2), "ann")
		_, err := s.store.StepExperiment(t.Context(), key, step, 0)
		testkit.NoError(t, err)
	}
	s.importExposures(t, "again", "new", daysAgo(1), "ann")
	gets, _, _ := strings.Cut(s.readPageText("/console/customers?id=ann"), "Timeline")
	checkContains(t, gets, "again new The unit was randomly assigned to this treatment", "stopped none The experiment was stopped.", "shipped new The experiment has ended, and this treatment was shipped to everyone.")
	checkOmits(t, gets, "old")
}
