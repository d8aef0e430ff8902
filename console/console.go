// Package console serves the web console: pages for people who run experiments, look a
// customer up or watch the cluster, and who need not know the API.
//
// It knows nothing that the API does not tell, and decides nothing. Each page asks the API of
// the same process, with the token of whoever looks at it, so that the rules, the roles and the
// messages are those of the API.
//
// Pages are made here, charts too, and work without a script; the one there is loads what takes
// long, and repeats what changes. Nothing comes from another host, and what people have written
// is text everywhere.
//
// Its names are for xpd's own use and may change: see docs/compatibility.md.
package console

import (
	"embed"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/console/session"
	"github.com/xpd-platform/xpd/internal/access"
)

// Root is the path below which the console is.
const Root = "/console/"

//go:embed pages/*.html
var pageFiles embed.FS

//go:embed static/*
var staticFiles embed.FS

// Options is what a console is made of. API and Logger are required.
type Options struct {
	API http.Handler // of the same process
	// Tokens are those that the API asks for; nil: nobody has to sign in.
	Tokens   *access.Tokens
	Sessions *session.Store // required with Tokens
	// Proxy has people sign in before they come here; nil: there is none.
	Proxy *access.Proxy
	// Transport reaches the other nodes, of which each knows alone what it sees; nil: any.
	Transport http.RoundTripper
	// Forward makes a request to another node one of a viewer whom Proxy has named.
	Forward func(out, viewer *http.Request)
	Secure  bool             // they speak TLS
	Now     func() time.Time // default time.Now
	Logger  *slog.Logger
}

// bounds of a page: what the API takes longer for is told as that.
const (
	pageTime   = 10 * time.Second
	reportTime = 45 * time.Second
	maxForm    = 256 << 10
)

type console struct {
	Options

	pages   pages
	static  static
	origins *http.CrossOriginProtection
}

// New returns the handler of everything below Root. Like regexp's MustCompile it panics if a
// page in the program itself is no template.
func New(o Options) http.Handler {
	if o.Now == nil {
		o.Now = time.Now
	}
	files := newStatic()
	c := &console{Options: o, pages: parsePages(files), static: files, origins: http.NewCrossOriginProtection()}
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+Root+"static/{file}", files.serve)
	for _, routes := range []map[string]handler{c.routes(), makingRoutes(c), rightsRoutes(c), feedRoutes(c), modelRoutes(), leaseRoutes()} {
		for pattern, h := range routes {
			method, path, _ := strings.Cut(pattern, " ")
			mux.HandleFunc(method+" "+Root+path, c.serve(h))
		}
	}
	mux.HandleFunc(Root, c.serve(func(*visit) error { return errNoPage }))
	return withSecurityHeaders(mux)
}

// routes lists the pages and forms that no other file does.
func (c *console) routes() map[string]handler {
	return map[string]handler{
		"GET {$}":                             c.home,
		"GET sign-in":                         c.signInForm,
		"POST sign-in":                        c.signIn,
		"POST sign-out":                       c.signOut,
		"GET new-experiment":                  c.newExperiment,
		"POST new-experiment":                 c.create,
		"GET experiments/{key}/edit":          c.edit,
		"POST experiments/{key}/edit":         c.change,
		"GET customers":                       c.customer,
		"GET figures":                         c.figures,
		"GET figures/series.csv":              c.figuresFile,
		"GET sinks":                           c.sinks,
		"POST sinks":                          c.changeSink,
		"GET cluster":                         c.cluster,
		"GET cluster/now":                     c.clusterNow,
		"GET cluster/reach":                   c.reach,
		"GET top":                             c.top,
		"GET top/now":                         c.topNow,
		"GET cluster/switchover":              c.switchoverForm,
		"POST cluster/switchover":             c.switchover,
		"GET experiments":                     c.experiments,
		"GET experiments/{key}":               c.experiment,
		"GET experiments/{key}/summary":       c.summary,
		"GET experiments/{key}/breakdown":     breakdown,
		"POST experiments/{key}/notes":        changeNotes,
		"GET domains/{key}/result":            holdoutResult,
		"GET overview":                        overview,
		"GET overview/lessons":                lessons,
		"GET power":                           power,
		"GET experiments/{key}/history":       c.history,
		"GET experiments/{key}/steps/{step}":  c.stepForm,
		"POST experiments/{key}/steps/{step}": c.takeStep,
	}
}

// Beside serves the console below Root, and api for everything else. A browser that asks for
// the root finds the console.
func Beside(api http.Handler, o Options) http.Handler {
	o.API = api
	pages := New(o)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case strings.HasPrefix(r.URL.Path, Root):
			pages.ServeHTTP(w, r)
		case r.URL.Path+"/" == Root, r.URL.Path == "/" && strings.Contains(r.Header.Get("Accept"), "text/html"):
			http.Redirect(w, r, Root, http.StatusSeeOther)
		default:
			api.ServeHTTP(w, r)
		}
	})
}

// withSecurityHeaders has browsers load nothing but what is served here, run no script in a page, and
// show no page in another one.
func withSecurityHeaders(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "+
			"form-action 'self'; base-uri 'none'; frame-ancestors 'none'")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("X-Frame-Options", "DENY")
		h.Set("Referrer-Policy", "same-origin")
		h.Set("Cross-Origin-Opener-Policy", "same-origin")
		h.Set("Cross-Origin-Resource-Policy", "same-origin")
		h.Set("Cache-Control", "no-store") // of what is not static
		next.ServeHTTP(w, r)
	})
}
