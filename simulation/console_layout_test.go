package simulation_test

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/cdp"
	cdppage "github.com/chromedp/cdproto/page"
	"github.com/chromedp/cdproto/security"
	"github.com/chromedp/chromedp"

	"github.com/xpd-platform/xpd/client/manifest"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// layoutScript returns the layout defects of the current page.
//
//go:embed testdata/layout.js
var layoutScript string

// TestLayout checks every page of the console for overlapping and clipped text, at the widths of a phone and of a desktop.
// It finds the pages by following links, first on an empty cluster and then with data. If XPD_PICTURES names a directory,
// the test saves a screenshot of each page there.
func TestLayout(t *testing.T) { //nolint:paralleltest // see faults_test.go
	tab := browse(t)
	dir := t.TempDir() // It is created first, so that it is removed after the sink has stopped.
	cluster := dedicated(t, &bed{tune: func(o *localcluster.Options) { o.Secure, o.Nodes = true, 2 }}).use(t)
	c := &layoutCrawler{rolesScenario: rolesScenario{t, tab, cluster, cluster.URLs()[0] + "/console/"}}
	c.do(chromedp.Func(func(ctx context.Context, tab *chromedp.Target) error { // The cluster has its own CA.
		_, err := cdp.Call(ctx, tab, security.SetIgnoreCertificateErrors, security.SetIgnoreCertificateErrorsParams{Ignore: true})
		return err
	}), setColorScheme("light"), follow(c.root+"sign-in"), see("Times are in Europe/Berlin."))
	acceptDialogs(tab)
	c.checkPage("sign-in")
	c.do(fill("Token", cluster.Token()), press("Sign in"), see("Sign out"))

	t.Run("empty", func(t *testing.T) { //nolint:paralleltest // The subtests share a browser tab.
		crawler := layoutCrawler{rolesScenario: rolesScenario{t, tab, cluster, c.root}, prefix: "empty-"}
		crawler.crawl("experiments")
	})
	t.Run("data", func(t *testing.T) { //nolint:paralleltest // See above.
		crawler := layoutCrawler{rolesScenario: rolesScenario{t, tab, cluster, c.root}}
		sharePath := installLayoutData(tab, t, cluster, dir)
		crawler.checkLinkedPages()
		crawler.checkReviewedDraft()
		crawler.checkFlagPreviews()
		crawler.checkUnlinkedPages(sharePath)
	})
}

func (c *layoutCrawler) checkLinkedPages() {
	c.t.Helper()
	c.crawl("experiments/"+runningKey, "", "customers?type=user&id="+url.QueryEscape(longUserID), "figures?experiment="+runningKey,
		"power?lift=10&experiment="+runningKey)
	for _, feature := range []string{
		"experiments/" + draftKey, "experiments/*/edit", "experiments/*/history", "experiments/*/breakdown", "experiments/*/steps/stop", "flags/" + longFlag,
		"models/" + longName, "feeds/" + longName, "sinks", "leases", "cluster", "top", "access", "upload", "approvals", "flags/*/restore",
	} {
		if !c.seen[feature] {
			c.t.Errorf("no link leads to %s", feature)
		}
	}
}

// checkReviewedDraft checks the pages of the draft after a rejection and after an approval.
func (c *layoutCrawler) checkReviewedDraft() {
	c.t.Helper()
	approver, err := c.cluster.Client(access.RoleExperimenter)
	if err != nil {
		c.t.Fatal(err)
	}
	if _, err := approver.Approvals().Reject(c.tab, draftKey, 1, "Ask "+longOwner+" about "+longWord); err != nil {
		c.t.Fatal(err)
	}
	c.checkAfter("draft-rejected", "experiments/"+draftKey)
	if _, err := approver.Approvals().Approve(c.tab, draftKey, 1, "Agreed with "+longOwner); err != nil {
		c.t.Fatal(err)
	}
	c.checkAfter("draft-approved", "experiments/"+draftKey)
	c.checkAfter("draft-start", "experiments/"+draftKey+"/steps/start")
}

// checkFlagPreviews checks the preview of a rollback, and the comparison with an export that changes the same flag.
func (c *layoutCrawler) checkFlagPreviews() {
	c.t.Helper()
	c.checkAfter("flag-editor", "flags/"+longFlag, press("Edit rule 1"), see("Remove rule"))
	c.do(press("Roll back to 0 %"), see("Users that get another value"))
	c.checkPage("flag-preview")
	export := manifest.ExportMarker + "\nflags: [{key: " + longFlag + ", default: " + longWord + "}, {key: " + longName + ", default: false}]"
	c.checkAfter("definitions-conflict", "upload/definitions", fill("Or paste the contents", export), press("Preview changes"), see("Conflicts"))
	c.do(tick("Replace them with the files' changes"), press("Preview changes"), see("After the change"))
	c.checkPage("definitions-plan")
}

