// Package daemon runs one node. It ties the parts of the cluster to package api and the
// console, and starts and stops them in order.
//
// It also holds what only a whole node can decide: which connections get a place
// (connlimiter.go), what may be served without TLS or tokens (protect.go), whether this node
// was removed from the cluster (members.go), and where a query runs (database.go).
package daemon

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"time"

	"github.com/go-chi/chi/v5"

	"github.com/xpd-platform/xpd/api"
	"github.com/xpd-platform/xpd/client"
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
	"github.com/xpd-platform/xpd/notify/courier"
	notifyapi "github.com/xpd-platform/xpd/notify/httpapi"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
	"github.com/xpd-platform/xpd/pgcluster/pool"
	sinkapi "github.com/xpd-platform/xpd/pipeline/httpapi"
	"github.com/xpd-platform/xpd/pipeline/outbox"
	recommendapi "github.com/xpd-platform/xpd/recommend/httpapi"
	"github.com/xpd-platform/xpd/recommend/modelstore"
	tuningapi "github.com/xpd-platform/xpd/tuning/httpapi"
)

// daemon is the parts of one node.
type daemon struct {
	Options
	self   pgcluster.Member
	policy failover.Policy

	agent      nodeAgent
	data       string // PGDATA
	nodes      *client.NodeClient
	raft       *raftstore.Store
	folder     *folder.Keeper
	controller *controller.Controller
	lease      *lease.Keeper
	pools      *pool.Pools
	database   database
	service    *api.Service
	membership membership
	served     requests
	backups    backups
	courier    *courier.Courier
	figures    figures
	sinks      *outbox.Runner
	feeds      *loader.Runner
	models     *modelstore.Server
	protection
}

// Run serves until ctx ends or a part fails, and returns after every goroutine it
// started has ended.
func Run(ctx context.Context, o Options) error {
	self, err := o.self()
	if err := errors.Join(err, o.checkSize()); err != nil {
		return err
	}
	d := &daemon{Options: o, self: self, policy: failover.DefaultPolicy()}
	if err := d.openFolder(); err != nil {
		return err
	}
	if err := d.protect(ctx); err != nil {
		return err
	}
	if err := d.cluster(); err != nil {
		return err
	}
	if err := d.experiments(); err != nil {
		return err
	}
	listeners, err := d.listen(ctx)
	if err != nil {
		return err
	}
	d.raft, err = raftstore.Open(raftstore.Options{ //nolint:contextcheck // it binds at once; Raft ends with d.raft.Run
		Node: o.Node, Members: o.Members, Join: o.Join, Dir: filepath.Join(o.Dir, "raft"), ListenAddr: self.RaftAddr(),
		Held: true, TLS: d.raftTLS(), Logger: o.Logger, Registry: o.Registry,
	})
	if err != nil {
		return errors.Join(err, listeners.close())
	}
	known, _ := d.raft.State()
	d.membership.agreed.Store(&known)
	d.control()
	o.Registry.MustRegister(clusterapi.Findings(d.clusterOptions()), clusterapi.BackupMetrics(d.raft.State))
	o.Logger.InfoContext(ctx, "started", "http", self.HTTPAddr(), "raft", self.RaftAddr(), "postgres", self.PGAddr(), "health", o.HealthListen)
	return runStages(ctx, slices.Concat(d.followFiles(o), []stage{
		{"fence", d.fence}, // before the agent, so that it outlives what it guards
		{"agent", d.agent.Run},
		{"raft", d.raft.Run},
		{"folder", func(ctx context.Context) error { return d.folder.Run(ctx, d.raft) }},
		{"lease", d.lease.Run},
		{"pools", d.pools.Run},
		{"members", d.follow},
		{"sessions", d.sessions.Run},
		{"removals", func(ctx context.Context) error { return d.remember(ctx, known.Gone) }},
		{"store", d.runStore},
		{"watch", chores{d}.watch},
		{"sums", chores{d}.keepSums},
		{"sinks", d.sinks.Run},
		{"feeds", d.feeds.Run},
		{"models", d.models.Run},
		{"training", train(chores{d})},
		{"backups", d.backups.run},
		{"lookout", func(ctx context.Context) error { return lookOut(ctx, chores{d}) }},
	}, d.serving(listeners), []stage{
		{"controller", d.controller.Run},
		{"notify", d.courier.Run}, // ends first, or it would tell of this node's own end
		{"addresses", mover{self: self, listed: o.Members, raft: d.raft, folder: d.folder, nodes: d.nodes, log: o.Logger}.run},
	}))
}

// cluster makes what runs and reaches PostgreSQL.
func (d *daemon) cluster() (err error) {
	if err := d.newAgent(); err != nil {
		return err
	}
	d.nodes = client.NewNodeClient(d.Members, d.Secret.Password(pgcluster.PasswordNode), d.trust())
	d.keepLease()
	d.courier = newCourier(d)
	d.pools, err = pool.New(pool.Options{
		Members: d.Members, Database: agent.Database, User: agent.ServiceRole, Password: d.Secret.Password(pgcluster.PasswordService),
		TLS:     d.trust(),
		Prepare: pgstore.Prepare, MinConns: minConns, MaxConns: maxConns, MaxWaiting: maxWaiting,
		Lease: d.lease, Standbys: standbysOf(d),
		Logger: d.Logger, Registry: d.Registry,
	})
	d.database = database{pools: d.pools, member: d.member, password: d.Secret.Password(pgcluster.PasswordService), tls: d.trust(), migrated: make(chan struct{})}
	return err
}

