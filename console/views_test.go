package console_test

import (
	"encoding/csv"
	"fmt"
	"html"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report/content"
)

// views holds every presentation of one result. Each text is normalized by normalizeText.
type views struct {
	report                       content.Report
	history                      content.History
	text, days, page, pageOfDays string
}

var tags = regexp.MustCompile(`<[^>]*>`)

// normalizeText collapses whitespace, and replaces the Unicode minus sign with a hyphen.
func normalizeText(text string) string {
	return strings.Join(strings.Fields(strings.ReplaceAll(text, "−", "-")), " ")
}

func (s shop) readPageText(path string) string {
	return normalizeText(html.UnescapeString(tags.ReplaceAllString(s.get(path).Body.String(), " ")))
}

func (s shop) readViews(t *testing.T, key string) (v views) {
	t.Helper()
	var err error
	var text, days strings.Builder
	v.report, err = s.api.Report(t.Context(), key)
	testkit.NoError(t, err)
	testkit.NoError(t, v.report.WriteText(&text))
	v.history, err = s.api.Reports().History(t.Context(), key, content.HistoryQuery{})
	testkit.NoError(t, err)
	testkit.NoError(t, v.history.WriteText(&days))
	v.text, v.days = normalizeText(text.String()), normalizeText(days.String())
	v.page, v.pageOfDays = s.readPageText("/console/experiments/"+key+"?part=1&wait=1"), s.readPageText("/console/experiments/"+key+"/history?wait=1")
	return v
}

// formatTablePValue converts a p-value of the text report to its form in the table of results.
func formatTablePValue(text string) string {
	return strings.NewReplacer("= <", "< ", "= 1.0000", "> 0.99").Replace("p = " + text)
}

func checkContains(t *testing.T, text string, want ...string) {
	t.Helper()
	for _, w := range want {
		if !strings.Contains(text, w) {
			t.Errorf("%q is missing from: %s", w, text)
		}
	}
}

func checkOmits(t *testing.T, text string, unwanted ...string) {
	t.Helper()
	for _, w := range unwanted {
		if strings.Contains(text, w) {
			t.Errorf("unexpected %q in: %s", w, text)
		}
	}
}

func (s shop) importEvents(t *testing.T, events ...experiment.Event) {
	t.Helper()
	_, err := s.store.ImportEvents(t.Context(), events)
	testkit.NoError(t, err)
}

// exposeUsers exposes the given number of users to a treatment. The first buyers of these users each spend 10 to 16 EUR.
func (s shop) exposeUsers(t *testing.T, key, treatment string, at time.Time, users, buyers int) []string {
	t.Helper()
	ids := make([]string, users)
	var events []experiment.Event
	for i := range ids {
		if ids[i] = fmt.Sprint(key, treatment, at.Unix(), "-", i); i < buyers {
			events = append(events, newPurchase(ids[i], "first", at, int64(1000+100*(i%7)), "EUR"))
		}
	}
	s.importExposures(t, key, treatment, at, ids...)
	s.importEvents(t, events...)
	return ids
}

func daysAgo(n int) time.Time {
	return time.Now().UTC().Truncate(24*time.Hour).AddDate(0, 0, -n).Add(time.Hour)
}

func TestViews(t *testing.T) { //nolint:tparallel // they share a service
	t.Parallel()
	s := newShop(t)
	for name, test := range map[string]func(*testing.T, shop){ //nolint:paralleltest // see above
		"agree": checkViewsAgree, "young": checkViewsWithFewUnits, "zero": checkViewsWithoutConversions, "weights": checkViewsAfterNewWeights, "horizon": checkViewsBeforeTheHorizon,
		"goals": checkViewsWithSeveralGoals, "negative": checkViewsWithRefunds, "runs": checkViewsOfAnEarlierRun, "form": checkFormProposesASize,
	} {
		t.Run(name, func(t *testing.T) { test(t, s) })
	}
}

