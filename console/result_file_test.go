package console_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/xuri/excelize/v2"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// Every numeric result in a download is a plain number in its own column.
func TestResultFiles_haveNumbers(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	d := s.startInOwnLayer(t, "numbers", newBuyersMetric(),
		experiment.Metric{Key: "sales", Kind: experiment.MetricSales, Event: "purchase"},
		experiment.Metric{Key: "steps", Kind: experiment.MetricFunnel, Event: "purchase", Steps: &experiment.Steps{"session"}},
	)
	for _, ago := range []int{4, 2} {
		s.recordProperty(t, daysAgo(ago), "device", "phone", slices.Concat(s.exposeUsers(t, "numbers", "old", daysAgo(ago), 600, 100), s.exposeUsers(t, "numbers", "new", daysAgo(ago), 600*d.Treatments[1].Weight, 180)))
		d.Treatments[1].Weight = 2
		_, err := s.store.ReviseExperiment(t.Context(), d, 0)
		testkit.NoError(t, err)
	}
	const page = "/console/experiments/numbers"
	number := regexp.MustCompile(`^(-?[\d.]+(e-\d+)?%?)?$`)
	for _, path := range []string{
		"?download=result.csv", "?download=buyers.csv", "?download=sales-EUR.csv", "?download=steps-steps.csv", "?download=took-part.csv",
		"/breakdown?by=device&download=buyers.csv", "/breakdown?by=device&download=result.csv", "/history?download=days.csv",
	} {
		lines := s.downloadCSV(t, page+path+"&wait=1")
		for i, head := range lines[0] {
			for _, cell := range extractColumn(lines, i) {
				if head != "Day" && head != "Data as of" && strings.ContainsAny(cell, "0123456789") && !number.MatchString(cell) {
					t.Errorf("%s: the column %q has %q", path, head, cell)
				}
			}
		}
	}
	for _, file := range []string{"result.xlsx", "sales-EUR.xlsx"} {
		book, err := excelize.OpenReader(s.get(page + "?wait=1&download=" + file).Body)
		testkit.NoError(t, err)
		rows, err := book.GetRows("Sheet1", excelize.Options{RawCellValue: true})
		testkit.NoError(t, err)
		testkit.NoError(t, book.Close())
		if !slices.ContainsFunc(rows, func(row []string) bool { return slices.Contains(row, "EUR") && slices.Contains(row, "1800") }) {
			t.Errorf("%s has no row with the currency and the units: %q", file, rows)
		}
	}
}

// A treatment that is added in a period with a high rate is compared with the control in that period. The lower bound of its lift is at
// least -100 %.
func TestResult_ofALateTreatment(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	d := s.startInOwnLayer(t, "late", newBuyersMetric())
	s.exposeUsers(t, "late", "old", daysAgo(4), 200, 10)
	s.exposeUsers(t, "late", "new", daysAgo(4), 200, 10)
	d.Treatments = append(d.Treatments, experiment.Treatment{Key: "third", Weight: 1})
	_, err := s.store.ReviseExperiment(t.Context(), d, 0)
	testkit.NoError(t, err)
	for treatment, converted := range map[string]int{"old": 40, "new": 40, "third": 3} {
		s.exposeUsers(t, "late", treatment, daysAgo(2), 100, converted)
	}
	for _, file := range []string{"result.csv", "buyers.csv"} {
		lines := s.downloadCSV(t, "/console/experiments/late?wait=1&download="+file)
		if i := slices.Index(lines[0], "Control in the same periods"); i < 0 || lines[3][i] != "40%" {
			t.Errorf("%s does not give the late treatment's baseline of 40%%: %q", file, lines)
		}
	}
	r, err := s.api.Report(t.Context(), "late")
	testkit.NoError(t, err)
	c := r.Metrics[0].Results[2].Comparison
	if c.Lift.Interval.Low != -1 || c.Watched.Lift.Low < -1 {
		t.Errorf("the lift's intervals are %+v and %+v, want neither to start below -100 %%", c.Lift.Interval, c.Watched.Lift)
	}
	checkContains(t, s.readPageText("/console/experiments/late/steps/stop"), "Ship third to everyone")
	d.Treatments[2].Weight, d.Treatments[2].Emptied = 0, true
	_, err = s.store.ReviseExperiment(experiment.WithNote(t.Context(), experiment.Note{AcceptBias: true}), d, 0)
	testkit.NoError(t, err)
	checkContains(t, s.readPageText("/console/experiments/late/steps/stop"), "Ship third to everyone (withdrawn during the run)")
	checkContains(t, s.readPageText("/console/experiments/late?wait=1&tab=health"), "Withdrawn treatments ! warning", "The treatment third has been withdrawn since")
}

