package console_test

import (
	"encoding/csv"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/xuri/excelize/v2"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report/content"
)

func TestResults(t *testing.T) { //nolint:tparallel // they share a service
	t.Parallel()
	s := newShop(t)
	s.get("/console/experiments")   // The first page sets the CSRF token.
	for _, test := range []struct { //nolint:paralleltest // see above
		name string
		run  func(*testing.T, shop)
	}{
		{"overview", checkOverview},
		{"outlook", checkOutlookMatchesPlan},
		{"files", checkTableDownloads},
		{"notes", checkNotes},
		{"list", checkListPagination},
	} {
		t.Run(test.name, func(t *testing.T) { test.run(t, s) })
	}
}

func newBuyersMetric() experiment.Metric {
	return experiment.Metric{Key: "buyers", Kind: experiment.MetricConversion, Event: "purchase"}
}

// downloadCSV downloads a table as CSV and returns its rows.
func (s shop) downloadCSV(t *testing.T, path string) [][]string {
	t.Helper()
	w := s.get(path)
	text, marked := strings.CutPrefix(w.Body.String(), "\ufeff")
	if w.Code != http.StatusOK || !marked {
		t.Fatalf("%s: %d %s", path, w.Code, text)
	}
	lines, err := csv.NewReader(strings.NewReader(text)).ReadAll()
	testkit.NoError(t, err)
	return lines
}

func extractColumn(lines [][]string, i int) (out []string) {
	for _, line := range lines[1:] {
		out = append(out, line[i])
	}
	return out
}

// recordProperty records a session event with the given property value for each user.
func (s shop) recordProperty(t *testing.T, at time.Time, property, value string, ids []string) {
	t.Helper()
	var events []experiment.Event
	for _, id := range ids {
		events = append(events, experiment.Event{
			ID: experiment.EventID(uuid.New()), Unit: user(id), Type: "session", OccurredAt: at, Properties: map[string]experiment.Value{property: experiment.StringValue(value)},
		})
	}
	s.importEvents(t, events...)
}

func checkOverview(t *testing.T, s shop) {
	t.Helper()
	for key, bought := range map[string][2]int{"wins": {20, 90}, "loses": {90, 20}, "even": {50, 52}, "goes_on": {20, 90}} {
		s.startInOwnLayer(t, key, newBuyersMetric())
		s.exposeUsers(t, key, "old", daysAgo(3), 200, bought[0])
		s.exposeUsers(t, key, "new", daysAgo(3), 200, bought[1])
		if key != "goes_on" {
			_, err := s.api.MoveExperiment(t.Context(), key, client.Stop, 0)
			testkit.NoError(t, err)
		}
	}
	s.startInOwnLayer(t, "broken", newBuyersMetric())
	s.exposeUsers(t, "broken", "old", daysAgo(3), 200, 20)
	s.exposeUsers(t, "broken", "new", daysAgo(3), 60, 20)

	s.cookies["xpd_zone"] = "UTC" // The script sets this cookie. With the cookie, the page does not wait for reports.
	checkContains(t, s.readPageText("/console/overview"), "Updating 2 results", "not computed yet")
	delete(s.cookies, "xpd_zone")
	checkContains(t, s.readPageText("/console/overview?part=1&after=broken"), "not computed yet", "+35 points")
	checkContains(t, s.readPageText("/console/overview?wait=1"), "Active 2", "260 exposed ⚠ unreliable ⚠ sample ratio mismatch (SRM)", "400 exposed ▲ better +35 points buyers ✓ healthy")
	checkContains(t, s.readPageText("/console/overview/lessons?wait=1"), "ended in the last 12 months 3 had a significant result 2 won 1", "better 1 33.3 %", "worse 1 33.3 %", "not significant 1 33.3 %")
	if got := extractColumn(s.downloadCSV(t, "/console/overview/lessons?download=ended.csv&sort=ended.4"), 4); !slices.Equal(got, []string{"-77.8%", "4%", "'+35 points"}) {
		t.Errorf("changes = %q", got)
	}
}