// All views show the same numbers for every kind of metric. The events include refunds, corrections, two currencies and zeros.
func checkViewsAgree(t *testing.T, s shop) {
	t.Helper()
	s.startInOwnLayer(t, "all",
		experiment.Metric{Key: "buyers", Kind: experiment.MetricConversion, Event: "purchase"},
		experiment.Metric{Key: "sales", Kind: experiment.MetricSales, Event: "purchase", BaselineDays: 7},
		experiment.Metric{Key: "basket", Kind: experiment.MetricSales, Event: "purchase", Per: "purchase", Cap: new(1500.0)},
		experiment.Metric{Key: "orders", Kind: experiment.MetricCount, Event: "purchase", Guardrail: true, Margin: 0.5},
		experiment.Metric{Key: "off", Kind: experiment.MetricDiscounts, Event: "purchase", LowerIsBetter: true},
		experiment.Metric{Key: "seconds", Kind: experiment.MetricMean, Event: "load", Observed: true},
		experiment.Metric{Key: "back", Kind: experiment.MetricRetention, Event: "load", Window: &experiment.Window{FromHours: 1, ToHours: 30}},
		experiment.Metric{Key: "steps", Kind: experiment.MetricFunnel, Event: "load", Steps: &experiment.Steps{"purchase"}},
		experiment.Metric{Key: "slow", Kind: experiment.MetricQuantile, Event: "load", Quantile: 0.95, Observed: true},
	)
	var events []experiment.Event
	for j, treatment := range []string{"old", "new"} {
		for i, id := range s.exposeUsers(t, "all", treatment, daysAgo(4), 600, 200+90*j) {
			events = append(events, newPurchase(id, "before", daysAgo(6), int64(1000-i), "EUR"))
			switch i % 9 {
			case 0:
				events = append(events, newPurchase(id, "first", daysAgo(3), -300, "EUR"))
			case 1:
				e := newPurchase(id, "first", daysAgo(3), 900, "EUR")
				e.Discounts = new(int64(50 * j))
				events = append(events, e)
			case 2:
				events = append(events, newPurchase(id, "abroad", daysAgo(2), int64(500+i*j), "JPY"), newPurchase(id, "first", daysAgo(2), 0, "EUR"))
			default:
				events = append(events, experiment.Event{ID: experiment.EventID(uuid.New()), Unit: user(id), Type: "load", OccurredAt: daysAgo(3), Value: new(float64(i%50+j) / 8)})
			}
		}
	}
	s.importEvents(t, events...)
	v := s.readViews(t, "all")
	var file strings.Builder
	testkit.NoError(t, v.history.WriteSheet(&file))
	rows, err := csv.NewReader(strings.NewReader(file.String())).ReadAll()
	testkit.NoError(t, err)
	compared := 0
	for _, whole := range v.report.Metrics {
		pageOfDays := s.readPageText("/console/experiments/all/history?metric=" + whole.Metric)
		for i, m := range whole.Currencies() {
			scale, r := m.Scale(v.report.Method), m.Results[1]
			difference, lift, p := r.Comparison.Shown(v.report.Method)
			e := scale.Effect(difference, lift)
			if !e.Interval.Defined {
				continue
			}
			compared++
			change, low, high := scale.Change(e.Estimate.Value), scale.Change(e.Interval.Low), scale.Change(e.Interval.High)
			chance := strings.Replace(fmt.Sprintf("%.4f", p.Value), "0.0000", "<0.0001", 1)
			checkContains(t, v.page, "new "+scale.Value(m.Results[0].Value), " "+scale.Value(r.Value)+" ", change+" "+low+" to "+high+" ",
				v.report.Find(m, *r.Comparison).Label()+" "+formatTablePValue(chance)+" "+content.Likelihood(r.Comparison.Likely))
			checkContains(t, v.text, " "+strings.TrimSuffix(scale.Value(r.Value), " "+m.Currency)+" ", "] "+chance+" lift")
			if i == 0 {
				checkContains(t, m.Answer, change+" ["+low+", "+high+"]")
			}
			if m.Kind == experiment.MetricQuantile {
				continue // A quantile metric has no history.
			}
			checkContains(t, v.days, time.Now().UTC().Format(time.DateOnly)+" "+change+" ["+low+", "+high+"]")
			checkContains(t, pageOfDays, change+" "+low+" to "+high)
			row := rows[slices.IndexFunc(rows, func(row []string) bool {
				return row[0] == v.history.Days[len(v.history.Days)-1].Date && row[1] == "new" && row[5] == m.Metric && row[6] == m.Currency
			})]
			if got, _ := strconv.ParseFloat(row[8], 64); math.Abs(got*max(1, map[string]float64{"EUR": 100}[m.Currency])-r.Value.Value) > 1e-9 {
				t.Errorf("%s in the file: %v, want %v", m.Metric, row, r.Value)
			}
		}
	}
	if compared < 11 {
		t.Errorf("only %d results were compared", compared)
	}
	for _, text := range []string{v.text, v.page} {
		checkContains(t, text, "CUPED-adjusted for the 7 days before exposure", "the differences and lifts are adjusted", "0.95 quantile", " capped at 15.00 EUR per purchase", "cancelled or refunded in full")
	}
	lines := s.downloadCSV(t, "/console/experiments/all?wait=1&download=result.csv")
	if i := slices.Index(lines[0], "Adjusted"); i < 0 || lines[3][i] != "" || lines[4][i] != "yes" {
		t.Errorf("the file does not mark the lift of sales as adjusted: %q", lines)
	}
	const breakdown, note = "/console/experiments/all/breakdown?wait=1&by=unit:returning&metric=", "adjusted for behavior before exposure (CUPED)"
	checkContains(t, s.readPageText(breakdown+"sales-EUR"), note)
	plan, err := s.api.Reports().Power(t.Context(), content.PowerQuery{Experiment: "all", Metric: "sales", Lift: 0.1})
	testkit.NoError(t, err)
	var text strings.Builder
	testkit.NoError(t, plan.WriteText(&text))
	checkContains(t, normalizeText(text.String()), "a control mean of "+v.report.Metrics[1].Scale(v.report.Method).Value(v.report.Metrics[1].Results[0].Value))
}