func (d *daemon) newAgent() error {
	if d.self.Witness {
		d.agent = newWitness(d.Node)
		return nil
	}
	a, err := agent.New(agent.Options{
		Node: d.Node, Members: d.Members, Dir: d.Dir, BinDir: d.PGBin, Major: d.PGMajor, Untried: d.PGUntried, OSUser: d.PGUser,
		Secrets: agent.Secrets{
			Admin: d.Secret.Password(pgcluster.PasswordAdmin), Replication: d.Secret.Password(pgcluster.PasswordReplication), Service: d.Secret.Password(pgcluster.PasswordService),
		},
		ForbidPrograms: d.ForbidPrograms, BeginForbidding: d.BeginForbidding,
		Settings: d.PGSettings, Initial: d.initialSettings, DataDir: d.PGData, Adopt: d.Adopt, StopOnExit: d.StopPostgres, Backups: &d.backups,
		Peer: func(ctx context.Context, node pgcluster.NodeID, what string, in io.Reader, out io.Writer) error {
			return d.nodes.UpgradePeer(ctx, node, what, in, out)
		},
		TLS: d.certs, Logger: d.Logger, Registry: d.Registry,
	})
	if err != nil {
		return err
	}
	d.agent, d.data = a, a.DataDir()
	d.backups.runner = newRunner(d, a)
	d.figures = newFigures(d, a)
	return nil
}

// member returns the member called id, as it is agreed on.
func (d *daemon) member(id pgcluster.NodeID) (pgcluster.Member, bool) {
	s, _ := d.raft.State()
	return s.Member(id)
}

// experiments makes what answers for units and what reports on them.
func (d *daemon) experiments() (err error) {
	d.sinks = newSinks(chores{d})
	d.service, err = api.New(api.Options{
		DB: d.database, ListenConn: d.database.connect, Guard: d.guard, Now: time.Now, CacheUnits: d.CacheUnits, Timeout: d.Timeout,
		Logger: d.Logger, Registry: d.Registry, SinkKeys: sinkOpener{keys: d.Keys}.keysOf, Longer: d.membership.plannedPause,
	})
	if err == nil {
		d.feeds, d.models = newFeeds(chores{d}), newModels(d)
	}
	return err
}

// control makes what decides, on top of the Raft store.
func (d *daemon) control() {
	d.controller = controller.New(controller.Options{
		Self: d.Node, Members: d.Members, Policy: d.policy, Log: d.raft, Leadership: d.raft, Group: d.raft,
		Nodes:  controller.ShortCut(d.Node, d.reporting(), d.nodes),
		Logger: d.Logger, Registry: d.Registry,
	})
}

// runStore serves the experiment side from a schema that is up to date.
func (d *daemon) runStore(ctx context.Context) error {
	err := d.database.migrate(ctx, func(err error) {
		d.Logger.WarnContext(ctx, "schema not brought up to date, will retry", "error", err)
	})
	if ctx.Err() != nil {
		return nil //nolint:nilerr // it was the end of the daemon that ended it
	}
	if err != nil {
		return err
	}
	return d.service.Run(ctx)
}

// ready says why this node cannot serve requests now, or nil.
func (d *daemon) ready() error {
	if d.membership.removed.Load() {
		return errRemoved
	}
	if !d.pools.Target().Open {
		return errNoPrimary
	}
	if d.lease.Left() <= 0 {
		return errNoLease
	}
	return d.service.Store.Ready()
}

// clusterOptions is what the routes of the cluster are made of.
func (d *daemon) clusterOptions() clusterapi.Options {
	return clusterapi.Options{
		Self: d.Node, Members: d.Members, Policy: d.policy, Agent: d.reporting(), Guard: d.guard,
		Transport: client.NodeTransport(d.trust()), Secure: d.certs != nil,
		Logger: d.Logger, State: d.raft.State, View: d.controller.View, Leader: d.raft.Leader,
		Servers: d.raft.Servers, Change: d.controller.Change, Identify: d.nodes.IdentityAt, Lost: d.pools.Lost, Lease: d.lease, Ready: d.ready,
		RunningSettings: d.agent.RunningSettings, Folder: d.known,
	}
}

// handler serves every route of the daemon.
func (d *daemon) handler() http.Handler {
	return d.service.Handler(api.Node{
		Ready: d.ready, Metrics: d.metrics(), Served: d.served.observe,
		Routes: []func(chi.Router){
			clusterapi.New(d.clusterOptions()),
			clusterapi.BackupRoutes(d.clusterOptions(), d.backups.repositories()),
			clusterapi.SurveyRoutes(d.clusterOptions(), d.agent),
			clusterapi.UpgradeRoutes(d.clusterOptions(), d.agent),
			tuningapi.Routes(d.facts, d.guard, d.Logger),
			tuningapi.QueriesRoutes(d.queries, d.guard, d.Logger),
			tuningapi.StatisticsRoutes(d.statistics, d.guard, d.Logger),
			tuningapi.ActivityRoutes(onlooker(d), d.guard, d.Logger),
			notifyapi.Routes(d.courier, d.guard, d.Logger),
			sinkRoutes(d),
			modelRoutes(d),
			feedapi.Routes(feedStore(d), d.guard, d.Logger),
			func(r chi.Router) { r.With(d.guard.Nodes).Post(session.Path, d.sessions.ServeHTTP) },
		},
		OpenAPI: []json.RawMessage{
			clusterapi.OpenAPI(), clusterapi.BackupOpenAPI(), tuningapi.OpenAPI(), tuningapi.QueriesOpenAPI(), tuningapi.StatisticsOpenAPI(), session.OpenAPI(),
			notifyapi.OpenAPI(), sinkapi.OpenAPI(), feedapi.OpenAPI(), tuningapi.ActivityOpenAPI(), clusterapi.SurveyOpenAPI(),
			clusterapi.UpgradeOpenAPI(),
			recommendapi.OpenAPI(),
		},
	})
}