// The result, its history and their files list the analyses of a plan, and a breakdown by an outcome has a warning.
func TestResult_analysesAndWarnings(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	d := s.startInOwnLayer(t, "plan", newBuyersMetric())
	d.PlannedUnits, d.Treatments[1].Name, d.Metrics[0].Name = 2000, "Green", "Customers"
	_, err := s.store.ReviseExperiment(t.Context(), d, 0)
	testkit.NoError(t, err)
	ids := slices.Concat(s.exposeUsers(t, "plan", "old", daysAgo(3), 500, 50), s.exposeUsers(t, "plan", "new", daysAgo(3), 500, 110))
	s.recordProperty(t, daysAgo(2), "coupon", "yes", ids[:50])
	for _, path := range []string{"/console/experiments/plan?wait=1", "/console/experiments/plan/history?wait=1"} {
		checkContains(t, s.readPageText(path), "Planned analyses", "interim 2 of 4 1,000", "Customers Green 22 % ▲ better +120 %")
		if lines := s.downloadCSV(t, path+"&download=analyses.csv"); len(lines) != 3 || !slices.Equal(lines[2][3:10], []string{"Customers", "Green", "22%", "", "120%", "%", "better"}) {
			t.Errorf("the file of %s is %q", path, lines)
		}
	}
	checkContains(t, s.readPageText("/console/experiments/plan/breakdown?by=coupon&wait=1"), "coupon arrived with the outcome or after the exposure")
	if lines := s.downloadCSV(t, "/console/experiments/plan/breakdown?by=coupon&wait=1&download=result.csv"); !slices.Contains(lines[0], "Warning") {
		t.Errorf("the breakdown's file has the columns %q, want a warning", lines[0])
	}

	paused := experiment.WithNote(t.Context(), experiment.Note{Author: "xpd", Reason: "buyers is worse in new than in the control"})
	_, err = s.store.MoveExperiment(paused, "plan", experiment.StatePaused, 0)
	testkit.NoError(t, err)
	page := s.readPageText("/console/experiments/plan?wait=1")
	checkContains(t, page, "Customers is worse in Green than in the control")
	checkOmits(t, page, "buyers is worse")
}

// A download keeps its released header row, although the page has different headings. A stored result adds its age at the end, and the
// history adds a warning, because its run has a sample ratio mismatch.
func TestDownloads_keepReleasedHeaders(t *testing.T) {
	t.Parallel()
	api := newService(t)
	s := shop{service: api, browser: newBrowser(t, api)}
	const page = "/console/experiments/button"
	checkContains(t, s.readPageText(page+"?wait=1"), "Control Value Lift", "95 % confidence interval Result Chance to beat control")
	checkContains(t, s.readPageText(page+"?wait=1&tab=health"), "Expected Actual Assigned Exposed")
	checkContains(t, s.readPageText(page+"/history?wait=1"), "New users: blue", "buyers: green vs. control 95 % confidence interval")
	for path, want := range map[string]string{
		"?download=took-part.csv":    "Treatment,Should be,Is,Assigned,Saw it",
		"/history?download=days.csv": "Day,New in blue,New in green,buyers: green against the control,Change in,Interval from,Interval to,Warning",
		"?download=buyers.csv": "Treatment,Value,Currency,Units,Converted,Weighted,Control in the same periods," +
			"Against the control,Change in,Verdict,Interval from,Interval to,p,Likely better",
	} {
		if got := strings.Join(s.downloadCSV(t, page+path)[0], ","); strings.Replace(got, ",Data as of", "", 1) != want {
			t.Errorf("%s has the header %q, want %q", path, got, want)
		}
	}
}