func TestBreakdown_showsEachGroupInItsCurrency(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.startInOwnLayer(t, "world", experiment.Metric{Key: "sales", Kind: experiment.MetricSales, Event: "purchase"})
	var events []experiment.Event
	for _, treatment := range []string{"old", "new"} {
		for i, id := range s.exposeUsers(t, "world", treatment, daysAgo(2), 60, 0) {
			e, country := newPurchase(id, "first", daysAgo(1), 1200, "EUR"), "DE"
			if i < 20 {
				e.Currency, country = map[bool]string{true: "USD", false: "EUR"}[i > 0], "US"
			}
			e.Properties = map[string]experiment.Value{"country": experiment.StringValue(country)}
			events = append(events, e)
		}
	}
	s.importEvents(t, events...)
	const path = "/console/experiments/world/breakdown?by=country"
	checkContains(t, s.readPageText(path), "12.00 EUR", "11.40 USD")
	checkContains(t, s.get(path+"&download=result.csv").Body.String(), ",11.40,USD,", ",0.60,EUR,")
}

func checkViewsWithFewUnits(t *testing.T, s shop) {
	t.Helper()
	for _, users := range []int{2, 5, 15} {
		key := fmt.Sprint("young", users)
		s.startInOwnLayer(t, key, experiment.Metric{Key: "sales", Kind: experiment.MetricSales, Event: "purchase"})
		s.exposeUsers(t, key, "old", daysAgo(2), users, 1)
		s.exposeUsers(t, key, "new", daysAgo(2), users, 2)
		v := s.readViews(t, key)
		change := fmt.Sprintf("+%.2f EUR", 11/float64(users))
		checkContains(t, v.text, "No result yet: too few units to compare the treatments on sales.", "needs more data: new "+change+" run 1")
		checkContains(t, v.page, change+" … needs more data –")
		checkOmits(t, v.text+v.days+v.page+v.pageOfDays, "[", "EUR to", "% to")
	}
}

