// Package web is the core that all console pages share. A Server authenticates each request and passes it to a Handler
// as a Visit, which calls the API as the viewer and renders a template in the common layout. The package also has the
// sessions, the navigation, downloads, the confirmation of previews, and the polling for slow results.
//
// The package imports no feature. Templates reach fields and methods by reflection, so the compiler does not notice if
// a rename breaks a page.
package web

import (
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/xpd-platform/xpd/console/session"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/openid"
)

// Root is the URL path prefix of the console.
const Root = "/console/"

// Options configures the console. API and Logger are required.
type Options struct {
	API http.Handler // the API handler of the same process
	// Environment is the cluster's name, such as production. If it is empty, pages show the address at which they were requested.
	Environment string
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
	PageTimeout   = 10 * time.Second
	ReportTimeout = 45 * time.Second
	maxFormBytes  = 256 << 10
)

// Server holds the options and the templates that all requests share.
type Server struct {
	Options

	pages   Templates
	origins *http.CrossOriginProtection

	SSOFailures LogQuota
}

// NewServer returns a server that renders the given templates.
func NewServer(o Options, templates Templates) *Server {
	if o.Now == nil {
		o.Now = time.Now
	}
	return &Server{Options: o, pages: templates, origins: http.NewCrossOriginProtection()}
}

// LogQuota limits the log entries for failed sign-ins, which anybody can cause.
type LogQuota struct {
	mu     sync.Mutex
	minute time.Time
	used   int
}

// Allow counts a log entry, and reports whether the current minute's quota covers it.
func (q *LogQuota) Allow(now time.Time) bool {
	const perMinute = 60
	q.mu.Lock()
	defer q.mu.Unlock()
	if minute := now.Truncate(time.Minute); !minute.Equal(q.minute) {
		q.minute, q.used = minute, 0
	}
	q.used++
	return q.used <= perMinute
}
