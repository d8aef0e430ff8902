package manual_test

import (
	"html"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/xpd-platform/xpd/docs"
	"github.com/xpd-platform/xpd/internal/manual"
	"github.com/xpd-platform/xpd/internal/testkit"
)

func get(site http.Handler, address string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	site.ServeHTTP(w, httptest.NewRequest(http.MethodGet, address, nil))
	return w
}

// The written site has every page of the repository, equals the served site, and has a target for every link.
func TestSite_isComplete(t *testing.T) {
	t.Parallel()
	site, dir, files := manual.New(docs.Files), t.TempDir(), map[string]string{}
	_, err := site.Write(dir)
	testkit.NoError(t, err)
	testkit.NoError(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text, err := os.ReadFile(path.Join(dir, name))
		if files[name] = string(text); get(site, "/"+name).Body.String() != files[name] {
			t.Errorf("the served file %s differs from the written file", name)
		}
		return err
	}))
	checkLink := func(from, address string) {
		target, err := url.Parse(html.UnescapeString(address))
		testkit.NoError(t, err)
		file := from
		if target.Path != "" {
			file = path.Join(path.Dir(from), target.Path)
		}
		if text, ok := files[file]; target.Host == "" && (!ok || target.Fragment != "" && !strings.Contains(text, ` id="`+target.Fragment+`"`)) {
			t.Errorf("%s: the link to %q is broken", from, address)
		}
	}
	links := regexp.MustCompile(`<[^>]* (?:href|src|action)="([^"]*)"|"address":"([^"]*)"`)
	for name, text := range files {
		if path.Ext(name) == ".html" || name == "search-index.js" {
			for _, match := range links.FindAllStringSubmatch(text, -1) {
				checkLink(name, match[1]+match[2])
			}
		}
	}

	// Messages and the console name Markdown files and the codes of findings.
	codes, err := fs.ReadFile(docs.Files, "reference/doctor-codes.md")
	testkit.NoError(t, err)
	names := regexp.MustCompile(`XPD-D\d+`).FindAllString(string(codes), -1)
	testkit.NoError(t, fs.WalkDir(os.DirFS("../../docs"), ".", func(name string, _ fs.DirEntry, err error) error {
		if path.Ext(name) == ".md" {
			names = append(names, name)
		}
		return err
	}))
	for _, name := range names {
		checkLink(name, get(site, "/"+name).Header().Get("Location"))
	}
}

func TestSite_rendersMarkdown(t *testing.T) {
	t.Parallel()
	site := manual.New(fstest.MapFS{
		"README.md": {Data: []byte("# Manual\n\n## Guides\n\n| Page | Contents |\n|---|---|\n| [Backups](ops/backups.md) | Restores |\n")},
		"ops/backups.md": {Data: []byte("# Backups\n\n## The `--to` flag\n\n## Limits\n\n## Limits\n\n<script>alert(1)</script>\n\n" +
			`<a id="moved"></a>Text <a id="x" onclick="alert(1)">.` + "\n\n" +
			"See [the index](../README.md#guides) and [the *role*](../../ansible/README.md).\n\n```sql\nSELECT '<b>'\n```\n")},
	})
	page := get(site, "/ops/backups.html").Body.String()
	for _, want := range []string{
		`<title>Backups · xpd manual</title>`, `<h2 id="the---to-flag">`, `<h2 id="limits-1">`, `<a href="../index.html#guides">`,
		`the <em>role</em> (ansible/README.md in the source tree).`, `<span class="k">SELECT</span>`, `&lt;b&gt;`,
		`<a id="moved"></a>Text`, `<h2>Guides</h2>`, `<a href="../ops/backups.html" aria-current="page">Backups</a>`,
	} {
		if !strings.Contains(page, want) {
			t.Errorf("the page lacks %s:\n%s", want, page)
		}
	}
	if missing := get(site, "/ops/").Body.String(); !strings.Contains(missing, `action="../search.html"`) {
		t.Errorf("a missing page has no search box:\n%s", missing)
	}
	if strings.Contains(page, "alert(1)") {
		t.Error("the page has the raw HTML of its source")
	}
	for address, want := range map[string]int{
		"/": http.StatusOK, "/ops/": http.StatusNotFound, "/page.html": http.StatusNotFound, "/ops/backups": http.StatusFound, "/xpd-d021": http.StatusFound,
	} {
		if got := get(site, address).Code; got != want {
			t.Errorf("%s has status %d, want %d", address, got, want)
		}
	}
}

func TestSite_indexesPassagesLinksAndKeywords(t *testing.T) {
	t.Parallel()
	site := manual.New(fstest.MapFS{
		"README.md":      {Data: []byte("# Manual\n")},
		"ops/backups.md": {Data: []byte("# Backups\n\nSee [Expiry](#retention).\n\n## Retention\n\n<!-- keywords: prune -->\n\n- Days\n- <http://localhost/>\n")},
		"sdks/go.md":     {Data: []byte("# Go\n\nKeep [copies](../ops/backups.md) for [a month](../ops/backups.md#retention).\n")},
	})
	index := get(site, "/search-index.js").Body.String()
	for _, want := range []string{
		`"title":"Backups","passages":["See Expiry."],"links":["copies"]`,
		`"title":"Retention","passages":["Days","http://localhost/"],"links":["a month","expiry"],"summary":"","keywords":"prune"`,
	} {
		if !strings.Contains(index, want) {
			t.Errorf("the index lacks %s:\n%s", want, index)
		}
	}
	if strings.Contains(get(site, "/ops/backups.html").Body.String(), "prune") {
		t.Error("the page shows its keywords")
	}
}

func TestSite_compressesTheSearchIndex(t *testing.T) {
	t.Parallel()
	site := manual.New(fstest.MapFS{"README.md": {Data: []byte("# Manual\n")}})
	server := httptest.NewServer(site)
	defer server.Close()
	resp, err := server.Client().Get(server.URL + "/search-index.js")
	testkit.NoError(t, err)
	defer resp.Body.Close()
	index, err := io.ReadAll(resp.Body)
	testkit.NoError(t, err)
	if want := get(site, "/search-index.js").Body.String(); !resp.Uncompressed || string(index) != want {
		t.Errorf("got %q (compressed: %t), want the compressed form of %q", index, resp.Uncompressed, want)
	}
}