func checkViewsWithoutConversions(t *testing.T, s shop) {
	t.Helper()
	s.startInOwnLayer(t, "zero")
	s.exposeUsers(t, "zero", "old", daysAgo(2), 500, 100)
	s.exposeUsers(t, "zero", "new", daysAgo(2), 500, 0)
	v := s.readViews(t, "zero")
	for _, text := range []string{v.text, v.days, v.page} {
		checkContains(t, text, "-20 points", "-2.59 EUR")
	}
	checkContains(t, v.pageOfDays, "-20 points")
	checkContains(t, v.page, "100 of 500", "-3.44 EUR to -1.79 EUR", "A row without a bar shows the absolute difference")
}

// The treatment new is better than old in each period, but has a lower pooled rate (Simpson's paradox). The treatment late is added in
// the period in which few users buy.
func checkViewsAfterNewWeights(t *testing.T, s shop) {
	t.Helper()
	d := s.startInOwnLayer(t, "weights", experiment.Metric{Key: "buyers", Kind: experiment.MetricConversion, Event: "purchase"})
	s.exposeUsers(t, "weights", "old", daysAgo(4), 2000, 400)
	s.exposeUsers(t, "weights", "new", daysAgo(4), 2000, 560)
	d.Treatments = []experiment.Treatment{{Key: "old", Control: true, Weight: 1}, {Key: "new", Weight: 8}, {Key: "late", Weight: 1}}
	_, err := s.store.ReviseExperiment(t.Context(), d, 0)
	testkit.NoError(t, err)
	s.exposeUsers(t, "weights", "old", daysAgo(2), 1000, 40)
	s.exposeUsers(t, "weights", "new", daysAgo(2), 8000, 400)
	s.exposeUsers(t, "weights", "late", daysAgo(2), 1000, 40)
	v := s.readViews(t, "weights")
	// The periods weigh 1/(1/2000 + 1/2000) = 1000 and 1/(1/1000 + (1/8000 + 1/1000)/2) = 640.
	const answer = "new beats old on buyers: 19 % vs 13.8 % ("
	checkContains(t, v.text, answer, "not significant yet: late 0 % [", "while late was enrolling units, the control's value was 4 %", "21.4 %")
	checkContains(t, v.text, "the data do not show that new is better than late", "new vs late, while both were enrolling units: 5 % vs 4 %")
	checkContains(t, v.page, "✓ "+answer, "19 % 960 of 10,000, weighted", "late 4 % in the same periods 4 % 40 of 1,000")
	checkContains(t, s.readPageText("/console/experiments/weights?tab=health&part=1"), "old control 21.4 % 21.4 %", "late 7.14 % 7.14 %")
	checkContains(t, v.days, "+38.3 % [")
	checkContains(t, s.readPageText("/console/experiments/weights/breakdown?days=1"), "40 of 1,000; control in the same periods: 4 %")
}

func checkViewsBeforeTheHorizon(t *testing.T, s shop) {
	t.Helper()
	d := s.startInOwnLayer(t, "horizon")
	d.FixedHorizon = true
	_, err := s.store.ReviseExperiment(t.Context(), d, 0)
	testkit.NoError(t, err)
	s.exposeUsers(t, "horizon", "old", daysAgo(3), 500, 50)
	s.exposeUsers(t, "horizon", "new", daysAgo(3), 500, 150)
	v := s.readViews(t, "horizon")
	checkOmits(t, v.text+v.days+v.page+v.pageOfDays, "+200 %", "0.0001", "above 0", ">99")
	_, err = s.store.MoveExperiment(t.Context(), "horizon", experiment.StateStopped, 0)
	testkit.NoError(t, err)
	checkContains(t, s.readViews(t, "horizon").page, "✓ new beats old", "new is the winner.", "+200 %", "p < 0.0001 >99 %")
}

