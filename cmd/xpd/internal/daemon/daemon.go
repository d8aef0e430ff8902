// Package daemon runs one node. It connects the cluster's components to package api and the console, and starts and
// stops them in order.
//
// The package also makes the decisions that concern the whole node: which connections to keep (connlimiter.go), which
// addresses may be served without TLS or tokens (protect.go), whether this node was removed from the cluster
// (members.go), and where a query runs (database.go).
package daemon

import (
	"context"
	"errors"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/xpd-platform/xpd/api"
	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/drain"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/endpoints"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/writerecovery"
	"github.com/xpd-platform/xpd/console/session"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/controller"
	"github.com/xpd-platform/xpd/failover/folder"
	clusterapi "github.com/xpd-platform/xpd/failover/httpapi"
	"github.com/xpd-platform/xpd/failover/lease"
	"github.com/xpd-platform/xpd/failover/raftstore"
	feedapi "github.com/xpd-platform/xpd/feed/httpapi"
	"github.com/xpd-platform/xpd/feed/loader"
	"github.com/xpd-platform/xpd/internal/erasure"
	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/internal/lostwrites"
	"github.com/xpd-platform/xpd/internal/panics"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/route"
	"github.com/xpd-platform/xpd/internal/task"
	"github.com/xpd-platform/xpd/internal/throttle"
	"github.com/xpd-platform/xpd/internal/tracking"
	"github.com/xpd-platform/xpd/notify/courier"
	notifyapi "github.com/xpd-platform/xpd/notify/httpapi"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
	"github.com/xpd-platform/xpd/pgcluster/pool"
	"github.com/xpd-platform/xpd/pipeline/outbox"
	"github.com/xpd-platform/xpd/recommend/modelstore"
	tuningapi "github.com/xpd-platform/xpd/tuning/httpapi"
)

// daemon holds the components of one node.
type daemon struct {
	Options
	self   pgcluster.Member
	policy failover.Policy

	agent        nodeAgent
	pgData       string // PGDATA
	nodes        *client.NodeClient
	raft         *raftstore.Store
	nodeDir      *folder.Keeper // verifies that the node runs on the right directory
	controller   *controller.Controller
	lease        *lease.Keeper
	pools        *pool.Pools
	database     database
	service      *api.Service
	membership   membership
	requestStats requestStats
	backups      backups
	erasures     *erasure.Syncer
	dispatcher   *courier.Courier // sends notifications
	pgMetrics    postgresMetrics
	sinks        *outbox.Runner
	feeds        *loader.Runner
	drainer      *drain.Drainer       // stores the rows of xpd.track
	lostWrites   *writerecovery.Spool // has the writes that this node has saved from a lost history
	models       *modelstore.Server
	tasks        *task.Runner
	throttle     *throttle.Throttle // paces the background jobs
	panics       *panics.Recorder   // reports the panics of workers outside cluster control
	endpoints    *endpoints.Manager // nil if the endpoints are disabled
	refusedMove  atomic.Pointer[finding.Finding]
	sites        sites
	protection
}

