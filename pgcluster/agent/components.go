package agent

import (
	"context"
	"path/filepath"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/archive"
	"github.com/xpd-platform/xpd/pgcluster/internal/datadir"
	"github.com/xpd-platform/xpd/pgcluster/internal/installed"
	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
	"github.com/xpd-platform/xpd/pgcluster/internal/postmaster"
	"github.com/xpd-platform/xpd/pgcluster/internal/slots"
	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

// components holds all components of an agent during construction. Each component receives only its own dependencies.
type components struct {
	binaries     *binaries
	paths        paths
	owner        userfs.Owner
	data         datadir.Dir
	wal          wal.Dir
	diverged     wal.Diverged
	state        *stateFile // the agent's durable state
	publisher    *publisher // holds the node's report
	orders       *orders    // holds the controller's current command, called an order
	members      *memberList
	dialer       *dialer
	work         *workSession  // the connection on which orders are executed
	rules        *ruleSessions // verifies that synchronous_standby_names is in effect
	userSettings *pgconf.UserSettings
	guard        *pgconf.Guard // reverts manual changes to the settings and roles that xpd manages
	conf         *configuration
	roles        *roles
	postmaster   *postmaster.Postmaster
	tools        *tools // runs PostgreSQL's binaries
	storage      *storage
	archive      *archive.Archive
	slots        *slots.Slots
	slotManager  *slotManager
	observer     *observer // probes the server's role and WAL positions
	server       *server
	leader       *leader           // makes the node the primary; unrelated to the Raft leader
	recruiter    *recruiter        // detaches the node from the old primary, or stops the server
	joiner       *joiner           // makes the node a standby
	adopter      *adopter          // takes over data that xpd did not create
	maintainer   *maintainer       // runs periodic checks of settings, roles and slots
	monitor      *monitor          // checks that connections, writes and WAL flushes succeed
	mover        *environmentMover // moves an adopted server's environment variables out of the data directory
}

// assemble builds the components in dependency order. A component that depends on a later one receives a closure.
func (p *components) assemble(o Options) *Agent {
	p.makeBase(o)
	p.makeConfiguration(o)
	p.makeServer(o)
	p.leader = &leader{
		owner: p.owner, data: p.data, state: p.state, publisher: p.publisher, dialer: p.dialer, work: p.work, rules: p.rules,
		userSettings: p.userSettings, guard: p.guard, conf: p.conf, roles: p.roles, postmaster: p.postmaster, tools: p.tools,
		storage: p.storage, slots: p.slots, observer: p.observer, server: p.server, log: o.Logger, barriers: make(chan barrier, 1),
	}
	p.recruiter = &recruiter{
		limits: o.limits, paths: p.paths, data: p.data, wal: p.wal, state: p.state, publisher: p.publisher, work: p.work, conf: p.conf,
		postmaster: p.postmaster, storage: p.storage, observer: p.observer, server: p.server, backups: o.Backups, log: o.Logger,
	}
	p.joiner = &joiner{
		self: o.Node, binDir: p.binaries.dir, secrets: o.Secrets, paths: p.paths, owner: p.owner, data: p.data, wal: p.wal, state: p.state,
		publisher: p.publisher, members: p.members, dialer: p.dialer, work: p.work, userSettings: p.userSettings, conf: p.conf,
		postmaster: p.postmaster, tools: p.tools, storage: p.storage, archive: p.archive, slotManager: p.slotManager,
		observer: p.observer, server: p.server, log: o.Logger, binarySearch: o.binarySearch, otherVersion: make(chan *VersionError, 1),
		backups: o.Backups, lostWrites: o.LostWrites,
	}
	p.joiner.precloner = p.makePrecloner(o)
	p.adopter = &adopter{
		binDir: p.binaries.dir, adopt: o.Adopt, paths: p.paths, owner: p.owner, data: p.data, state: p.state, publisher: p.publisher,
		userSettings: p.userSettings, conf: p.conf, postmaster: p.postmaster, storage: p.storage, server: p.server, log: o.Logger,
	}
	p.maintainer = &maintainer{
		paths: p.paths, state: p.state, publisher: p.publisher, orders: p.orders, dialer: p.dialer, userSettings: p.userSettings,
		guard: p.guard, conf: p.conf, roles: p.roles, postmaster: p.postmaster, archive: p.archive, server: p.server,
		adopter: p.adopter, applications: p.makeApplicationChecks(o), log: o.Logger,
		host: &hostCheck{binDir: p.binaries.dir, owner: p.owner, dialer: p.dialer, publisher: p.publisher, settings: p.userSettings},
	}
	p.monitor = &monitor{publisher: p.publisher, dialer: p.dialer, postmaster: p.postmaster, log: o.Logger}
	p.mover = &environmentMover{
		owner: p.owner, state: p.state, publisher: p.publisher, members: p.members, dialer: p.dialer, userSettings: p.userSettings, log: o.Logger,
	}
	unblocker := &replayUnblocker{
		publisher: p.publisher, orders: p.orders, members: p.members, dialer: p.dialer, log: o.Logger,
		work: &workSession{open: p.dialer.connect, server: p.postmaster.Server},
	}
	return &Agent{
		self: o.Node, binaries: p.binaries, stopOnExit: o.StopOnExit, paths: p.paths, owner: p.owner, state: p.state,
		publisher: p.publisher, orders: p.orders, members: p.members, dialer: p.dialer, work: p.work, rules: p.rules,
		userSettings: p.userSettings, conf: p.conf, postmaster: p.postmaster, storage: p.storage, archive: p.archive,
		slotManager: p.slotManager, observer: p.observer, server: p.server, leader: p.leader, recruiter: p.recruiter,
		joiner: p.joiner, adopter: p.adopter, maintainer: p.maintainer, monitor: p.monitor, mover: p.mover, unblocker: unblocker, log: o.Logger,
		hosts: &hostResolver{lookup: o.lookup, userSettings: p.userSettings, conf: p.conf, log: o.Logger}, upgrader: p.makeUpgrader(o),
		releases: make(chan pgcluster.NodeID, 1), diskGuard: p.makeDiskGuard(o),
	}
}

func (p *components) makeUpgrader(o Options) *upgrader {
	dirs := upgradePaths{data: p.data, pg: p.paths.pg}
	rollback := &rollbackManager{
		self: o.Node, password: o.Secrets.Admin, binarySearch: o.binarySearch, dirs: dirs, state: p.state, publisher: p.publisher, dialer: p.dialer,
		userSettings: p.userSettings, peer: o.Peer, log: o.Logger, changed: make(chan struct{}, 1),
	}
	return &upgrader{
		self: o.Node, binarySearch: o.binarySearch, binaries: p.binaries, dirs: dirs, state: p.state, publisher: p.publisher, dialer: p.dialer, work: p.work,
		userSettings: p.userSettings, conf: p.conf, server: p.server, recruiter: p.recruiter, peer: o.Peer, rollback: rollback,
		switcher: &generationSwitcher{
			self: o.Node, binarySearch: o.binarySearch, binaries: p.binaries, dirs: dirs, state: p.state, publisher: p.publisher, userSettings: p.userSettings,
			postmaster: p.postmaster, storage: p.storage, server: p.server, rollback: rollback, log: o.Logger,
		},
	}
}

// makeBase builds the components that hold the agent's state and give access to its files and processes.
func (p *components) makeBase(o Options) {
	p.binaries = &binaries{}
	p.binaries.Store(&installed.PostgreSQL{Version: o.version, Dir: o.BinDir})
	p.publisher = newPublisher(o.Node, newMetrics(o.Registry))
	p.state.get().fillReport(&p.publisher.report)
	// Publish the latest state instead of the state just saved, because concurrent savers may publish in either order.
	p.state.onSave = func() { p.publisher.publish(func(r *pgcluster.Report) { p.state.get().fillReport(r) }) }
	p.orders = &orders{state: p.state, publisher: p.publisher, wake: make(chan struct{}, 1)}
	p.data = datadir.Dir{Path: p.paths.data, MarkerPath: filepath.Join(p.paths.pg, "rewind.in-progress"), Node: o.Node, Owner: p.owner}
	location, upgrades := p.paths.postmasterLocation(o, p.owner.Credential), upgradePaths{data: p.data, pg: p.paths.pg}
	location.ExcludedDirs = []string{upgrades.rollbackData(), upgrades.rollbackSockets()} // the rollback server must survive the exit of the node's main server
	p.postmaster = postmaster.New(location, o.Logger)
	p.wal = wal.In(p.paths.data, p.owner)
	p.diverged = wal.Diverged{Dir: p.paths.diverged, Owner: p.owner, Log: o.Logger}
	p.storage = &storage{
		binDir: p.binaries.dir, paths: p.paths, owner: p.owner, data: p.data, wal: p.wal, diverged: p.diverged, publisher: p.publisher,
		state: p.state, postmaster: p.postmaster, log: o.Logger,
	}
}

// makeConfiguration builds the components that manage PostgreSQL's settings, roles and connections.
func (p *components) makeConfiguration(o Options) {
	n := o.nodeConfig(p.paths)
	p.userSettings = pgconf.New(pgconf.Options{
		Node: n, Data: p.paths.data, BinDir: o.BinDir, TrialDir: p.paths.trialDir(), Files: p.owner, Log: o.Logger,
		ForbidPrograms: o.ForbidPrograms, ForbidAtBootstrap: o.BeginForbidding,
		Saved: func() pgconf.Saved { return p.state.get().Saved },
		Program: func(ctx context.Context, name string, args ...string) error {
			return p.tools.runTool(ctx, "", name, args...)
		},
	})
	p.tools = &tools{binDir: p.binaries.dir, paths: p.paths, owner: p.owner, userSettings: p.userSettings}
	p.members = &memberList{self: o.Node, userSettings: p.userSettings}
	p.publisher.isOnlyMember = func() bool { return len(p.userSettings.MembersOfAllSites()) == 1 }
	p.dialer = &dialer{sockets: p.paths.run, port: o.self().PGPort, password: o.Secrets.Admin, tls: o.TLS, findMember: p.members.member, version: p.binaries.version}
	p.conf = &configuration{
		dialer: p.dialer, publisher: p.publisher, postmaster: p.postmaster, userSettings: p.userSettings, certs: o.TLS,
		files: pgconf.NewFiles(n.Dir, p.owner, o.Logger), disks: p.storage.disks,
		state: p.state, initial: o.Initial, retune: o.Retune, invalidateProof: func() { p.rules.setProof(ruleProof{}) }, log: o.Logger, rewrite: make(chan struct{}, 1),
	}
	if o.Backups != nil {
		p.conf.archiveCommand = o.Backups.ArchiveCommand(p.paths.pg)
	}
	p.guard = &pgconf.Guard{
		Names: n.Guarded(), Log: o.Logger,
		Changes: pgconf.NewChanges(func(list []string) { p.publisher.publish(func(r *pgcluster.Report) { r.Overrides = list }) }),
		// syncOverridden is true if synchronous_standby_names was overridden. Arming records that some commits may not wait for standbys yet.
		Reload: func(syncOverridden bool) error {
			return p.conf.apply(func(s *settings) { s.Arming = s.Arming || syncOverridden })
		},
		OnConninfoChanged: func() { // ALTER SYSTEM has changed primary_conninfo
			if srv := p.postmaster.Server(); srv != nil {
				p.recruiter.tampered.Store(srv)
			}
		},
	}
	p.roles = newRoles(o, p.guard.Changes)
}

// makeServer builds the components that start and observe the server, and that maintain its slots and WAL archive.
func (p *components) makeServer(o Options) {
	p.work = &workSession{open: p.dialer.connect, server: p.postmaster.Server, reloadRequested: &p.conf.reloadRequested}
	p.rules = &ruleSessions{dialer: p.dialer, postmaster: p.postmaster, revertCount: p.guard.RevertCount}
	p.slots = &slots.Slots{
		Node: o.Node, Peers: p.members.slotConsumers, Standby: p.orders.isOrderedStandby, WithConn: p.dialer.withDatabase,
		Data: p.paths.data, Version: p.binaries.version, Owner: p.owner, Log: o.Logger,
	}
	p.slotManager = &slotManager{
		paths: p.paths, state: p.state, publisher: p.publisher, orders: p.orders, dialer: p.dialer, userSettings: p.userSettings,
		conf: p.conf, storage: p.storage, slots: p.slots, log: o.Logger,
	}
	p.archive = &archive.Archive{
		Data: p.paths.data, SpoolDir: upgradePaths{pg: p.paths.pg}.unarchived(), Owner: p.owner,
		Environ: func() []string { return p.userSettings.Adopted().Variables() },
		Running: func() bool { return p.publisher.Report().Running() },
		Local:   p.dialer.withLocal, Primary: p.slotManager.withPrimary, Log: o.Logger,
		ArchiveFunc: func() func(context.Context, string) error {
			if o.Backups == nil || p.userSettings.ClusterConfig().Archive != pgcluster.ArchivingOn {
				return nil
			}
			return o.Backups.Keep
		},
	}
	p.observer = &observer{
		wal: p.wal, state: p.state, publisher: p.publisher, orders: p.orders, members: p.members, dialer: p.dialer, work: p.work,
		rules: p.rules, postmaster: p.postmaster,
	}
	p.server = &server{
		binDir: p.binaries.dir, limits: o.limits, paths: p.paths, owner: p.owner, state: p.state, publisher: p.publisher, orders: p.orders, work: p.work,
		rules: p.rules, userSettings: p.userSettings, guard: p.guard, conf: p.conf, roles: p.roles, postmaster: p.postmaster,
		storage: p.storage, slotManager: p.slotManager, observer: p.observer, log: o.Logger,
		binaryCopy: &binaryCopy{
			files: installed.Copy{Root: p.paths.binaryCopy(), Owner: p.owner}, postmaster: p.postmaster, publisher: p.publisher, log: o.Logger,
		},
	}
}
