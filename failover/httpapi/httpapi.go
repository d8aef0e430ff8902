// Package httpapi serves the cluster's HTTP API: the status and history for operators and monitoring, the operators'
// change requests, and the routes between nodes.
//
// Every node serves reads from its own state. Only changes are forwarded to the leader, in a single hop. The package
// makes no decisions: package failover computes the status and the refusals, the agent validates orders (the leader's
// commands to a node), and package access authorizes requests.
package httpapi

import (
	"context"
	_ "embed" // for the OpenAPI document
	"log/slog"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/go-chi/chi/v5"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/internal/route"
	"github.com/xpd-platform/xpd/pgcluster"
)

//go:embed openapi.gen.json
var openAPI []byte

// Agent runs this node's PostgreSQL.
type Agent interface {
	// Submit passes the leader's order to the agent, and returns once the order is durable. It returns pgcluster.ErrStaleOrder if
	// the agent has accepted a newer order, and pgcluster.ErrWrongSystem if the node's data belongs to another cluster.
	Submit(ctx context.Context, o pgcluster.Order) error
	// Changed returns the node's status report as soon as the report's sequence number (Seq) exceeds after, or ctx ends.
	Changed(ctx context.Context, after uint64) pgcluster.Report
}

// Options holds the dependencies of the routes. All fields are required, except Transport, Secure, Folder,
// Repositories, Surveyor and Impact.
type Options struct {
	Self    pgcluster.NodeID
	Members []pgcluster.Member // The initial members, used until the state has members.
	Policy  failover.Policy
	Agent   Agent
	Guard   *access.Guard
	Logger  *slog.Logger

	// Transport connects to the leader with this node's credentials. If it is nil, plain HTTP is used.
	Transport http.RoundTripper
	Secure    bool // True if the nodes use HTTPS between them.

	State  func() (s failover.State, index uint64) // Returns the state that this node has applied.
	View   func() failover.View                    // Returns the latest status reports of all nodes, with this node's clock readings.
	Leader func() pgcluster.NodeID                 // Returns the Raft leader, or "" if it is unknown.
	// Servers returns the Raft configuration that this node knows.
	Servers func() []failover.Server
	// Change replaces the cluster state with the result of f. It returns failover.ErrNotLeader on a follower.
	Change func(ctx context.Context, f func(failover.State, failover.View) (failover.State, error)) (failover.State, error)
	// Identify requests the identity of the node at m's address, which need not be a member.
	Identify func(ctx context.Context, m pgcluster.Member) (pgcluster.Identity, error)
	// Lost returns, for each node, how long this node's connections to its PostgreSQL have been failing.
	Lost func() map[pgcluster.NodeID]time.Duration
	// RunningSettings queries the settings that the local PostgreSQL runs with.
	RunningSettings func(ctx context.Context) ([]pgcluster.RunningSetting, error)
	Lease           Lease
	Ready           func() error  // Returns the reason why this node cannot serve requests, or nil.
	Folder          func() string // Returns the ID of the node directory (--dir), or "" while the directory is new.

	Repositories Repositories // Nil on a witness.
	Surveyor     Surveyor     // Runs the preflight check of a major upgrade. Nil on a witness.
	Impact       ImpactSource // Nil on a witness.
	Upgrades     UpgradeSource
	SiteLink     SiteLink // Nil disables the exchange with a second site.
	Declarative  Declarative
	Pools        Pools
}

const (
	maxBody        = 64 << 10
	requestTimeout = 5 * time.Second
	dialTimeout    = 500 * time.Millisecond
)

type server struct {
	Options
	leaderHTTP *http.Client // Forwards change requests to the Raft leader.
	scheme     string       // The URL scheme of the other nodes.
	refusals   refusals
}

// Table returns all routes of the cluster.
func Table(o Options) route.Table {
	s := newServer(o)
	return newTable(o, s.listCoreRoutes(), s.listBackupRoutes(), s.listPreflightRoutes(), s.listUpgradeRoutes(), s.listDeclarativeRoutes(), s.listPoolRoutes())
}

// Health returns a function that adds only the health checks for load balancers to a router. They need no Guard.
func Health(o Options) func(chi.Router) {
	return newTable(o, limitRoutes((&server{Options: o}).listHealthRoutes())).Mount
}

func newTable(o Options, groups ...[]route.Route) route.Table {
	return route.Table{
		Routes: slices.Concat(groups...), OpenAPI: openAPI, Guard: o.Guard, Logger: o.Logger, Classify: classify, MaxBody: maxBody,
		PathParams: []route.Param{route.Path("id", "The name of the node.")}, Errors: describeErrors(),
	}
}

// limitRoutes makes the routes in rows apply the request timeout and the body limit before a request is authorized. It modifies
// rows in place.
func limitRoutes(rows []route.Route) []route.Route {
	for i := range rows {
		rows[i].Before = []route.Middleware{withTimeout, problem.Limit(maxBody)}
	}
	return rows
}

func newServer(o Options) *server {
	if o.Transport == nil {
		o.Transport = &http.Transport{
			DialContext:     (&net.Dialer{Timeout: dialTimeout}).DialContext,
			IdleConnTimeout: time.Minute,
		}
	}
	s := &server{Options: o, scheme: "http://", leaderHTTP: &http.Client{Transport: o.Transport, CheckRedirect: refuseRedirect}}
	if o.Secure {
		s.scheme = "https://"
	}
	return s
}

// refuseRedirect stops the client from following redirects. A leader never redirects, and the forwarded tokens must not
// reach any other server.
func refuseRedirect(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }

// withTimeout is middleware that limits a request's context to requestTimeout.
func withTimeout(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
		defer cancel()
		next.ServeHTTP(w, r.WithContext(ctx))
	})
}