// checkUnlinkedPages checks the responses to forms, an error page and a share link's page. It ends the session.
func (c *layoutCrawler) checkUnlinkedPages(sharePath string) {
	c.t.Helper()
	c.checkAfter("token-created", "access", press("New token"), fill("Name", "new_"+longName), tick("View all results"), press("Create token"), see("Token created"))
	c.checkAfter("share-link-created", "experiments/"+runningKey+"/links", press("Create link"), see("Link created"))
	c.checkAfter("preview-link-created", "experiments/"+runningKey+"/testers", fill("Page URL", "shop.example/"+longName), press("Create link"), see("Link created"))
	c.checkAfter("edit-preview", "experiments/"+draftKey+"/edit", press("Preview changes"))
	c.checkAfter("upload-mapping", "upload", selectFile(c.t, longName+".csv", "CustomerID,InvoiceDate,Total,"+longWord+"\n"+longUserID+",2026-01-31,19.99,"+longWord+"\n"),
		press("Preview import"), see("Column mapping"))
	c.do(fill("Currency of all amounts", "EUR"), press("Preview import"), see("Nothing has been stored yet"))
	c.checkPage("upload-preview")
	c.checkAfter("not-found", "experiments/no_"+longName, see("Not found"))
	c.do(chromedp.Func(forgetCookies), follow(c.cluster.URLs()[0]+sharePath), see("Times are in Europe/Berlin."), see(longWord))
	c.checkPage("shared")
}

// layoutCrawler checks the layout of the pages that it reaches by links.
type layoutCrawler struct {
	rolesScenario

	prefix string          // the start of the screenshots' file names
	seen   map[string]bool // the features of the visited pages; see pageFeatures
}

// crawl checks the given pages, and every page with a new feature that is reachable from them. The addresses are relative to
// the console's root.
func (c *layoutCrawler) crawl(start ...string) {
	c.t.Helper()
	c.seen = map[string]bool{}
	var queue []string
	enqueue := func(addresses []string) {
		for _, address := range addresses {
			isNew := false
			for _, feature := range pageFeatures(address) {
				isNew, c.seen[feature] = isNew || !c.seen[feature], true
			}
			if isNew {
				queue = append(queue, address)
			}
		}
	}
	enqueue(start)
	for len(queue) > 0 {
		address := queue[0]
		queue = queue[1:]
		c.do(chromedp.Navigate(c.root + address))
		if status := c.read(`String(performance.getEntriesByType("navigation")[0].responseStatus)`); status != "200" {
			c.t.Errorf("the link to %s leads to status %s", address, status)
		}
		enqueue(strings.Fields(c.read(fmt.Sprintf(`[...document.querySelectorAll("a[href]:not([download])")].map((a) => a.href.split("#")[0])
			.filter((href) => href.startsWith(%[1]q)).map((href) => href.slice(%[1]q.length)).join(" ")`, c.root))))
		c.checkPage(address)
	}
}

// pageFeatures returns what distinguishes the layout of the page at a relative address: its path, the names of its query
// parameters, and its tab. Every object, such as an experiment, is visited with all its tabs, because its state determines its
// page. The other pages of an object count once for all objects. A download or a sorted table has no features.
func pageFeatures(address string) []string {
	page, rawQuery, _ := strings.Cut(address, "?")
	query, _ := url.ParseQuery(rawQuery) // The browser has encoded the query.
	if query.Has("download") || query.Has("format") || path.Ext(page) == ".csv" {
		return nil
	}
	pattern := page
	if segments := strings.Split(page, "/"); len(segments) > 2 || len(segments) == 2 && !query.Has("tab") && rawQuery != "" {
		segments[1] = "*"
		pattern = strings.Join(segments, "/")
	}
	query.Del("sort")
	query.Del("rows")
	if len(query) == 0 && rawQuery != "" {
		return nil
	}
	features := []string{pattern}
	for name := range query {
		if name == "tab" {
			name += "=" + query.Get(name)
		}
		features = append(features, pattern+"?"+name)
	}
	return features
}

// checkAfter opens a page, performs actions, and checks the resulting page.
func (c *layoutCrawler) checkAfter(name, address string, actions ...act) {
	c.t.Helper()
	c.do(chromedp.Navigate(c.root + address))
	c.do(actions...)
	c.checkPage(name)
}

// acceptDialogs confirms every dialog of the tab, such as the warning about unsaved input, which would block a navigation.
func acceptDialogs(tab context.Context) {
	dialogs := chromedp.Events(tab, cdppage.JavascriptDialogOpening)
	go func() {
		for _, err := range dialogs {
			if err != nil {
				return
			}
			_, _ = chromedp.Call(tab, cdppage.HandleJavaScriptDialog, cdppage.HandleJavaScriptDialogParams{Accept: true}) // The tab may have closed.
		}
	}()
}