// A report's outlook agrees with a power analysis of the same inputs.
func checkOutlookMatchesPlan(t *testing.T, s shop) {
	t.Helper()
	s.startInOwnLayer(t, "pace", newBuyersMetric())
	for _, ago := range []int{12, 5} {
		s.exposeUsers(t, "pace", "old", daysAgo(ago), 350, 70)
		s.exposeUsers(t, "pace", "new", daysAgo(ago), 350, 84)
	}
	r, err := s.api.ReportWith(t.Context(), "pace", content.Settings{Outlook: true})
	testkit.NoError(t, err)
	plan, err := s.api.Reports().Power(t.Context(), content.PowerQuery{Lift: 0.2, Rate: new(0.2), UnitsPerDay: 100})
	testkit.NoError(t, err)
	now, err := s.api.Reports().Power(t.Context(), content.PowerQuery{Days: 14, Rate: new(0.2), UnitsPerDay: 100})
	testkit.NoError(t, err)
	o, want := r.Outlook, *plan.Plan.Watched.Units
	if o.Needed < want-1 || o.Needed > want || o.Days != *plan.Plan.Watched.Days-14 || math.Abs(o.Detectable.Value-now.Plan.Watched.Lift.Value) > 1e-6 || !o.FirstExposure.Equal(daysAgo(12)) {
		t.Errorf("outlook %+v, want %d units after %d days in all, and a lift of %v", o, want, *plan.Plan.Watched.Days, now.Plan.Watched.Lift)
	}
	checkContains(t, s.readPageText("/console/experiments/pace?wait=1"), "If the true lift equals the observed +20 %", "at 100 new users a day", "with imported users from")

	for key, want := range map[string]string{"planned": "The next verdict is due at 1,000 users plus a follow-up period of 24h: in about 8 days", "once": "The result is available after you stop the experiment."} {
		d := s.startInOwnLayer(t, key, newBuyersMetric())
		if d.FixedHorizon = key == "once"; !d.FixedHorizon {
			d.PlannedUnits = 4000
		}
		_, err = s.store.ReviseExperiment(t.Context(), d, 0)
		testkit.NoError(t, err)
		s.exposeUsers(t, key, "old", time.Now().Add(-73*time.Hour), 160, 32)
		s.exposeUsers(t, key, "new", time.Now().Add(-73*time.Hour), 160, 64)
		page := s.readPageText("/console/experiments/" + key + "?part=1")
		checkContains(t, page, want, "% power. The test may miss a smaller lift.")
		checkOmits(t, page, "+100 %") // The goal has not been tested yet.
	}
}

// Input from users and applications stays text in both download formats, and results are numbers.
func checkTableDownloads(t *testing.T, s shop) {
	t.Helper()
	d := s.startInOwnLayer(t, "files", newBuyersMetric())
	d.Treatments[1].Name = `=HYPERLINK("x")`
	_, err := s.store.ReviseExperiment(t.Context(), d, 0)
	testkit.NoError(t, err)
	for i, value := range []string{"007", "1,001", "</table>" + nasty, "Köln"} {
		at := daysAgo(2).Add(time.Duration(i) * time.Minute)
		s.recordProperty(t, at, "store", value, slices.Concat(s.exposeUsers(t, "files", "old", at, 40, 20), s.exposeUsers(t, "files", "new", at, 40, 2+8*i)))
	}
	const page = "/console/experiments/files/breakdown?by=store&sort=buyers.2.down"
	if body := s.get(page + "&wait=1").Body.String(); inline.MatchString(body) || !strings.Contains(body, `aria-sort="descending"`) {
		t.Errorf("page: %s", body)
	}
	lines := s.downloadCSV(t, page+"&download=buyers.csv")
	if got := extractColumn(lines, 2); !slices.Equal(got, []string{"65%", "50%", "50%", "50%", "50%", "45%", "25%", "5%"}) || !slices.Equal(lines[1][:6], []string{"Köln", `'=HYPERLINK("x")`, "65%", "", "40", "26"}) {
		t.Errorf("lines = %q", lines)
	}
	book, err := excelize.OpenReader(s.get(page + "&download=buyers.xlsx").Body)
	testkit.NoError(t, err)
	defer book.Close()
	for cell, want := range map[string]string{"A9": "007", "A8": "1,001", "A7": "</table>" + nasty, "B2": `=HYPERLINK("x")`, "C2": "0.65"} {
		got, err := book.GetCellValue("Sheet1", cell, excelize.Options{RawCellValue: true})
		testkit.NoError(t, err)
		kind, err := book.GetCellType("Sheet1", cell)
		testkit.NoError(t, err)
		if got != want || (kind == excelize.CellTypeInlineString) != (cell != "C2") {
			t.Errorf("%s is %q of type %d, want %q", cell, got, kind, want)
		}
	}
	if whole := s.downloadCSV(t, "/console/experiments/files?download=result.csv"); len(whole) != 3 || !slices.Equal(whole[2][4:8], []string{"35%", "", "160", "56"}) {
		t.Errorf("the whole result is %q", whole)
	}
	if whole := s.downloadCSV(t, page+"&download=result.csv"); len(whole) != 9 || whole[0][0] != "store" || whole[1][0] != "007" {
		t.Errorf("the whole breakdown is %q", whole)
	}
	checkContains(t, s.readPageText("/console/experiments/files/breakdown?by=%00"), "Must be the name of an event property.")
	for _, file := range []string{"nothing.csv", "buyers.exe"} {
		if w := s.get(page + "&download=" + file); w.Code != http.StatusNotFound {
			t.Errorf("%s: %d", file, w.Code)
		}
	}
}