// If the correction for four goals makes an effect insignificant, its interval includes 0 and only the corrected p-value appears.
func checkViewsWithSeveralGoals(t *testing.T, s shop) {
	t.Helper()
	var goals []experiment.Metric
	for _, key := range []string{"a", "b", "c", "d"} {
		goals = append(goals, experiment.Metric{Key: key, Kind: experiment.MetricConversion, Event: "purchase"})
	}
	s.startInOwnLayer(t, "goals", goals...)
	s.exposeUsers(t, "goals", "old", daysAgo(2), 2000, 200)
	s.exposeUsers(t, "goals", "new", daysAgo(2), 2000, 266)
	v := s.readViews(t, "goals")
	c := v.report.Metrics[0].Results[1].Comparison
	if c.Watched.P.Value >= 0.05 || c.Decisive.Value < 0.05 {
		t.Fatalf("p = %v without the correction, and %v with the correction for four goals", c.Watched.P, c.Decisive)
	}
	checkContains(t, v.text, "not significant yet: new +33 % [-", fmt.Sprintf("(+33 %%, p = %.4f)", c.Decisive.Value), fmt.Sprintf("] %.4f lift", c.Decisive.Value))
	checkOmits(t, v.text+v.page, fmt.Sprintf("%.4f", c.Watched.P.Value))
}

func checkViewsWithRefunds(t *testing.T, s shop) {
	t.Helper()
	s.startInOwnLayer(t, "refunds")
	s.importExposures(t, "refunds", "old", daysAgo(2), "returner")
	s.importEvents(t, newPurchase("returner", "", daysAgo(1), -5000, "EUR"))
	checkContains(t, s.readPageText("/console/figures?experiment=refunds"), "Sales in EUR old new dot: today so far 0.00 EUR -50.00 EUR")
	checkContains(t, s.get("/console/figures/series.csv?experiment=refunds").Body.String(), "EUR,0,-50.00,0.00,-50.00")
}

func checkViewsOfAnEarlierRun(t *testing.T, s shop) {
	t.Helper()
	s.startInOwnLayer(t, "runs")
	s.exposeUsers(t, "runs", "old", daysAgo(2), 500, 50)
	s.exposeUsers(t, "runs", "new", daysAgo(2), 500, 150)
	_, err := s.store.StepExperiment(t.Context(), "runs", experiment.Step{NewRun: true}, 0)
	testkit.NoError(t, err)
	checkContains(t, s.readPageText("/console/experiments/runs?wait=1"), "Run 1 Run 2", "no user has been exposed to its treatment")
	checkContains(t, s.readPageText("/console/experiments/runs?wait=1&run=1"), "results of run 1, which has ended", "✓ new beats old on conversion: 30 % vs 10 %", "new is the winner.")
	checkContains(t, s.readPageText("/console/experiments/runs/history?run=1"), "+200 %")
	checkContains(t, s.readPageText("/console/figures?experiment=runs&run=1"), "Sales in EUR")
	checkContains(t, s.readPageText("/console/experiments/runs?wait=1&run=3"), "Run 3 was not found: the latest run is 2.")
}

// A fixed-horizon test needs 78,950 units to detect an increase from 4 % to 4.4 %.
func checkFormProposesASize(t *testing.T, s shop) {
	t.Helper()
	form := readFormValues(t, s.get("/console/new-experiment").Body.String())
	form.Set("rate", "4")
	form.Set("lift", "10")
	form.Set("do", "propose")
	for name := range form { // Keep only one goal.
		if strings.HasPrefix(name, "metrics[1]") {
			form.Del(name)
		}
	}
	if got := readFormValues(t, s.submitForm("/console/new-experiment", form).Body.String()).Get("planned_units"); got != "80600" {
		t.Errorf("planned units = %q, want 80600", got)
	}
}