// Run serves until ctx ends or a component fails. It returns after every goroutine that it started has ended.
func Run(ctx context.Context, o Options) error {
	self, err := o.findSelf()
	if err := errors.Join(err, o.checkSize(), o.ReportEngine.check()); err != nil {
		return err
	}
	d := &daemon{Options: o, self: self, policy: failover.DefaultPolicy(), throttle: throttle.New(o.Registry), panics: panics.NewRecorder(o.Logger)}
	ctx = panics.NewContext(ctx, d.panics)
	ctx = poll.NewContext(ctx, &poll.Pace{})   // The agent lets an idle single node rest.
	ctx = throttle.NewContext(ctx, d.throttle) // The contexts of all stages and requests derive from ctx.
	if err := d.openNodeDir(); err != nil {
		return err
	}
	d.lostWrites = writerecovery.NewSpool(d.Dir, d.Node, d.Logger)
	d.limitHeap()
	d.warnAboutMemory(ctx)
	if err := d.initProtection(ctx); err != nil {
		return err
	}
	if err := d.initCluster(); err != nil {
		return err
	}
	if err := d.initExperiments(); err != nil {
		return err
	}
	if err := d.initEndpoints(); err != nil {
		return err
	}
	listeners, err := d.listen(ctx)
	if err != nil {
		return err
	}
	d.raft, err = raftstore.Open(raftstore.Options{ //nolint:contextcheck // Open only binds the port; Raft stops with d.raft.Run
		Node: o.Node, Members: o.Members, Join: o.Join, Dir: filepath.Join(o.Dir, "raft"), ListenAddr: self.RaftAddr(),
		Held: true, // Raft stays passive until the node's directory has been verified.
		TLS:  d.raftTLS(), Logger: o.Logger, Registry: o.Registry,
	})
	if err != nil {
		return errors.Join(err, listeners.close())
	}
	known, _ := d.raft.State()
	d.membership.state.Store(&known)
	d.initController()
	o.Registry.MustRegister(clusterapi.Findings(d.clusterOptions()), clusterapi.BackupMetrics(d.raft.State), clusterapi.SiteMetrics(d.clusterOptions()))
	o.Logger.InfoContext(ctx, "started", "http", self.HTTPAddr(), "raft", self.RaftAddr(), "postgres", self.PGAddr(), "health", o.HealthListen)
	return runStages(ctx, slices.Concat(d.reloadStages(o), []stage{
		{"fence", d.runFence}, // Listed before the agent so that it stops after the agent.
		{"agent", d.agent.Run},
		{"raft", d.raft.Run},
		{"node directory", func(ctx context.Context) error { return d.nodeDir.Run(ctx, d.raft) }},
		{"lease", d.lease.Run},
		{"pools", d.pools.Run},
		{"members", d.followState},
		{"sessions", d.sessions.Run},
		{"removals", func(ctx context.Context) error { return d.persistRemovals(ctx, known.Gone) }},
		{"store", d.runStore},
		{"models", d.models.Run},
		{"throttle", d.runThrottle},
		{"tasks", d.tasks.Run},
		{"backups", d.backups.run},
	}, d.siteStages(), d.serverStages(listeners), []stage{
		{"controller", d.controller.Run},
		{"notify", d.dispatcher.Run}, // Stops early so that it does not report this node's own shutdown.
		{"addresses", addressAnnouncer{self: self, listed: o.Members, raft: d.raft, nodeDir: d.nodeDir, nodes: d.nodes, log: o.Logger, refusal: &d.refusedMove}.run},
	}, d.endpointStages()))
}

// initCluster creates the components that run PostgreSQL and connect to it and to other nodes.
func (d *daemon) initCluster() (err error) {
	if err := d.initAgent(); err != nil {
		return err
	}
	d.nodes = client.NewNodeClient(d.Members, d.Secret.Password(pgcluster.PasswordNode), d.clientTLS())
	d.initLease()
	d.dispatcher = newDispatcher(d)
	d.pools, err = pool.New(pool.Options{
		Members: d.Members, Database: agent.Database, User: agent.ServiceRole, Password: d.Secret.Password(pgcluster.PasswordService),
		TLS:     d.clientTLS(),
		Prepare: pgstore.Prepare, MinConns: minConns, MaxConns: maxConns, MaxWaiting: maxWaiting,
		Lease: d.lease, Standbys: newStandbyLister(d), IsRemote: d.isInOtherSite,
		Logger: d.Logger, Registry: d.Registry,
	})
	d.database = database{pools: d.pools, member: d.member, password: d.Secret.Password(pgcluster.PasswordService), tls: d.clientTLS(), prepared: make(chan struct{})}
	return err
}