func checkNotes(t *testing.T, s shop) {
	t.Helper()
	s.startInOwnLayer(t, "noted", newBuyersMetric())
	s.exposeUsers(t, "noted", "old", daysAgo(9), 20, 5)
	const form = "/console/experiments/noted/notes"
	first, last := daysAgo(7).Format(time.DateOnly), daysAgo(5).Format(time.DateOnly)
	if w := s.submitForm(form, url.Values{"id": {"a"}, "text": {"kept as typed"}, "first_day": {last}, "last_day": {first}}); w.Code != http.StatusUnprocessableEntity {
		t.Errorf("days in the wrong order: %d", w.Code)
	} else {
		checkPageShows(t, w.Body.String(), "Must not be before the first day.", "kept as typed")
	}
	for range 2 {
		s.submitForm(form, url.Values{"id": {"a"}, "text": {nasty}, "first_day": {first}, "last_day": {last}})
	}
	s.submitForm(form, url.Values{"id": {"b"}, "text": {"long ago"}, "first_day": {"2001-01-01"}})
	if all, err := s.api.Notes().List(t.Context(), "noted"); err != nil || len(all) != 2 {
		t.Errorf("notes = %+v, %v", all, err)
	}
	// The note marks the third to the fifth of the chart's ten days.
	for _, path := range []string{"/console/experiments/noted/history?wait=1", "/console/figures?experiment=noted&wait=1"} {
		body := s.get(path).Body.String()
		marks := slices.Compact(regexp.MustCompile(`class="noted" x="[^>]*`).FindAllString(body, -1))
		if len(marks) != 1 || !strings.Contains(marks[0], `x="200" width="300"`) || inline.MatchString(body) {
			t.Errorf("%s marks %q", path, marks)
		}
	}
	s.submitForm(form, url.Values{"remove": {"a"}})
	page := s.readPageText("/console/experiments/noted")
	checkContains(t, page, "1 Jan 2001 : long ago")
	checkOmits(t, page, daysAgo(7).Format("2 Jan 2006")+" to")

	draft := experiment.Definition{Key: "draft", Layer: "noted", Treatments: []experiment.Treatment{{Key: "a", Control: true, Weight: 1}}}
	_, err := s.api.CreateExperiment(t.Context(), draft)
	testkit.NoError(t, err)
	_, err = s.api.Notes().Put(t.Context(), "draft", content.Note{ID: "a", Text: "an idea"})
	testkit.NoError(t, err)
	testkit.NoError(t, s.api.DeleteExperiment(t.Context(), "draft"))
}

func checkListPagination(t *testing.T, s shop) {
	t.Helper()
	_, err := s.store.CreateLayer(t.Context(), experiment.Layer{Key: "many", UnitType: "user"})
	testkit.NoError(t, err)
	for i := range 52 {
		_, err := s.store.CreateExperiment(t.Context(), experiment.Definition{Key: fmt.Sprintf("many_%02d", i), Layer: "many", Treatments: []experiment.Treatment{{Key: "a", Control: true, Weight: 1}}})
		testkit.NoError(t, err)
	}
	const list = "/console/experiments?q=many&sort=experiments.0.down"
	first, second := s.readPageText(list), s.readPageText(list+"&rows=experiments.9")
	checkContains(t, first, "many_51", "many_02", "Rows 1 to 50 of 52 Next")
	checkContains(t, second, "many_01", "Rows 51 to 52 of 52 Previous")
	checkOmits(t, first, "many_01")
	checkContains(t, s.readPageText("/console/experiments?q=many"), "Rows 1 to 50 of 52 Next")
	checkContains(t, s.readPageText("/console/experiments/many_00?part=versions"), "Created")
	if got := extractColumn(s.downloadCSV(t, list+"&rows=experiments.2&download=experiments.csv"), 0); len(got) != 52 || got[0] != "many_51" {
		t.Errorf("the file has %q", got)
	}
}
