package agent

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/internal/certs"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/disk"
	"github.com/xpd-platform/xpd/pgcluster/internal/installed"
	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
	"github.com/xpd-platform/xpd/pgcluster/internal/postmaster"
)

// The roles and the database that the agent creates in a new cluster.
const (
	AdminRole       = pgconf.AdminRole       // the superuser; logs in only from members' hosts and the local socket
	ReplicationRole = pgconf.ReplicationRole // streams WAL; logs in only from members' hosts
	ServiceRole     = pgconf.ServiceRole     // owns Database; logs in from anywhere, and by certificate if TLS is enabled
	Database        = pgconf.Database
)

// Secrets are the passwords of the roles. They are the same on all nodes.
type Secrets struct {
	Admin       string
	Replication string
	Service     string
}

// Options configures an Agent. BinDir, Settings, DataDir, Adopt, StopOnExit, TLS, Initial and the fields after Initial
// are optional. OSUser is required only when running as root.
type Options struct {
	Node       pgcluster.NodeID
	Members    []pgcluster.Member
	Dir        string            // this node's directory
	BinDir     string            // the directory of PostgreSQL's binaries; empty to search for them
	OSUser     string            // the user that runs PostgreSQL if xpd runs as root
	Secrets    Secrets           // stored when the cluster is created, and by the primary when they have changed; a clone inherits them
	Settings   map[string]string // extra postgresql.conf settings
	DataDir    string            // PGDATA, if it is outside Dir
	Adopt      bool              // adopt an existing DataDir that xpd did not create
	StopOnExit bool              // stop PostgreSQL when Run returns, instead of leaving it running for the next agent
	TLS        *certs.Store      // nil for plain TCP; if set, the agent's roles must use TLS
	Logger     *slog.Logger
	Registry   prometheus.Registerer

	// Initial returns default settings that suit this host, given the operator's chosen settings, which take
	// precedence. It is called once, when the node's first data directory is created.
	Initial func(data string, chosen map[string]string) (map[string]string, error)
	// Retune calls Initial again at every start, for a host whose size can change, such as a container.
	Retune bool

	// ForbidPrograms, if true, omits the cluster-wide settings for which [pgcluster.RunsCode] is true. If it is nil,
	// BeginForbidding of the node that created the cluster decides.
	ForbidPrograms *bool
	// BeginForbidding makes a cluster that this node creates or adopts omit those settings by default.
	BeginForbidding bool

	// Major is the PostgreSQL version to use while the node has no data, or 0 for the newest. See [VersionError].
	Major   int
	Untried bool // also allow a version that is newer than all versions that xpd knows

	// AdoptFrom is the connection URI of the server that another node is about to adopt. A node without data clones that server
	// first, and the adoption waits for the clone. AdoptPassword returns the password for the URI.
	AdoptFrom     string
	AdoptPassword func() (string, error)

	Backups Backups // nil disables backups
	Peer    Peer    // nil disables major upgrades

	LostWrites LostWrites // nil disables the recovery of lost writes

	// Standbys returns the recent reports of the other nodes, and whether commits may continue without standbys. A primary
	// restricts writes before its own disk or the disks of the standbys that it needs are full. Nil disables that restriction.
	Standbys func() (reports []pgcluster.Report, optional bool)

	// OrphanGuardCommand is the command line of the process that protects subscriptions if the postmaster is killed. If it is
	// empty, the agent starts no such process.
	OrphanGuardCommand []string

	binarySearch installed.Criteria // the search criteria that found BinDir
	version      pgcluster.Version

	limits limits     // zero for the defaults
	lookup lookupFunc // nil for the host's resolver
}

// nodeConfig returns the part of the PostgreSQL configuration that does not depend on the controller's commands.
func (o Options) nodeConfig(p paths) pgconf.Node {
	return pgconf.Node{
		ID: o.Node, Version: o.version, Members: o.Members, Settings: o.Settings, Defaults: walSettings(nil), TLS: o.TLS != nil, Dir: p.conf, SocketDir: p.run,
	}
}

// maxSocketDir keeps the socket's path under the 107 bytes that Linux allows.
const maxSocketDir = 90

func (o Options) validate() error {
	if _, ok := o.member(o.Node); !ok {
		return fmt.Errorf("agent: node %q is not among the members of the cluster", o.Node)
	}
	if o.Logger == nil || o.Registry == nil {
		return errors.New("agent: Options.Logger and Options.Registry are required")
	}
	for _, secret := range []string{o.Secrets.Admin, o.Secrets.Replication, o.Secrets.Service} {
		if secret == "" || strings.ContainsAny(secret, "\r\n\x00") {
			return errors.New("agent: the admin, replication and service secrets must each be set, without line breaks or NUL bytes")
		}
	}
	for name := range o.Settings {
		if !pgcluster.ValidSettingName(name) {
			return fmt.Errorf("agent: setting %q is not a PostgreSQL setting name", name)
		}
		if pgcluster.OwnedSetting(name) {
			return fmt.Errorf("agent: setting %q is managed by xpd and cannot be changed", name)
		}
	}
	return o.validateAdoptFrom()
}

