// Package manual turns the Markdown pages in docs/ into a website with navigation and search. All links of the site are relative
// and nothing is loaded from another host, so the same files work in the console, on any web server and from a local directory.
package manual

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
)

//go:embed assets
var assets embed.FS

// The site's files that have no page in the source.
const (
	homeFile   = "index.html"
	searchFile = "search.html"
	indexFile  = "search-index.js"
)

// findingsPage has a table row for the code of each finding.
const findingsPage = "reference/doctor-codes.md"

// Site is the website of a manual. Each file is rendered at its first use. The methods may be called concurrently.
type Site struct {
	source fs.FS
	files  map[string]func() ([]byte, error)
	pages  []string // the paths of the Markdown files in source

	contents        func() ([]chapter, error)
	compressedIndex func() ([]byte, error)
}

// New returns the site for a directory of Markdown pages and images. The page README.md must list the pages in tables. The
// directory is normally embedded, so New panics if it cannot be listed.
func New(source fs.FS) *Site {
	s := &Site{source: source, files: map[string]func() ([]byte, error){}}
	s.contents = sync.OnceValues(s.readContents)
	s.files[searchFile] = sync.OnceValues(s.renderSearchPage)
	s.files[indexFile] = sync.OnceValues(s.renderSearchIndex)
	s.compressedIndex = sync.OnceValues(s.compressSearchIndex)
	for _, name := range []string{"manual.css", "manual.js", "language.js", "synonyms.js", "ranking.js", "search.js"} {
		s.files[name] = func() ([]byte, error) { return assets.ReadFile("assets/" + name) }
	}
	err := fs.WalkDir(source, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil || entry.IsDir():
		case path.Ext(name) == ".md":
			s.pages = append(s.pages, name)
			s.files[address(name)] = sync.OnceValues(func() ([]byte, error) { return s.renderPage(name) })
		default:
			s.files[name] = func() ([]byte, error) { return fs.ReadFile(source, name) }
		}
		return err
	})
	if err != nil {
		panic(fmt.Errorf("list the pages of the manual: %w", err))
	}
	return s
}

// address returns the site's address for the path of a Markdown page, which may end with an anchor.
func address(page string) string {
	file, anchor, hasAnchor := strings.Cut(page, "#")
	if dir, name := path.Split(file); name == contentsPage {
		file = dir + homeFile
	} else if stem, isPage := strings.CutSuffix(file, ".md"); isPage {
		file = stem + ".html"
	}
	if hasAnchor {
		return file + "#" + anchor
	}
	return file
}

// ServeHTTP serves the file that the request's path names. The caller must strip the site's prefix from the path.
func (s *Site) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	name := strings.TrimPrefix(r.URL.Path, "/")
	if name == "" || strings.HasSuffix(name, "/") {
		name += homeFile
	}
	if target := s.findRedirect(name); target != "" {
		w.Header().Set("Location", target) // http.Redirect would resolve the target without the site's prefix.
		w.WriteHeader(http.StatusFound)
		return
	}
	render, exists := s.files[name]
	if !exists {
		s.serveNotFound(w, name)
		return
	}
	isCompressed := name == indexFile && strings.Contains(r.Header.Get("Accept-Encoding")+",", "gzip,")
	if isCompressed {
		render = s.compressedIndex
	}
	content, err := render()
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	if w.Header().Add("Vary", "Accept-Encoding"); isCompressed {
		w.Header().Set("Content-Encoding", "gzip")
	}
	w.Header().Set("Cache-Control", "no-cache") // An upgrade changes the files, so browsers must check the ETag.
	w.Header().Set("ETag", fmt.Sprintf(`"%x"`, sha256.Sum256(content)))
	http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(content))
}

// serveNotFound responds with a page that has the table of contents and the search box.
func (s *Site) serveNotFound(w http.ResponseWriter, name string) {
	const maxDepth = 8 // Each level of the address lengthens every relative link of the page.
	page, err := s.renderFrame(frame{
		Address: strings.Repeat("/", min(strings.Count(name, "/"), maxDepth)), Title: "Page not found",
		Body: "<h1>Page not found</h1><p>The manual of this release has no such page. Use the search box or the table of contents.</p>",
	})
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(http.StatusNotFound)
	_, _ = w.Write(page) // A write error means that the client has disconnected.
}

// findRedirect returns the relative address for a Markdown file, a page name without an extension, or the code of a finding.
func (s *Site) findRedirect(name string) string {
	switch {
	case slices.Contains(s.pages, name):
		return path.Base(address(name))
	case slices.Contains(s.pages, name+".md"):
		return path.Base(address(name + ".md"))
	case findingCode.MatchString(strings.ToUpper(name)):
		return address(findingsPage) + "#" + strings.ToLower(name)
	}
	return ""
}

// Write writes the site into a directory, and returns the path of the home page. Other files in the directory stay.
func (s *Site) Write(dir string) (home string, err error) {
	for _, name := range slices.Sorted(maps.Keys(s.files)) {
		content, err := s.files[name]()
		if err != nil {
			return "", err
		}
		file := filepath.Join(dir, filepath.FromSlash(name))
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil { //nolint:gosec // A web server must be able to read the site.
			return "", err
		}
		if err := os.WriteFile(file, content, 0o644); err != nil { //nolint:gosec // See above.
			return "", err
		}
	}
	return filepath.Join(dir, homeFile), nil
}