var nonWordCharacters = regexp.MustCompile(`\W+`)

// checkPage reports the defects of the current page at both widths.
func (c *layoutCrawler) checkPage(name string) {
	c.t.Helper()
	const maxReported = 5
	file := c.prefix + nonWordCharacters.ReplaceAllString(name[:min(len(name), 150)], "-")
	for _, width := range []int64{400, 1400} {
		c.do(chromedp.Func(loaded), chromedp.EmulateViewport(width, 900))
		defects, err := chromedp.Run(c.tab, chromedp.Evaluate[[]string](layoutScript))
		if dir := os.Getenv("XPD_PICTURES"); dir != "" && err == nil {
			image, errImage := chromedp.Run(c.tab, chromedp.FullScreenshot(100))
			err = errors.Join(errImage, os.WriteFile(filepath.Join(dir, fmt.Sprintf("%s-%d.png", file, width)), image, 0o600))
		}
		if err != nil {
			c.t.Fatal(err)
		}
		if len(defects) > 0 {
			c.t.Errorf("%s%s has %d defects at %d pixels:\n%s", c.prefix, name, len(defects), width, strings.Join(defects[:min(len(defects), maxReported)], "\n"))
		}
	}
}

// TestLayout_findsDefects shows that the script reports each kind of defect, and accepts intentional designs.
func TestLayout_findsDefects(t *testing.T) { //nolint:paralleltest // see faults_test.go
	tab := browse(t)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, "<!doctype html><body>"+r.FormValue("body"))
	}))
	defer server.Close()
	long, lines := strings.Repeat("W", 60), strings.Repeat("word ", 100)
	for _, tt := range []struct{ name, body, want string }{
		{"text over text", `<p>first</p><p style="margin-top: -2em">second</p>`, "overlap"},
		{"a cell that runs into the next", `<table style="table-layout: fixed; width: 100px"><tr><td>WWWWWWWW<td>b</table>`, "overlap"},
		{"text over a field", `<input name="a"><span style="margin-left: -3em">label</span>`, "overlap"},
		{"chart labels", `<svg><text x="10" y="20">1 May</text><text x="20" y="20">2 May</text></svg>`, "overlap"},
		{"an overlap in a scroll region", `<div style="overflow: auto; white-space: nowrap">` + long + ` a<b style="margin-left: -1em">WW</b></div>`, "overlap"},
		{"text cut off at the right", `<div style="overflow: hidden"><p><b>` + long + `</b></p></div>`, "clipped"},
		{"text cut off at the bottom", `<div style="overflow: hidden; height: 1.5em">` + lines + `</div>`, "clipped"},
		{"a defect in closed details", `<details><summary>More</summary><p style="overflow: hidden">` + long + `</p></details>`, "clipped"},
		{"text that leaves its card", `<div style="border: 1px solid; width: 50px">WWWWWWWW</div>`, "outside its box"},
		{"a menu beyond the left edge", `<details class="menu"><summary>More</summary><p style="position: absolute; left: -2em">Archive</p></details>`, "outside the page"},
		{"a squeezed column", `<table style="overflow-wrap: anywhere"><tr><td>` + long + long + `<td>active</table>`, "broken word"},
		{"a wide page", `<div style="width: 500px; height: 1px"></div>`, "sideways scrolling"},

		{"wrapped text", `<h1 style="line-height: 1.1; overflow-wrap: anywhere">` + long + `</h1><p>` + lines, ""},
		{"a scroll region", `<div style="display: flex"><pre style="overflow: auto">` + long + `</pre><p>beside</p></div>`, ""},
		{"a line clamp", `<p style="display: -webkit-box; -webkit-box-orient: vertical; -webkit-line-clamp: 2; overflow: hidden">` + lines + `</p><p>below`, ""},
		{"an ellipsis", `<p style="overflow: hidden; text-overflow: ellipsis">` + long, ""},
		{"text for screen readers", `<b style="position: absolute; width: 1px; overflow: hidden; clip-path: inset(50%)">hidden</b>shown`, ""},
		{"a menu over the page", `<details class="menu"><summary>More</summary><div style="position: absolute">Archive</div></details>below`, ""},
	} {
		err := chromedp.Do(tab, chromedp.EmulateViewport(400, 900), chromedp.Navigate(server.URL+"?body="+url.QueryEscape(tt.body)))
		defects, errScript := chromedp.Run(tab, chromedp.Evaluate[[]string](layoutScript))
		if err := errors.Join(err, errScript); err != nil {
			t.Fatalf("%s: %v", tt.name, err)
		}
		if got, _, _ := strings.Cut(strings.Join(defects, "\n"), ":"); got != tt.want {
			t.Errorf("%s: the defects are %q, want the kind %q", tt.name, defects, tt.want)
		}
	}
}
