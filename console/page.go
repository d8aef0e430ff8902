package console

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"fmt"
	"html/template"
	"maps"
	"mime"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strconv"
	"time"

	"github.com/xpd-platform/xpd/console/internal/localtime"
)

// pages maps page names to their templates.
type pages map[string]*template.Template

// parsePages parses each page's template in the directory pages together with the shared layout. It panics if a template is invalid.
func parsePages(pageFiles embed.FS, funcs template.FuncMap) pages {
	shared := template.Must(template.New("").Funcs(funcs).ParseFS(pageFiles, "pages/frame.html", "pages/*parts.html"))
	names, err := pageFiles.ReadDir("pages")
	if err != nil {
		panic(err) // the files are embedded
	}
	parsed := pages{}
	for _, file := range names {
		name := file.Name()[:len(file.Name())-len(path.Ext(file.Name()))]
		parsed[name] = template.Must(template.Must(shared.Clone()).ParseFS(pageFiles, "pages/"+file.Name()))
	}
	return parsed
}

// frame is the data (the dot) of every page template. It holds the layout's data, and the page's own data in Data.
type frame struct {
	Title  string
	Nav    navigation
	Done   string // confirms the viewer's last action
	Form   string // the CSRF token that forms must include
	SignIn bool   // the viewer has a session and can sign out
	Who    string // the name of the signed-in user or token
	Zone   string // the time zone in which the page shows times
	Wanted string // the browser's time zone; differs from Zone if the server does not know it
	Again  bool   // the request was a GET, so the page can be reloaded
	Now    time.Time
	Data   any

	zone  *time.Location
	visit *visit
}

// show renders a full page with the given HTTP status. The argument name is the template file in pages/, without its extension.
func (v *visit) show(status int, name, title string, data any) error {
	return v.render(status, name, "frame", title, data)
}

// fragment renders an HTML fragment that the script inserts into a page.
func (v *visit) fragment(name string, data any) error {
	return v.render(http.StatusOK, name, "main", "", data)
}

// render executes the template named by part, from the templates of the page named by name. If the request is for a
// download, render sends one of the page's tables instead of the page.
func (v *visit) render(status int, name, part, title string, data any) error {
	f := frame{
		Title: title, Nav: v.navigation(), Done: doneText(v.r.URL.Query().Get("done")), Form: v.csrfToken,
		SignIn: v.hasSession() && name != "sign-in", Who: v.name,
		Zone: v.zone.String(), Wanted: browserZoneName(v.r), Again: v.mayReload(), Now: v.c.Now().In(v.zone), Data: data, zone: v.zone, visit: v,
	}
	var b bytes.Buffer
	if err := v.c.pages[name].ExecuteTemplate(&b, part, f); err != nil {
		return fmt.Errorf("render page %s: %w", name, err)
	}
	page := b.Bytes()
	if v.r.Method == http.MethodGet && status == http.StatusOK {
		if file := v.r.URL.Query().Get(downloadParam); file != "" {
			return v.sendTable(page, file)
		}
		var err error
		if page, err = rewriteTables(page, tableTools{page: pageOf(*v.r.URL), from: *v.r.URL}.write); err != nil {
			return fmt.Errorf("render page %s: %w", name, err)
		}
	}
	page = localtime.Rewrite(page, v.zone)
	v.w.Header().Set("Content-Type", "text/html; charset=utf-8")
	v.w.Header().Set("Content-Length", strconv.Itoa(len(page)))
	v.w.WriteHeader(status)
	_, _ = v.w.Write(page) // a write fails only if the client has disconnected
	return nil
}

// browserZoneName returns the time zone name from the cookie that the script sets, or "".
func browserZoneName(r *http.Request) string {
	name, err := url.QueryUnescape(cookieValue(r, zoneCookie))
	if err != nil {
		return ""
	}
	return name
}

// loadZone returns the time zone with the given name, or fallback if the name is empty or unknown.
func loadZone(name string, fallback *time.Location) *time.Location {
	if zone, err := time.LoadLocation(name); err == nil && name != "" && name != "Local" {
		return zone
	}
	return fallback
}

// staticAssets maps file names to the embedded static files.
type staticAssets map[string]staticFile

type staticFile struct {
	media   string // the MIME type
	content []byte
	version string // a hash of the content
}

// newStaticAssets reads the files of the directory static.
func newStaticAssets(staticFiles embed.FS) staticAssets {
	names, err := staticFiles.ReadDir("static")
	if err != nil {
		panic(err) // the files are embedded
	}
	assets := staticAssets{}
	for _, file := range names {
		content, err := staticFiles.ReadFile("static/" + file.Name())
		if err != nil {
			panic(err)
		}
		sum := sha256.Sum256(content)
		assets[file.Name()] = staticFile{mime.TypeByExtension(path.Ext(file.Name())), content, hex.EncodeToString(sum[:6])}
	}
	return assets
}

// url returns a file's URL with a content hash, because browsers cache the files indefinitely.
func (s staticAssets) url(name string) (string, error) {
	f, ok := s[name]
	if !ok {
		return "", fmt.Errorf("static file %s does not exist", name)
	}
	return Root + "static/" + name + "?v=" + f.version, nil
}

// stylesheets returns the URLs of all stylesheets. console.css is first, because the other files override its rules.
func (s staticAssets) stylesheets() ([]string, error) {
	const base = "console.css"
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(s)), func(name string) bool { return path.Ext(name) != ".css" || name == base })
	var urls []string
	for _, name := range append([]string{base}, names...) {
		address, err := s.url(name)
		if err != nil {
			return nil, err
		}
		urls = append(urls, address)
	}
	return urls, nil
}

func (s staticAssets) serve(w http.ResponseWriter, r *http.Request) {
	f, ok := s[r.PathValue("file")]
	if !ok {
		http.NotFound(w, r)
		return
	}
	w.Header().Set("Cache-Control", "public, max-age=31536000, immutable")
	w.Header().Set("Content-Type", f.media)
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(f.content))
}
