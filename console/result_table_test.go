package console_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

func TestResultTable(t *testing.T) { //nolint:tparallel // the subtests share a service
	t.Parallel()
	s := newShop(t)
	for name, test := range map[string]func(*testing.T, shop){ //nolint:paralleltest // see above
		"groups": checkGroupsShareAnAxis, "baseline": checkOtherBaseline, "chance": checkHighChanceIsExplained, "tabs": checkExperimentTabs, "actions": checkOnePrimaryAction,
		"tolerated loss": checkSignificantLossIsNotUnconfirmed,
	} {
		t.Run(name, func(t *testing.T) { test(t, s) })
	}
}

func checkGroupsShareAnAxis(t *testing.T, s shop) {
	t.Helper()
	s.startInOwnLayer(t, "groups",
		experiment.Metric{Key: "orders", Kind: experiment.MetricCount, Event: "purchase", Observed: true},
		experiment.Metric{Key: "sales", Kind: experiment.MetricSales, Event: "purchase", Guardrail: true, Margin: 0.1},
		experiment.Metric{Key: "typo", Kind: experiment.MetricCount, Event: "purchse", Observed: true}, newBuyersMetric())
	s.exposeUsers(t, "groups", "old", daysAgo(3), 1000, 200)
	s.exposeUsers(t, "groups", "new", daysAgo(3), 1000, 300)
	const path = "/console/experiments/groups?part=1"
	text, page := s.readPageText(path), s.get(path).Body.String()
	if !regexp.MustCompile(`Goals .* buyers new 20 % 200 of 1,000 30 % 300 of 1,000 \+50 % .* Guardrails .* sales .* Secondary metrics .* orders .* typo No event "purchse"`).MatchString(text) {
		t.Errorf("the metrics are not in their groups: %s", text)
	}
	zeros := regexp.MustCompile(`class="zero" d="[^"]*"`).FindAllString(page, -1)
	if tables := strings.Count(page, "<table"); tables != 1 || len(zeros) != 3 || len(slices.Compact(zeros)) != 1 {
		t.Errorf("the page has %d tables and the zero lines %q, want one table with three rows on one axis", tables, zeros)
	}
	for _, name := range []string{"buyers", "sales-EUR", "took-part", "treatments"} { // the released downloads of single tables
		if got := extractColumn(s.downloadCSV(t, "/console/experiments/groups?download="+name+".csv"), 0); len(got) != 2 || !strings.HasPrefix(got[1], "new") {
			t.Errorf("%s.csv has the rows %q", name, got)
		}
	}
}

func checkOtherBaseline(t *testing.T, s shop) {
	t.Helper()
	s.createDraft(t, "three", "", func(d *experiment.Definition) {
		d.Metrics, d.Treatments[1].Name = []experiment.Metric{newBuyersMetric()}, nasty
		d.Treatments = append(d.Treatments, experiment.Treatment{Key: "third", Weight: 1})
	})
	s.applySteps(t, "three", client.Start)
	for treatment, bought := range map[string]int{"old": 100, "new": 400, "third": 200} {
		s.exposeUsers(t, "three", treatment, daysAgo(3), 1000, bought)
	}
	const path = "/console/experiments/three?wait=1"
	checkContains(t, s.get(path).Body.String(), `href="/console/experiments/three?baseline=new"`)
	checkContains(t, s.readPageText(path), "third 10 % 100 of 1,000 20 % 200 of 1,000 +100 %", "Download all results")
	text := s.readPageText(path + "&baseline=new")
	checkContains(t, text, "third 40 % 400 of 1,000 20 % 200 of 1,000 -50 %", "old 40 % 400 of 1,000 10 % 100 of 1,000 -75 %", "Chance to beat baseline",
		"compares each treatment with "+nasty, "“"+nasty+"” beats old")
	checkOmits(t, text, "Download all results")
	checkOmits(t, s.get(path+"&baseline=new").Body.String(), nasty)
	checkContains(t, s.readPageText(path+"&baseline=gone"), `The run has no treatment "gone": choose one of old, new, third.`)
}

