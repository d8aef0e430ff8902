package daemon

import (
	"fmt"
	"log/slog"
	"os"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/cmd/xpd/internal/endpoints"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/notify"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Options configures one daemon. The PostgreSQL settings, the data directory and the boolean options are optional.
// Logger and Registry are required and have no global default, so that several daemons can run in one process.
type Options struct {
	Node    pgcluster.NodeID
	Members []pgcluster.Member // all nodes at the cluster's first start, sorted by name
	Join    bool               // join an existing cluster; only this node's entry in Members is used
	Dir     string             // the node's directory
	// Replaced names this node's permanently lost directory, as reported by a refused start. It is empty if no
	// directory is being replaced.
	Replaced string
	Secret   pgcluster.Secret // shared by all nodes

	Keys string // path of the credentials file for other systems
	// Restored is a known lower bound of failover.State.Restored; see [RestoredError].
	Restored uint64

	StandbySite string // a new cluster starts as the standby site with this name
	SingleNode  bool   // a new cluster starts in single-node mode; Members lists only this node
	ListenAll   bool   // serve HTTP and the endpoints on all addresses of the host
	Container   bool   // fit PostgreSQL's default settings to a container, at every start

	PGBin        string            // directory of PostgreSQL's binaries; empty to search for them
	PGMajor      int               // PostgreSQL version to use while the node has no data; 0 means the newest
	PGUntried    bool              // also allow a PostgreSQL version that is newer than all versions that xpd knows
	PGUser       string            // OS user for PostgreSQL when xpd runs as root
	PGSettings   map[string]string // PostgreSQL settings for this node
	HostShare    int               // number of nodes on this host; 0 means 1
	PGData       string            // PGDATA, if it is not in Dir
	Adopt        bool              // take over PGData, which was set up without xpd
	AdoptFrom    string            // connection URI of the server to clone before another node adopts it
	StopPostgres bool              // stop PostgreSQL on exit; otherwise the next xpd adopts the running server

	// ForbidPrograms, if true, omits cluster-wide PostgreSQL settings that run programs. If it is nil, BeginForbidding of
	// the node that created the cluster decides.
	ForbidPrograms  *bool
	BeginForbidding bool // a cluster that this node creates or adopts omits these settings by default

	Endpoints endpoints.Config // the stable ports for PostgreSQL clients

	ReportEngine ReportEngine

	Fence        FenceMode
	FenceCommand []string // command line of "xpd fence"; empty disables the fence helper

	OrphanGuardCommand []string // command line of "xpd orphan-guard"; empty disables the guard

	TLSDir      string // directory of this node's certificate; "" disables TLS
	TokenFile   string // tokens of services and users; "" disables authentication
	Unprotected bool   // allow non-loopback addresses even if TLS or tokens are missing
	// HostNames lists names of the cluster in addition to the members' hosts, such as a load balancer's. Without
	// tokens, the node rejects requests for unknown host names.
	HostNames []string
	// Origins lists the origins of browser clients that may request treatments and send events (CORS).
	Origins []string
	// PageProxy and PageRate configure the trusted proxy and the rate limit for browser clients; see access.Options.
	PageProxy *access.Proxy
	PageRate  int
	// Proxy is the sign-in proxy in front of the console. Without Proxy or OIDC, console users sign in with tokens.
	Proxy *access.Proxy
	OIDC  OIDC
	// HealthListen is an optional extra address that serves health checks and metrics without tokens, for load
	// balancers and Prometheus.
	HealthListen string
	Reload       <-chan os.Signal // triggers a reload of the TLS files; may be nil

	Notify   []notify.Receiver // the receivers of notifications
	NotifyAs string            // the cluster's name in messages and in the console

	Drain      time.Duration // how long requests in flight may take to finish during shutdown
	Timeout    time.Duration // per request
	CacheUnits int           // the maximum number of units whose assignments are cached in memory

	Logger   *slog.Logger
	Registry *prometheus.Registry
}

// Limits of a cluster's size, except in single-node mode. A single data node would have no standby to make commits durable.
const (
	minDataNodes = 2
	maxDataNodes = 7
	maxMembers   = 9 // every member votes in Raft
)

// checkSize rejects a new cluster whose size could not provide the guarantees. Package failover enforces the limits for
// an existing cluster.
func (o Options) checkSize() error {
	if o.Join || (o.SingleNode && len(o.Members) == 1 && o.Members[0].Data()) {
		return nil
	}
	data := 0
	for _, m := range o.Members {
		if m.Data() {
			data++
		}
	}
	if data < minDataNodes || data > maxDataNodes || len(o.Members) > maxMembers {
		return fmt.Errorf("the cluster has %d node(s), %d of them with PostgreSQL: a cluster needs %d to %d nodes with PostgreSQL, and at most %d nodes in total; "+
			"to run one node without redundancy, specify --single-node",
			len(o.Members), data, minDataNodes, maxDataNodes, maxMembers)
	}
	return nil
}

// findSelf returns this node's entry in Members, and checks that its address may be served.
func (o Options) findSelf() (pgcluster.Member, error) {
	i := slices.IndexFunc(o.Members, func(m pgcluster.Member) bool { return m.ID == o.Node })
	if i < 0 {
		return pgcluster.Member{}, fmt.Errorf("node %s is not in the cluster definition", o.Node)
	}
	return o.Members[i], o.checkExposed(o.Members[i])
}
