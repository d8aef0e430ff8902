package console

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"html/template"
	"mime"
	"net/http"
	"net/url"
	"path"
	"strconv"
	"time"
)

// pages are the templates by their names.
type pages map[string]*template.Template

// parsePages puts each page into the frame that all share.
func parsePages(files static) pages {
	shared := template.Must(template.New("").Funcs(functions(files)).ParseFS(pageFiles, "pages/frame.html", "pages/*parts.html"))
	names, err := pageFiles.ReadDir("pages")
	if err != nil {
		panic(err) // they are in the program
	}
	all := pages{}
	for _, file := range names {
		name := file.Name()[:len(file.Name())-len(path.Ext(file.Name()))]
		all[name] = template.Must(template.Must(shared.Clone()).ParseFS(pageFiles, "pages/"+file.Name()))
	}
	return all
}

// frame is what every page is made of. It is the dot of the templates, which find what is
// particular to theirs in Data.
type frame struct {
	Title  string
	Places []link // of the navigation
	Done   string // what the viewer has just done
	Form   string
	SignIn bool   // there is somebody to sign out
	Who    string // is signed in
	Zone   string
	Wanted string // the zone that the browser has asked for; Zone is another if that is not known
	Again  bool   // the page may be loaded again
	Now    time.Time
	Data   any

	zone  *time.Location
	visit *visit
}

// show answers with a page.
func (v *visit) show(status int, name, title string, data any) error {
	return v.write(status, name, "frame", title, data)
}

// fragment answers with what the script puts into a page.
func (v *visit) fragment(name string, data any) error {
	return v.write(http.StatusOK, name, "main", "", data)
}

func (v *visit) write(status int, name, part, title string, data any) error {
	f := frame{
		Title: title, Places: v.navigation(), Done: doneText(v.r.URL.Query().Get("done")), Form: v.form,
		SignIn: v.token != "" && name != "sign-in", Who: v.name,
		Zone: v.zone.String(), Wanted: wantedZone(v.r), Again: v.r.Method == http.MethodGet, Now: v.c.Now().In(v.zone), Data: data, zone: v.zone, visit: v,
	}
	var b bytes.Buffer
	if err := v.c.pages[name].ExecuteTemplate(&b, part, f); err != nil {
		return fmt.Errorf("page %s: %w", name, err)
	}
	page := b.Bytes()
	if v.r.Method == http.MethodGet && status == http.StatusOK {
		if file := v.r.URL.Query().Get(downloadParam); file != "" {
			return v.download(page, file)
		}
		var err error
		if page, err = eachTable(page, tableTools{page: pageOf(*v.r.URL), from: *v.r.URL}.write); err != nil {
			return fmt.Errorf("page %s: %w", name, err)
		}
	}
	v.w.Header().Set("Content-Type", "text/html; charset=utf-8")
	v.w.Header().Set("Content-Length", strconv.Itoa(len(page)))
	v.w.WriteHeader(status)
	_, _ = v.w.Write(page) // the viewer has gone: nobody is left to tell
	return nil
}

// wantedZone returns the name that the script has found out.
func wantedZone(r *http.Request) string {
	name, err := url.QueryUnescape(valueOf(r, zoneCookie))
	if err != nil {
		return ""
	}
	return name
}

// zoneOf returns the viewer's time zone, or UTC until it is known.
func zoneOf(r *http.Request) *time.Location {
	name := wantedZone(r)
	if zone, err := time.LoadLocation(name); err == nil && name != "Local" {
		return zone
	}
	return time.UTC
}

// static are the files that pages name, by name.
type static map[string]staticFile

type staticFile struct {
	media   string
	content []byte
	version string
}

func newStatic() static {
	names, err := staticFiles.ReadDir("static")
	if err != nil {
		panic(err) // they are in the program
	}
	all := static{}
	for _, file := range names {
		content, err := staticFiles.ReadFile("static/" + file.Name())
		if err != nil {
			panic(err)
		}
		sum := sha256.Sum256(content)
		all[file.Name()] = staticFile{mime.TypeByExtension(path.Ext(file.Name())), content, hex.EncodeToString(sum[:6])}
	}
	return all
}

// url returns where a file is, as it is now: browsers keep it for ever.
func (s static) url(name string) (string, error) {
	f, ok := s[name]
	if !ok {
		return "", fmt.Errorf("there is no file %s", name)
	}
	return Root + "static/" + name + "?v=" + f.version, nil
}

func (s static) serve(w http.ResponseWriter, r *http.Request) {
	f, ok := s[r.PathValue("file")]
	if !ok {
		http.NotFound(w, r)
		return
	}
	w.Header().Set("Cache-Control", "public, max-age=31536000, immutable")
	w.Header().Set("Content-Type", f.media)
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(f.content))
}