func checkHighChanceIsExplained(t *testing.T, s shop) {
	t.Helper()
	for key, tt := range map[string]struct {
		buyers    int
		row       string
		explained bool
	}{
		"likely": {246, "not significant yet", true}, "unlikely": {158, "not significant yet", true},
		"level": {205, "not significant yet p > 0.99", false}, "clear": {320, "better p < 0.0001 >99 %", false},
	} {
		s.startInOwnLayer(t, key, newBuyersMetric())
		s.exposeUsers(t, key, "old", daysAgo(3), 1000, 200)
		s.exposeUsers(t, key, "new", daysAgo(3), 1000, tt.buyers)
		text := s.readPageText("/console/experiments/" + key + "?part=1")
		checkContains(t, text, tt.row)
		if strings.Contains(text, "% unconfirmed") != tt.explained || strings.Contains(text, "reaches 95 % by luck") != tt.explained {
			t.Errorf("%s: want an explanation: %t, in: %s", key, tt.explained, text)
		}
	}
}

func checkSignificantLossIsNotUnconfirmed(t *testing.T, s shop) {
	t.Helper()
	guardrail := newBuyersMetric()
	guardrail.Guardrail, guardrail.Margin = true, 0.9
	s.startInOwnLayer(t, "tolerated", guardrail)
	s.exposeUsers(t, "tolerated", "old", daysAgo(3), 1000, 500)
	s.exposeUsers(t, "tolerated", "new", daysAgo(3), 1000, 350)
	text := s.readPageText("/console/experiments/tolerated?part=1")
	checkContains(t, text, "within margin")
	checkOmits(t, text, "% unconfirmed")
}

func checkExperimentTabs(t *testing.T, s shop) {
	t.Helper()
	s.startInOwnLayer(t, "tabs", newBuyersMetric())
	s.exposeUsers(t, "tabs", "old", daysAgo(3), 300, 30)
	s.exposeUsers(t, "tabs", "new", daysAgo(3), 100, 30)
	_, err := s.api.MoveExperiment(t.Context(), "tabs", client.NewRun, s.applySteps(t, "tabs").Version)
	testkit.NoError(t, err)
	for path, want := range map[string][]string{
		"?run=1":            {"Results", "1 health check failed", "Sample ratio mismatch (SRM): the numbers"},
		"?run=1&tab=health": {"Health", "Sample ratio mismatch (SRM) ⚠ failed", "Edits during the run ✓ passed", "old control 50 % 75 % 300 300"},
		"/history?run=1":    {"Time series", "Daily history", "run 1, which has ended"},
		"/breakdown?run=1":  {"Breakdowns", "Select a dimension"},
		"?run=1&tab=setup":  {"Set-up and history", "Audience and treatments", "Metrics and analysis", "Started a new run"},
	} {
		path = "/console/experiments/tabs" + path
		link := `href="` + strings.ReplaceAll(path, "&", "&amp;") + `"`
		checkContains(t, s.get(path).Body.String(), link+` aria-current="page">`+want[0]+"<", "More actions")
		checkContains(t, s.get("/console/experiments/tabs?run=1").Body.String(), link)
		checkContains(t, s.readPageText(path), want[1:]...)
	}
}

func checkOnePrimaryAction(t *testing.T, s shop) {
	t.Helper()
	s.createDraft(t, "actions", "", nil)
	primary := regexp.MustCompile(`class="button primary" href="/console/experiments/actions/steps/([^"]*)"`)
	for _, tt := range []struct{ after, want client.Step }{
		{"", client.Start},
		{client.Start, client.Stop},
		{client.Pause, client.Resume},
		{client.SwitchOff, client.SwitchOn},
		{client.SwitchOn, client.Resume},
		{client.Stop, client.Stop},
		{client.Archive, ""},
	} {
		if tt.after != "" {
			s.applySteps(t, "actions", tt.after)
		}
		var got []string
		for _, found := range primary.FindAllStringSubmatch(s.get("/console/experiments/actions").Body.String(), -1) {
			got = append(got, found[1])
		}
		if strings.Join(got, " ") != string(tt.want) {
			t.Errorf("after %q, the primary actions are %q, want %q", tt.after, got, tt.want)
		}
	}
}