func (o Options) member(id pgcluster.NodeID) (pgcluster.Member, bool) {
	i := slices.IndexFunc(o.Members, func(m pgcluster.Member) bool { return m.ID == id })
	if i < 0 {
		return pgcluster.Member{}, false
	}
	return o.Members[i], true
}

func (o Options) self() pgcluster.Member {
	m, _ := o.member(o.Node) // validate has checked that the member exists
	return m
}

// paths holds the locations of a node's files.
type paths struct {
	state    string // the file with the agent's durable state
	pg       string // the directory of PostgreSQL's OS user, and the default parent of the directories below
	data     string // PGDATA
	conf     pgconf.ConfigDir
	run      string // the directory of the Unix socket
	log      string // the directory of the server's log
	diverged string // the directory of saved diverged WAL
}

// newPaths returns the paths under dir. It resolves symbolic links, because /proc shows the resolved working
// directories of processes.
func newPaths(dir string) (paths, error) {
	abs, err := filepath.Abs(dir)
	if err != nil {
		return paths{}, fmt.Errorf("agent: resolve directory %q: %w", dir, err)
	}
	if abs, err = filepath.EvalSymlinks(abs); err != nil {
		return paths{}, fmt.Errorf("agent: resolve directory %q: %w", dir, err)
	}
	pg := filepath.Join(abs, "pg")
	p := paths{
		state:    filepath.Join(abs, "agent.json"),
		pg:       pg,
		data:     filepath.Join(pg, "data"),
		conf:     pgconf.ConfigDir(filepath.Join(pg, "conf")),
		run:      filepath.Join(pg, "run"),
		log:      filepath.Join(pg, "log"),
		diverged: filepath.Join(pg, "diverged"),
	}
	if len(p.run) > maxSocketDir {
		return paths{}, fmt.Errorf("agent: directory %q makes the path of PostgreSQL's socket too long: choose a path that is at least %d bytes shorter",
			dir, len(p.run)-maxSocketDir)
	}
	return p, nil
}

// postmasterLocation returns the locations that the postmaster package needs to run the server.
func (p paths) postmasterLocation(o Options, cred *syscall.Credential) postmaster.Options {
	return postmaster.Options{
		BinDir: o.BinDir, WorkDir: p.pg, Data: p.data, Config: p.conf.Config(), Sockets: p.run, Port: o.self().PGPort,
		Log: p.serverLog(), Credential: cred,
	}
}

// dataDir returns PGDATA. An adopted directory keeps its location even if the DataDir option is later omitted.
func (o Options) dataDir(defaultDir string, st savedState) (string, error) {
	if o.DataDir == "" {
		if st.Adopted != nil {
			return st.Adopted.DataDir, nil
		}
		return defaultDir, nil
	}
	dir, err := resolvePath(o.DataDir)
	if err != nil {
		return "", err
	}
	if st.Adopted != nil && st.Adopted.DataDir != dir {
		return "", fmt.Errorf("agent: this node's adopted data directory is %s, but %s was specified", st.Adopted.DataDir, dir)
	}
	if named, _ := filepath.Abs(o.DataDir); named != dir && isRootOwnedMount(dir) { // the PostgreSQL user may have created the link
		return "", fmt.Errorf("agent: %s is a symbolic link to the root-owned mount point %s: "+
			"specify the mount point directly, or make PostgreSQL's OS user its owner", o.DataDir, dir)
	}
	return dir, nil
}

// isRootOwnedMount reports whether dir is a mount point that root owns, and that the agent would therefore chown to the
// PostgreSQL user.
func isRootOwnedMount(dir string) bool {
	var stat syscall.Stat_t
	mounted, err := disk.Mounted(dir)
	return err == nil && mounted && syscall.Stat(dir, &stat) == nil && stat.Uid == 0
}

// resolvePath returns the absolute path of dir with symbolic links resolved. Only the parent of dir must exist.
func resolvePath(dir string) (string, error) {
	abs, err := filepath.Abs(dir)
	if err != nil {
		return "", fmt.Errorf("agent: resolve directory %q: %w", dir, err)
	}
	if target, err := filepath.EvalSymlinks(abs); err == nil {
		return target, nil
	}
	parent, err := filepath.EvalSymlinks(filepath.Dir(abs))
	if err != nil {
		return "", fmt.Errorf("agent: resolve directory %q: %w", dir, err)
	}
	return filepath.Join(parent, filepath.Base(abs)), nil
}

func (p paths) standbySignal() string { return filepath.Join(p.data, "standby.signal") }

// isolatedSockets returns the directory for the socket of the server that reads lost writes.
func (p paths) isolatedSockets() string { return filepath.Join(p.pg, "old") }

// trialDir returns the directory for a test start without data, which identifies a setting that prevents the server from starting.
func (p paths) trialDir() string  { return filepath.Join(p.pg, "try") } // as short as "run", because it holds a socket
func (p paths) serverLog() string { return filepath.Join(p.log, "postgres.log") }