func (d *daemon) initAgent() error {
	if d.self.Witness {
		d.agent = newWitness(d.Node)
		return nil
	}
	a, err := agent.New(agent.Options{
		Node: d.Node, Members: d.Members, Dir: d.Dir, BinDir: d.PGBin, Major: d.PGMajor, Untried: d.PGUntried, OSUser: d.PGUser,
		Secrets: agent.Secrets{
			Admin:       d.Secret.Password(pgcluster.PasswordAdmin),
			Replication: d.Secret.Password(pgcluster.PasswordReplication),
			Service:     d.Secret.Password(pgcluster.PasswordService),
		},
		AdoptFrom: d.adoptionSource(), AdoptPassword: d.readAdoptionPassword,
		ForbidPrograms: d.ForbidPrograms, BeginForbidding: d.BeginForbidding,
		Settings: d.PGSettings, Initial: d.initialSettings, Retune: d.Container,
		DataDir: d.PGData, Adopt: d.Adopt, StopOnExit: d.StopPostgres, Backups: &d.backups, LostWrites: d.lostWrites,
		Peer: func(ctx context.Context, node pgcluster.NodeID, stream string, in io.Reader, out io.Writer) error {
			return d.nodes.UpgradePeer(ctx, node, stream, in, out)
		},
		Standbys: d.standbyReports,
		TLS:      d.certs, Logger: d.Logger, Registry: d.Registry, OrphanGuardCommand: d.OrphanGuardCommand,
	})
	if err != nil {
		return err
	}
	d.agent, d.pgData = a, a.DataDir()
	d.backups.runner = newBackupRunner(d, a)
	d.pgMetrics = newPostgresMetrics(d, a)
	return nil
}

// member looks up a node of either site in the Raft state.
func (d *daemon) member(id pgcluster.NodeID) (pgcluster.Member, bool) {
	s, _ := d.raft.State()
	return s.MemberOfAnySite(id)
}

// initExperiments creates the experiment service, sinks, feeds, models and background tasks.
func (d *daemon) initExperiments() (err error) {
	d.sinks, d.erasures = newSinks(d), newErasureSyncer(d)
	// Longer returns the extra time that is added to a request's timeout.
	d.service, err = api.New(api.Options{
		DB: d.database, ListenConn: d.database.connect, Guard: d.guard, Now: time.Now, CacheUnits: d.CacheUnits, Timeout: d.Timeout,
		Logger: d.Logger, Registry: d.Registry, SinkKeys: sinkOpener{credentialsFile: d.Keys}.loadCredentials, Longer: d.membership.plannedPause,
		MaxBlocked: d.maxBlocked, CacheDir: d.Dir, ReportEngine: d.engineOptions(), OlderNodes: d.listNodesWithAggregates,
		OnErasure: d.erasures.Record, RewindMark: d.rewindMark, SourceProblems: d.newSourceChecker().ListProblems,
	})
	if err == nil {
		d.feeds, d.models = newFeeds(d), newModels(d)
		d.drainer = drain.New(drain.Options{Primary: d.trackingPrimary(), Store: d.service.Store, Logger: d.Logger, Registry: d.Registry})
		d.tasks = d.newTaskRunner()
	}
	return err
}

// initController creates the failover controller and its link to the other site. The Raft store must be open.
func (d *daemon) initController() {
	d.initSiteLink()
	d.controller = controller.New(controller.Options{
		Self: d.Node, Members: d.Members, Policy: d.policy, Log: d.raft, Leadership: d.raft, Group: d.raft, Site: d.sites.link.View,
		// ShortCut calls this node's agent directly, and reaches the other nodes over the network.
		Nodes:  controller.ShortCut(d.Node, d.newReportingAgent(), mixedReleaseNodes{d.nodes}),
		Logger: d.Logger, Registry: d.Registry,
	})
}

