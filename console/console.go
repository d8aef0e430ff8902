// Package console serves the web console, in which users run experiments, look up customers and monitor the cluster
// without knowing the API.
//
// The console has no data or business logic of its own. Each page calls the API of the same process with the viewer's
// token, so validation, roles and messages are those of the API.
//
// Pages and charts are rendered on the server and work without JavaScript. A single script loads slow page parts and
// periodically refreshes the parts that show the current state. Nothing is loaded from another host, and user input is always escaped.
//
// The package's names are for xpd's own use and may change. See docs/reference/compatibility.md.
package console

import (
	"embed"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/console/session"
	"github.com/xpd-platform/xpd/docs"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/manual"
	"github.com/xpd-platform/xpd/internal/openid"
)

// Root is the URL path prefix of the console.
const Root = "/console/"

//go:embed pages/*.html
var pageFiles embed.FS

//go:embed static/*
var staticFiles embed.FS

// Options configures the console. API and Logger are required.
type Options struct {
	API http.Handler // the API handler of the same process
	// Tokens holds the tokens that the API requires. If Tokens is nil, no sign-in is needed.
	Tokens   *access.Tokens
	Sessions *session.Store // required with Tokens
	// Proxy describes the authenticating reverse proxy in front of the console. It is nil if there is none.
	Proxy *access.Proxy
	// OIDC signs users in at an OpenID Connect provider. It is optional, requires Tokens and GroupRoles, and excludes Proxy.
	OIDC       *openid.Client
	GroupRoles *access.GroupRoles
	// ExternalOrigin is the origin to which the provider redirects, such as https://xpd.shop.example. If it is empty, the
	// origin of each request applies.
	ExternalOrigin string
	// Transport is used for requests to other nodes, which report their own view of the cluster. Nil means the default
	// transport.
	Transport http.RoundTripper
	// Forward makes out, a request to another node, act on behalf of the viewer who used single sign-on.
	Forward func(out, viewer *http.Request)
	Secure  bool             // the other nodes use TLS
	Now     func() time.Time // default time.Now
	Logger  *slog.Logger
}

// The timeouts of pages, and the size limit of forms. A page reports an API call that takes longer as a timeout.
const (
	pageTimeout   = 10 * time.Second
	reportTimeout = 45 * time.Second
	maxFormBytes  = 256 << 10
)

type console struct {
	Options

	pages   pages
	origins *http.CrossOriginProtection

	ssoFailures logQuota
}

// newServer returns a server that renders the given templates.
func newServer(o Options, templates pages) *console {
	if o.Now == nil {
		o.Now = time.Now
	}
	return &console{Options: o, pages: templates, origins: http.NewCrossOriginProtection()}
}

// New returns the handler for all paths below Root. Like regexp.MustCompile, it panics if an embedded template is
// invalid.
func New(o Options) http.Handler {
	files := newStaticAssets(staticFiles)
	c := newServer(o, parsePages(pageFiles, templateFuncs(files)))
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+Root+"static/{file}", files.serve)
	for _, routes := range featureRoutes() {
		for pattern, h := range routes {
			method, path, _ := strings.Cut(pattern, " ")
			mux.HandleFunc(method+" "+Root+path, c.serve(h))
		}
	}
	mux.HandleFunc(Root, c.serve(func(*visit) error { return errNoPage }))
	return withSecurityHeaders(mux)
}

// featureRoutes returns the routes of each feature. A route's key is an HTTP method and a path pattern below Root.
func featureRoutes() []map[string]handler {
	uploaded := newUploadStore()
	return []map[string]handler{
		{"GET {$}": serveHome},
		signInRoutes(),
		experimentFormRoutes(),
		lifecycleRoutes(),
		experimentPageRoutes(),
		experimentListRoutes(),
		sampleSizeRoutes(),
		flagRoutes(),
		libraryRoutes(uploaded),
		uploadRoutes(uploaded),
		customerRoutes(),
		clusterRoutes(),
		tokenRoutes(),
		pipelineRoutes(),
		recommendationRoutes(),
		sdkRoutes(),
	}
}

// Beside returns a handler that serves the console below Root, the manual below /docs/, and api for all other paths. It redirects
// a browser from / to the console.
func Beside(api http.Handler, o Options) http.Handler {
	o.API = api
	pages, manualPages := New(o), withSecurityHeaders(http.StripPrefix(manualURL, manual.New(docs.Files)))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case strings.HasPrefix(r.URL.Path, Root):
			pages.ServeHTTP(w, r)
		case strings.HasPrefix(r.URL.Path, manualURL):
			manualPages.ServeHTTP(w, r)
		case r.URL.Path+"/" == manualURL:
			http.Redirect(w, r, manualURL, http.StatusSeeOther)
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
