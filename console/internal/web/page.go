package web

import (
	"bytes"
	"cmp"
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
	"github.com/xpd-platform/xpd/console/internal/tables"
)

// Templates maps page names to their templates.
type Templates map[string]*template.Template

// ParseTemplates parses each page's template in the directory pages together with the shared layout. It panics if a template is invalid.
func ParseTemplates(pageFiles embed.FS, funcs template.FuncMap) Templates {
	shared := template.Must(template.New("").Funcs(funcs).ParseFS(pageFiles, "pages/frame.html", "pages/*parts.html"))
	names, err := pageFiles.ReadDir("pages")
	if err != nil {
		panic(err) // the files are embedded
	}
	parsed := Templates{}
	for _, file := range names {
		name := file.Name()[:len(file.Name())-len(path.Ext(file.Name()))]
		parsed[name] = template.Must(template.Must(shared.Clone()).ParseFS(pageFiles, "pages/"+file.Name()))
	}
	return parsed
}

// frame is the data (the dot) of every page template. It holds the layout's data, and the page's own data in Data.
type frame struct {
	Title       string
	Environment string // the cluster's name or address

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

	unitType string
	zone     *time.Location
	visit    *Visit
}

// Show renders a full page with the given HTTP status. The argument name is the template file in pages/, without its extension.
func (v *Visit) Show(status int, name, title string, data any) error {
	return v.Render(status, name, "frame", title, data)
}

// Fragment renders an HTML fragment that the script inserts into a page.
func (v *Visit) Fragment(name string, data any) error {
	return v.Render(http.StatusOK, name, "main", "", data)
}

// Render executes the template named by part, from the templates of the page named by name. If the request is for a
// download, Render sends one of the page's tables instead of the page.
func (v *Visit) Render(status int, name, part, title string, data any) error {
	f := frame{
		Title: title, Environment: cmp.Or(v.Server.Environment, v.Request.Host),
		Nav: v.navigation(), Done: doneText(v.Request.URL.Query().Get("done")), Form: v.CSRFToken, unitType: v.UnitType,
		SignIn: v.hasSession() && name != "sign-in", Who: v.Name,
		Zone: v.Zone.String(), Wanted: browserZoneName(v.Request), Again: v.mayReload(), Now: v.Server.Now().In(v.Zone), Data: data, zone: v.Zone, visit: v,
	}
	var b bytes.Buffer
	if err := v.Server.pages[name].ExecuteTemplate(&b, part, f); err != nil {
		return fmt.Errorf("render page %s: %w", name, err)
	}
	page := b.Bytes()
	if v.Request.Method == http.MethodGet && status == http.StatusOK {
		if file := v.Request.URL.Query().Get(tables.DownloadParam); file != "" {
			return v.sendTable(page, file)
		}
		var err error
		if page, err = tables.Rewrite(page, tables.Tools{Page: pageOf(*v.Request.URL), From: *v.Request.URL}.Write); err != nil {
			return fmt.Errorf("render page %s: %w", name, err)
		}
	}
	page = localtime.Rewrite(page, v.Zone)
	v.Writer.Header().Set("Content-Type", "text/html; charset=utf-8")
	v.Writer.Header().Set("Content-Length", strconv.Itoa(len(page)))
	v.Writer.WriteHeader(status)
	_, _ = v.Writer.Write(page) // a write fails only if the client has disconnected
	return nil
}

// browserZoneName returns the time zone name from the cookie that the script sets, or "".
func browserZoneName(r *http.Request) string {
	name, err := url.QueryUnescape(CookieValue(r, zoneCookie))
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

// StaticAssets maps file names to the embedded static files.
type StaticAssets map[string]staticFile

type staticFile struct {
	media   string // the MIME type
	content []byte
	version string // a hash of the content
}

// NewStaticAssets reads the files of the directory static.
func NewStaticAssets(staticFiles embed.FS) StaticAssets {
	names, err := staticFiles.ReadDir("static")
	if err != nil {
		panic(err) // the files are embedded
	}
	assets := StaticAssets{}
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

// URL returns a file's URL with a content hash, because browsers cache the files indefinitely.
func (s StaticAssets) URL(name string) (string, error) {
	f, ok := s[name]
	if !ok {
		return "", fmt.Errorf("static file %s does not exist", name)
	}
	return Root + "static/" + name + "?v=" + f.version, nil
}

// Stylesheets returns the URLs of all stylesheets. console.css is first, because the other files override its rules.
func (s StaticAssets) Stylesheets() ([]string, error) {
	const base = "console.css"
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(s)), func(name string) bool { return path.Ext(name) != ".css" || name == base })
	var urls []string
	for _, name := range append([]string{base}, names...) {
		address, err := s.URL(name)
		if err != nil {
			return nil, err
		}
		urls = append(urls, address)
	}
	return urls, nil
}

// Serve sends the file that the path value "file" names.
func (s StaticAssets) Serve(w http.ResponseWriter, r *http.Request) {
	f, ok := s[r.PathValue("file")]
	if !ok {
		http.NotFound(w, r)
		return
	}
	w.Header().Set("Cache-Control", "public, max-age=31536000, immutable")
	w.Header().Set("Content-Type", f.media)
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(f.content))
}
