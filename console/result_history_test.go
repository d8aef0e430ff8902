package console_test

import (
	"context"
	"html"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

func withAuthor(t *testing.T, author, reason string) context.Context {
	t.Helper()
	return experiment.WithNote(t.Context(), experiment.Note{Author: author, Reason: reason})
}

func TestResult_showsTheKillSwitchOfAFlag(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	const page, list = "/console/experiments/outage", "/console/experiments?wait=1"
	_, err := s.store.Flags().Put(t.Context(), experiment.FlagDefinition{Key: "chat", Default: experiment.BoolValue(false)}, 0)
	testkit.NoError(t, err)
	d := s.startInOwnLayer(t, "outage", newBuyersMetric())
	d.Treatments[1].Values = map[string]experiment.Value{"chat": experiment.BoolValue(true)}
	_, err = s.store.ReviseExperiment(t.Context(), d, 0)
	testkit.NoError(t, err)
	s.exposeUsers(t, "outage", "old", daysAgo(2), 500, 40)
	ids := s.exposeUsers(t, "outage", "new", daysAgo(2), 500, 90)
	checkContains(t, s.readPageText(list), "running", "healthy")

	_, err = s.store.Flags().SetKillSwitch(withAuthor(t, "anna", "chat is down"), "chat", true)
	testkit.NoError(t, err)
	checkContains(t, s.readPageText(list), "switched off", "kill switch active")
	s.importEvents(t, newPurchase(ids[499], "during", time.Now(), 1000, "EUR"))
	_, err = s.store.Flags().SetKillSwitch(t.Context(), "chat", false)
	testkit.NoError(t, err)
	checkContains(t, s.readPageText(list), "running", "diluted by a kill switch")
	checkContains(t, s.readPageText(page+"?wait=1"), "91 of 500", "The kill switch of the flag chat was active for", "1 health warning")
	checkContains(t, s.readPageText(page+"?wait=1&tab=health"), "Kill switch ! warning", "The flag chat was switched off from", "by anna: chat is down.")
	checkContains(t, s.readPageText(page+"?wait=1&tab=setup"), "Switched off by the flag chat", "by anna, until", "chat is down")

	link := regexp.MustCompile(`href="([^"]*before=[^"]*)"`).FindStringSubmatch(s.get(page + "?wait=1&tab=health").Body.String())
	before := s.readPageText(html.UnescapeString(link[1]) + "&wait=1")
	checkContains(t, before, "90 of 500", "exploratory", "users that were first exposed before")
	checkOmits(t, before, "The kill switch of")
}

func TestResult_dateRangeAndAbsoluteDifferences(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	_, err := s.store.CreateLayer(t.Context(), experiment.Layer{Key: "range", UnitType: "user"})
	testkit.NoError(t, err)
	s.startExperiment(t, experiment.Definition{
		Key: "range", Layer: "range", SignificanceLevel: 0.01,
		Metrics:    []experiment.Metric{newBuyersMetric(), {Key: "sales", Kind: experiment.MetricSales, Event: "purchase", Observed: true}},
		Treatments: []experiment.Treatment{{Key: "old", Control: true, Weight: 1}, {Key: "new", Weight: 1}},
	})
	s.exposeUsers(t, "range", "old", daysAgo(4), 700, 70)
	s.exposeUsers(t, "range", "new", daysAgo(4), 700, 86)
	s.exposeUsers(t, "range", "old", daysAgo(2), 300, 30)
	late := s.exposeUsers(t, "range", "new", daysAgo(2), 300, 60)
	const page = "/console/experiments/range?wait=1"
	// A separate implementation in Python gives -0.78897 to 10.01365 points.
	checkContains(t, s.readPageText(page+"&difference=absolute"), "significance level 1 %", "99 % confidence interval", "+4.6 points", "-0.789 points to +10 points")
	for _, path := range []string{page, "/console/experiments/range/history?wait=1", "/console/experiments/range/breakdown?days=7&wait=1"} {
		checkContains(t, s.readPageText(path), "99 % confidence interval")
		checkOmits(t, s.readPageText(path), "95 % confidence interval")
	}
	checkContains(t, s.readPageText("/console/experiments/range/breakdown?days=7&wait=1&difference=absolute"), "+4.6 points")

	day := daysAgo(2).Format(time.DateOnly)
	ranged := page + "&" + url.Values{"from": {day}, "through": {day}}.Encode()
	checkContains(t, s.readPageText(ranged), "No verdict", "30 of 300", "60 of 300", "+100 %", "exploratory")
	if file := strings.Join(s.downloadCSV(t, ranged+"&difference=absolute&download=result.csv")[2], ","); !strings.Contains(file, "exploratory,10,") ||
		!strings.Contains(file, "first exposed at or after "+day) {
		t.Errorf("the download has %s, want an exploratory difference of 10 points, and the date range", file)
	}
	checkContains(t, s.get(ranged+"&download=result.csv").Header().Get("Content-Disposition"), "range-result-from-"+day+"-to-"+day+".csv")
	checkContains(t, s.readPageText(ranged+"&tab=health"), "first exposed at or after", "Show whole run")
	checkContains(t, s.readPageText(page+"&from="+day+"&through=2020-01-01"), "Enter a date that is not before the first day.")

	breakdown := "/console/experiments/range/breakdown?" + url.Values{"from": {day}, "through": {day}}.Encode()
	checkContains(t, html.UnescapeString(s.get(ranged).Body.String()), `href="`+breakdown+`"`)
	s.recordProperty(t, daysAgo(3), "device", "phone", late)
	text := s.readPageText(breakdown + "&by=device&wait=1")
	checkContains(t, text, "users that were first exposed at or after", "60 of 300", "Show whole run")
	checkOmits(t, text, "of 700", "of 1,000")
}

func TestExperiment_keepsTheReasonOfAnAutomaticSwitchOff(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	d := s.startInOwnLayer(t, "harm", newBuyersMetric())
	_, err := s.store.StepExperiment(withAuthor(t, "xpd", "buyers is worse in new than in the control"), "harm", experiment.Step{SwitchOff: true}, 0)
	testkit.NoError(t, err)
	d.Description = "a later edit"
	_, err = s.store.ReviseExperiment(t.Context(), d, 0)
	testkit.NoError(t, err)
	const page = "/console/experiments/harm"
	checkContains(t, s.readPageText(page+"?wait=1"), "xpd automatically switched off this experiment: buyers is worse in new than in the control.")
	for _, path := range []string{page, page + "/history"} {
		checkContains(t, s.get(path).Body.String(), `class="button primary" href="`+page+`/steps/stop"`, page+"/steps/switch-on")
	}
}

func TestExperiment_keepsTheAudienceOfAStoppedRun(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	d := s.startInOwnLayer(t, "over", newBuyersMetric())
	s.exposeUsers(t, "over", "old", daysAgo(2), 5, 1)
	_, err := s.store.MoveExperiment(t.Context(), "over", experiment.StateStopped, 0)
	testkit.NoError(t, err)
	d.Eligible = `country == "DE"`
	_, err = s.store.ReviseExperiment(t.Context(), d, 0) // A bias would be refused.
	testkit.NoError(t, err)
	text := s.readPageText("/console/experiments/over?wait=1&tab=setup")
	checkContains(t, text, "of all users were enrolled", `A new run would enroll`, `whose country is “DE”`)
	checkOmits(t, text, "biases the results")
}
