// Package console serves the web console, in which users run experiments, look up customers and monitor the cluster
// without knowing the API.
//
// The console has no data or business logic of its own. Each page calls the API of the same process with the viewer's
// token, so validation, roles and messages are those of the API.
//
// Pages and charts are rendered on the server and work without JavaScript. A single script loads slow page parts and
// periodically refreshes the parts that show the current state. Nothing is loaded from another host, and user input is always escaped.
//
// This package only assembles the routes and embeds the templates and static files. Each feature is a package below
// console/internal, and docs/internals/architecture.md lists the packages.
//
// The package's names are for xpd's own use and may change. See docs/reference/compatibility.md.
package console

import (
	"net/http"
	"strings"

	"github.com/xpd-platform/xpd/console/internal/cluster"
	"github.com/xpd-platform/xpd/console/internal/customers"
	"github.com/xpd-platform/xpd/console/internal/experimentform"
	"github.com/xpd-platform/xpd/console/internal/experimentlist"
	"github.com/xpd-platform/xpd/console/internal/experimentpage"
	"github.com/xpd-platform/xpd/console/internal/flags"
	"github.com/xpd-platform/xpd/console/internal/inbox"
	"github.com/xpd-platform/xpd/console/internal/library"
	"github.com/xpd-platform/xpd/console/internal/lifecycle"
	"github.com/xpd-platform/xpd/console/internal/pipelines"
	"github.com/xpd-platform/xpd/console/internal/recommendations"
	"github.com/xpd-platform/xpd/console/internal/samplesize"
	"github.com/xpd-platform/xpd/console/internal/sdks"
	"github.com/xpd-platform/xpd/console/internal/signin"
	"github.com/xpd-platform/xpd/console/internal/tokens"
	"github.com/xpd-platform/xpd/console/internal/uploads"
	"github.com/xpd-platform/xpd/console/internal/uploadstore"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/docs"
	"github.com/xpd-platform/xpd/internal/manual"
)

// Root is the URL path prefix of the console.
const Root = web.Root

// Options configures the console. API and Logger are required.
type Options = web.Options

// New returns the handler for all paths below Root. Like regexp.MustCompile, it panics if an embedded template is
// invalid.
func New(o Options) http.Handler {
	files := web.NewStaticAssets(staticFiles)
	c := web.NewServer(o, web.ParseTemplates(pageFiles, templateFuncs(files)))
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+Root+"static/{file}", files.Serve)
	for _, routes := range featureRoutes() {
		for pattern, h := range routes {
			method, path, _ := strings.Cut(pattern, " ")
			mux.HandleFunc(method+" "+Root+path, c.Serve(h))
		}
	}
	mux.HandleFunc(Root, c.Serve(func(*web.Visit) error { return web.ErrNoPage }))
	return withSecurityHeaders(mux)
}

// featureRoutes returns the routes of each feature. A route's key is an HTTP method and a path pattern below Root.
func featureRoutes() []map[string]web.Handler {
	uploaded := uploadstore.NewStore()
	return []map[string]web.Handler{
		{"GET {$}": web.ServeHome},
		signin.Routes(),
		experimentform.Routes(),
		lifecycle.Routes(),
		experimentpage.Routes(),
		experimentlist.Routes(),
		samplesize.Routes(),
		flags.Routes(),
		inbox.Routes(),
		library.Routes(uploaded),
		uploads.Routes(uploaded),
		customers.Routes(),
		cluster.Routes(),
		tokens.Routes(),
		pipelines.Routes(),
		recommendations.Routes(),
		sdks.Routes(),
	}
}

// Beside returns a handler that serves the console below Root, the manual below /docs/, and api for all other paths. It redirects
// a browser from / to the console.
func Beside(api http.Handler, o Options) http.Handler {
	o.API = api
	pages, manualPages := New(o), withSecurityHeaders(http.StripPrefix(web.ManualURL, manual.New(docs.Files)))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case strings.HasPrefix(r.URL.Path, Root):
			pages.ServeHTTP(w, r)
		case strings.HasPrefix(r.URL.Path, web.ManualURL):
			manualPages.ServeHTTP(w, r)
		case r.URL.Path+"/" == web.ManualURL:
			http.Redirect(w, r, web.ManualURL, http.StatusSeeOther)
		case r.URL.Path+"/" == Root, r.URL.Path == "/" && strings.Contains(r.Header.Get("Accept"), "text/html"):
			http.Redirect(w, r, Root, http.StatusSeeOther)
		default:
			api.ServeHTTP(w, r)
		}
	})
}

// withSecurityHeaders adds headers that forbid resources from other origins, inline scripts and framing.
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
		h.Set("Cache-Control", "no-store") // static files override this
		next.ServeHTTP(w, r)
	})
}
