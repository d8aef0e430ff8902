package console_test

import (
	"crypto/sha256"
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/api"
	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/console"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
)

// newGuardedShop returns a shop that requires tokens. The experiment "theirs" belongs to Marketing and "mine" belongs to Search. Each
// has a result and a draft copy. The secret of each token is the name of its role.
func newGuardedShop(t *testing.T) shop {
	t.Helper()
	var lines []byte
	for i, role := range []string{"viewer", "owner:search", "experimenter"} {
		lines = fmt.Appendf(lines, "token-%d %s sha256:%x\n", i, role, sha256.Sum256([]byte(role)))
	}
	file := filepath.Join(t.TempDir(), "tokens")
	testkit.NoError(t, os.WriteFile(file, lines, 0o600))
	tokens, err := access.Open(file, testLogger(t))
	testkit.NoError(t, err)
	roster := &pgcluster.Roster{People: []pgcluster.Admission{{Holder: pgcluster.Holder{Name: "Gone@shop.example"}}}}
	tokens.UseRegistry(func() *pgcluster.Roster { return roster })
	node := apitest.Serve(t, apitest.NewDB(t), func(o *api.Options) {
		o.Guard = access.New(access.Options{Tokens: tokens, Logger: o.Logger, Registry: o.Registry})
	})
	f := &service{store: node.Store, tokens: tokens}
	f.Handle("/", node.Routes)
	s := shop{service: f}
	for key, owner := range map[string]string{"theirs": "Marketing", "mine": "Search"} {
		d := s.startInOwnLayer(t, key, experiment.Metric{Key: "buyers", Kind: experiment.MetricConversion, Event: "purchase"})
		d.Owner, d.Description = owner, "a plan of ours"
		_, err := s.store.ReviseExperiment(t.Context(), d, 0)
		testkit.NoError(t, err)
		s.exposeUsers(t, key, "old", daysAgo(2), 30, 3)
		s.exposeUsers(t, key, "new", daysAgo(2), 30, 9)
		d.Key += "_draft"
		_, err = s.store.CreateExperiment(t.Context(), d)
		testkit.NoError(t, err)
	}
	return s
}

func (s shop) signInAs(t *testing.T, role string) *browser {
	t.Helper()
	b := newBrowser(t, s.service, func(o *console.Options) { o.Now = time.Now })
	if role != "" && b.signIn(role) != http.StatusSeeOther {
		t.Fatalf("%s cannot sign in", role)
	}
	return b
}

var (
	addresses = regexp.MustCompile(`(?:href|data-load)="([^"#]+)`)
	postedTo  = regexp.MustCompile(`<form[^>]* method="post"[^>]*>`)
)

// Each role follows every link that the console shows to that role. No link may lead to a page that denies access.
func TestRights_showOnlyPermittedLinksAndForms(t *testing.T) {
	t.Parallel()
	s := newGuardedShop(t)
	author := s.signInAs(t, "experimenter")
	checkSaved(t, author.submitForm("/console/new-flag", url.Values{"do": {"save"}, "key": {"chat"}, "type": {"boolean"}, "default": {"false"}}))
	checkSaved(t, author.submitForm("/console/new-segment", url.Values{"do": {"save"}, "key": {"staff"}}))
	for _, role := range []string{"viewer", "owner:search", "experimenter"} {
		b, from := s.signInAs(t, role), map[string]string{}
		for todo := []string{"/console/experiments"}; len(todo) > 0; todo = todo[1:] {
			w := b.get(todo[0])
			if w.Code == http.StatusForbidden || w.Code == http.StatusUnauthorized {
				t.Errorf("%s follows a link from %s to %s, and is denied access", role, from[todo[0]], todo[0])
			}
			for _, form := range postedTo.FindAllString(w.Body.String(), -1) {
				mayNot := role == "viewer" || role == "owner:search" && strings.Contains(todo[0], "/theirs") && !strings.Contains(todo[0], "/copy")
				if mayNot && !strings.Contains(form, "sign-out") {
					t.Errorf("%s is shown %s at %s", role, form, todo[0])
				}
			}
			for _, found := range addresses.FindAllStringSubmatch(w.Body.String(), -1) {
				path, _, _ := strings.Cut(html.UnescapeString(found[1]), "?")
				if strings.HasPrefix(path, "/console/") && from[path] == "" {
					from[path], todo = todo[0], append(todo, path)
				}
			}
		}
		for path, want := range map[string]bool{
			"experiments/theirs": true, "new-experiment": role != "viewer", "experiments/mine/edit": role != "viewer", "experiments/mine/links": role != "viewer",
			"experiments/theirs/steps/stop": role == "experimenter", "customers": role == "experimenter",
			"upload": role == "experimenter", "upload/definitions": role != "viewer", "flags/chat": true,
		} {
			if led, opens := from["/console/"+path] != "", b.get("/console/"+path).Code == http.StatusOK; led != want || opens != want {
				t.Errorf("%s has a link to %s: %t, and can open the page: %t; want %t", role, path, led, opens, want)
			}
		}
	}
}

func TestSharedResult_showsNothingElse(t *testing.T) {
	t.Parallel()
	s := newGuardedShop(t)
	made := s.signInAs(t, "owner:search").submitForm("/console/experiments/mine/links", url.Values{"days": {"1"}, "for": {nasty}}).Body.String()
	link := regexp.MustCompile(`/console/shared\?link=\w+`).FindString(made)
	if link == "" || strings.Contains(made, nasty) {
		t.Fatalf("the page has no link, or has unescaped markup: %s", made)
	}
	_, err := s.store.StepExperiment(t.Context(), "mine", experiment.Step{NewRun: true}, 0)
	testkit.NoError(t, err)
	s.exposeUsers(t, "mine", "old", daysAgo(0), 77, 0)
	guest := s.signInAs(t, "")
	for _, more := range []string{"", "&run=2&by=device"} {
		w := guest.get(link + more)
		checkContains(t, normalizeText(w.Body.String()), "buyers", "30 %")
		checkOmits(t, normalizeText(w.Body.String()), "a plan of ours", "Search", "History", "Audience and treatments", "of 77", "Run 2")
		checkOmits(t, w.Body.String(), "<form")
		for _, found := range addresses.FindAllStringSubmatch(w.Body.String(), -1) {
			if to := found[1]; !strings.HasPrefix(to, "/console/static/") && !strings.Contains(to, "link=") && to != "/console/" && !strings.HasSuffix(to, ".md") {
				t.Errorf("the shared page links to %s", to)
			}
		}
	}
	secret := strings.TrimPrefix(link, "/console/shared")
	for path, want := range map[string]int{
		"/console/experiments/mine" + secret: http.StatusSeeOther, link + "X": http.StatusNotFound, "/console/shared": http.StatusNotFound, link + "%00%ff": http.StatusNotFound,
	} {
		if got := guest.get(path).Code; got != want {
			t.Errorf("%s = %d, want %d", path, got, want)
		}
	}

	proxy, err := access.ParseProxy([]string{"192.0.2.1"}, "X-User", []string{"viewer"})
	testkit.NoError(t, err)
	b := newBrowser(t, s.service, func(o *console.Options) { o.Proxy = proxy })
	for name, want := range map[string]int{"ann@shop.example": http.StatusOK, "gone@shop.example": http.StatusForbidden} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/console/experiments/mine", nil)
		r.Header.Set("X-User", name)
		if got := b.sendRequest(r).Code; got != want {
			t.Errorf("%s, authenticated by the proxy, gets status %d, want %d", name, got, want)
		}
	}
}