// runStore migrates the schema, repeats any erasures that a restore has undone, and then runs the experiment service.
func (d *daemon) runStore(ctx context.Context) error {
	err := d.database.migrate(ctx, func(err error) {
		d.Logger.WarnContext(ctx, "could not migrate the database schema, will retry", "error", err)
	})
	if err == nil {
		err = d.erasures.AwaitApplied(ctx)
	}
	if ctx.Err() != nil {
		return nil //nolint:nilerr // the daemon's shutdown interrupted the migration
	}
	if err != nil {
		return err
	}
	close(d.database.prepared)
	return runStages(ctx, []stage{{"service", d.service.Run}, {"erasures", d.erasures.Run}, {"lost writes", d.uploadLostWrites}})
}

func (d *daemon) uploadLostWrites(ctx context.Context) error {
	return d.lostWrites.Run(ctx, d.database, func() uint64 { return d.membership.state.Load().Restored })
}

// checkReady returns the reason why this node cannot serve requests, or nil.
func (d *daemon) checkReady() error {
	if d.membership.removed.Load() {
		return errRemoved
	}
	// Target is the primary that the pools connect to, and Open means that this primary accepts clients.
	if !d.pools.Target().Open {
		return errNoPrimary
	}
	if d.lease.Left() <= 0 {
		return errNoLease
	}
	return d.service.Store.Ready()
}

// clusterOptions returns the dependencies of the cluster's routes. Lost reports how long each node's PostgreSQL has been
// unreachable, and Folder returns the ID of this node's directory.
func (d *daemon) clusterOptions() clusterapi.Options {
	return clusterapi.Options{
		Self: d.Node, Members: d.Members, Policy: d.policy, Agent: d.newReportingAgent(), Guard: d.guard,
		Transport: client.NodeTransport(d.clientTLS()), Secure: d.certs != nil,
		Logger: d.Logger, State: d.raft.State, View: d.controller.View, Leader: d.raft.Leader,
		Servers: d.raft.Servers, Change: d.controller.Change, Identify: d.nodes.IdentityAt, Lost: d.pools.Lost, Lease: d.lease, Ready: d.checkHealth,
		RunningSettings: d.agent.RunningSettings, Folder: d.knownDirID, SiteLink: d.sites.link,
	}
}

// clusterRoutes returns the routes of the cluster, including those of backups and major upgrades.
func clusterRoutes(d *daemon) route.Table {
	o := d.clusterOptions()
	o.Repositories, o.Upgrades = d.backups.repositories(), d.agent
	// A Surveyor runs the preflight check for a major upgrade. A witness has none.
	o.Surveyor, _ = d.agent.(clusterapi.Surveyor)
	o.Impact, _ = d.agent.(clusterapi.ImpactSource)
	o.Declarative = clusterapi.Declarative{Peers: d.nodes, CredentialsFile: d.Keys}
	if local, ok := d.agent.(clusterapi.LocalPostgres); ok {
		o.Declarative.Postgres = refreshingPostgres{local, d.drainer}
	}
	o.Pools = d.poolOptions()
	return clusterapi.Table(o)
}

// handler serves every route of the daemon.
func (d *daemon) handler() http.Handler {
	return d.service.Handler(api.Node{
		Ready: d.checkHealth, Metrics: d.metricsHandler(), Served: d.requestStats.observe,
		Tables: []route.Table{
			clusterRoutes(d),
			sinkRoutes(d),
			notifyapi.Table(d.dispatcher, d.guard, d.Logger),
			modelRoutes(d),
			feedapi.Table(feedStore(d), d.guard, d.Logger),
			tracking.Table(d.trackingPrimary(), d.guard, d.Logger),
			lostwrites.Table(d.database, d.guard, d.Logger),
			tuningapi.Table(tuningapi.Options{
				Facts: d.readFacts, Statistics: d.readStatistics, Queries: d.analyzeQueries, Activity: newActivitySampler(d), Guard: d.guard, Logger: d.Logger,
			}),
			session.Table(d.sessions, d.guard),
		},
	})
}
