package console_test

import (
	"net/http"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/console"
)

var (
	navigationBar = regexp.MustCompile(`(?s)<nav[^>]* aria-label="(Console|Section)">(.*?)</nav>`)
	consoleLink   = regexp.MustCompile(`href="(/console/[^"]*)"`)
	manualLink    = regexp.MustCompile(`class="manual" href="(/docs/[^"#]+)#?([^"]*)"`)
)

// navigationPaths returns the targets of all links in the navigation bars of a page.
func navigationPaths(page string) (paths []string) {
	for _, bar := range navigationBar.FindAllStringSubmatch(page, -1) {
		for _, link := range consoleLink.FindAllStringSubmatch(bar[2], -1) {
			paths = append(paths, link[1])
		}
	}
	return paths
}

// Each page of the navigation links to a page and a heading that the manual has.
func TestNavigation_linksToTheManual(t *testing.T) {
	t.Parallel()
	b := newBrowser(t, newService(t))
	seen := map[string]bool{}
	for queue := []string{"/console/experiments"}; len(queue) > 0; queue = queue[1:] {
		if seen[queue[0]] {
			continue
		}
		seen[queue[0]] = true
		page := b.get(queue[0]).Body.String()
		queue = append(queue, navigationPaths(page)...)
		link := manualLink.FindStringSubmatch(page)
		if link == nil {
			t.Fatalf("%s has no link to the manual", queue[0])
		}
		target := b.get(path.Join(path.Dir(link[1]), b.get(link[1]).Header().Get("Location")))
		if target.Code != http.StatusOK || !strings.Contains(target.Body.String(), `<h1 id=`) || !strings.Contains(target.Body.String(), ` id="`+link[2]) {
			t.Errorf("%s links to the missing heading %s of %s", queue[0], link[2], link[1])
		}
	}
	if len(seen) < 18 || b.get("/console/overview").Code != http.StatusOK {
		t.Errorf("the navigation leads to only %d pages, or the released URL of the overview is gone", len(seen))
	}
}

func TestHeader_namesTheEnvironment(t *testing.T) {
	t.Parallel()
	api := newService(t)
	for name, want := range map[string]string{"production": "production", "": "example.com"} {
		page := newBrowser(t, api, func(o *console.Options) { o.Environment = name }).get("/console/flags").Body.String()
		checkContains(t, page, "<title>Flags · "+want+" · xpd</title>", "Environment: </span>"+want)
	}
}
