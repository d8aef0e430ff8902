package console_test

import (
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

var listedExperiment = regexp.MustCompile(`<th scope="row"><a href="/console/experiments/([^"]*)"`)

// listExperimentKeys returns the keys in the experiment list at path, in alphabetical order.
func (b *browser) listExperimentKeys(path string) string {
	var keys []string
	for _, found := range listedExperiment.FindAllStringSubmatch(b.get(path).Body.String(), -1) {
		keys = append(keys, found[1])
	}
	slices.Sort(keys)
	return strings.Join(keys, " ")
}

func TestList_filters(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	for key, about := range map[string][]string{"a": {"R&D", "checkout", "mobile"}, "b": {"Search", "mobile"}, "c": {"R&D"}} {
		s.createDraft(t, key, "", func(d *experiment.Definition) {
			d.Owner, d.Tags, d.Metrics = about[0], about[1:], []experiment.Metric{newBuyersMetric()}
		})
	}
	s.applySteps(t, "a", client.Start)
	s.applySteps(t, "b", client.Start, client.Pause)
	for key, bought := range map[string]int{"a": 300, "b": 100} {
		s.exposeUsers(t, key, "old", daysAgo(3), 1000, 200)
		s.exposeUsers(t, key, "new", daysAgo(3), 1000, bought)
	}
	owner := "owner=" + url.QueryEscape("R&D")
	for query, want := range map[string]string{
		"experiments": "a b c", "experiments?" + owner: "a c", "experiments?tag=mobile": "a b", "experiments?tag=mobile&" + owner: "a", "experiments?q=checkout": "a",
		"experiments?state=draft&" + owner: "c", "experiments?state=paused": "b", "experiments?tag=none": "", "overview": "a b",
	} {
		if got := s.listExperimentKeys("/console/" + query); got != want {
			t.Errorf("%s lists %q, want %q", query, got, want)
		}
	}
	checkContains(t, s.get("/console/experiments?tag=mobile&"+owner).Body.String(), `href="/console/experiments?owner=R%26D&amp;state=active&amp;tag=mobile"`)
	if got := s.get("/console/experiments/a/summary").Header().Get("Location"); got != "/console/experiments/a" {
		t.Errorf("the released URL of a summary leads to %q", got)
	}
	checkContains(t, s.readPageText("/console/experiments?wait=1"), "2,000 exposed ▲ better +50 % buyers ✓ healthy", "▼ worse -50 % buyers", "Search")
	file := s.downloadCSV(t, "/console/experiments?tag=mobile&sort=experiments.4&download=experiments.csv") // The rows are sorted by the page's Lift column.
	if got := extractColumn(file, slices.Index(file[0], "Tags")); !slices.Equal(got, []string{"mobile", "checkout, mobile"}) {
		t.Errorf("the file has the tags %q", got)
	}
	if got := s.downloadCSV(t, "/console/overview?download=running.csv"); len(got) != 3 || got[0][3] != "Took part" {
		t.Errorf("the released download of the overview is %q", got)
	}
}

func TestNavigation_showsWhatTheRoleCanUse(t *testing.T) {
	t.Parallel()
	s := newGuardedShop(t)
	for role, want := range map[string]string{
		"viewer": "experiments flags metrics segments setup domains approvals", "experimenter": "experiments flags metrics customers setup domains approvals",
	} {
		paths := navigationPaths(s.signInAs(t, role).get("/console/experiments/mine").Body.String())
		if got := strings.ReplaceAll(strings.Join(paths, " "), "/console/", ""); got != want {
			t.Errorf("the sections of %s lead to %q, want %q", role, got, want)
		}
	}
}
