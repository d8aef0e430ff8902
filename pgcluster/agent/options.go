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

// Roles and the database that init creates.
const (
	AdminRole       = pgconf.AdminRole       // superuser; members' hosts and the local socket only
	ReplicationRole = pgconf.ReplicationRole // streaming; members' hosts only
	ServiceRole     = pgconf.ServiceRole     // owns Database; from anywhere, with TLS by certificate
	Database        = pgconf.Database
)

// Secrets are the passwords of the roles. They are the same on all nodes.
type Secrets struct {
	Admin       string
	Replication string
	Service     string
}

// Options configures an Agent. BinDir, Settings, DataDir, Adopt, StopOnExit, TLS and all from Initial on are optional;
// OSUser is required only when running as root.
type Options struct {
	Node       pgcluster.NodeID
	Members    []pgcluster.Member
	Dir        string            // this node's folder
	BinDir     string            // PostgreSQL's programs; empty: they are looked for
	OSUser     string            // run PostgreSQL as this user when we are root
	Secrets    Secrets           // set by init, and by the primary when they have changed; a clone inherits them
	Settings   map[string]string // extra postgresql.conf settings
	DataDir    string            // PGDATA, if it is not in Dir
	Adopt      bool              // take DataDir over from others who have set it up
	StopOnExit bool              // stop PostgreSQL when Run ends, rather than leave it to be adopted
	TLS        *certs.Store      // nil: PostgreSQL speaks plain TCP; else no role of the agent's is let in so
	Logger     *slog.Logger
	Registry   prometheus.Registerer

	// Initial returns what suits this host, given what people chose. It is asked once, when the
	// node's first data directory is made, and counts where people choose nothing.
	Initial func(data string, chosen map[string]string) (map[string]string, error)

	// ForbidPrograms leaves out the cluster's settings for which [pgcluster.RunsCode] is true. If it
	// is nil, that depends on BeginForbidding of the node on which the cluster began.
	ForbidPrograms  *bool
	BeginForbidding bool

	// Major is the version to look for while there are no data; 0: the newest. See [VersionError].
	Major   int
	Untried bool // also a version that xpd was never tried with

	Backups Backups // nil: the cluster cannot have any
	Peer    Peer    // nil: the cluster cannot be upgraded

	wish    installed.Wish // that BinDir was found by
	version pgcluster.Version

	limits limits // zero: the usual ones
	lookup lookup // nil: the host's resolver
}

// node returns what the files in p say beside what is ordered.
func (o Options) node(p paths) pgconf.Node {
	return pgconf.Node{
		ID: o.Node, Version: o.version, Members: o.Members, Settings: o.Settings, Defaults: walSettings(nil), TLS: o.TLS != nil, Dir: p.conf, Run: p.run,
	}
}

// maxSocketDir keeps the socket's path under the 107 bytes that Linux allows.
const maxSocketDir = 90

func (o Options) validate() error {
	if _, ok := o.member(o.Node); !ok {
		return fmt.Errorf("agent: node %q is not among the members", o.Node)
	}
	if o.Logger == nil || o.Registry == nil {
		return errors.New("agent: a logger and a registry are required")
	}
	for _, secret := range []string{o.Secrets.Admin, o.Secrets.Replication, o.Secrets.Service} {
		if secret == "" || strings.ContainsAny(secret, "\r\n\x00") {
			return errors.New("agent: every secret must be set and be a single line")
		}
	}
	for name := range o.Settings {
		if !pgcluster.ValidSettingName(name) {
			return fmt.Errorf("agent: setting %q is not a PostgreSQL setting name", name)
		}
		if pgcluster.OwnedSetting(name) {
			return fmt.Errorf("agent: setting %q is managed by the agent", name)
		}
	}
	return nil
}

func (o Options) member(id pgcluster.NodeID) (pgcluster.Member, bool) {
	i := slices.IndexFunc(o.Members, func(m pgcluster.Member) bool { return m.ID == id })
	if i < 0 {
		return pgcluster.Member{}, false
	}
	return o.Members[i], true
}

func (o Options) self() pgcluster.Member {
	m, _ := o.member(o.Node) // validate made sure that it is there
	return m
}

// paths are the files of a node. See the package comment.
type paths struct {
	state    string
	pg       string
	data     string
	conf     pgconf.Folder
	run      string
	log      string
	diverged string
}

// newPaths resolves symbolic links, because /proc shows the folders of processes
// that way.
func newPaths(dir string) (paths, error) {
	abs, err := filepath.Abs(dir)
	if err != nil {
		return paths{}, fmt.Errorf("agent: folder %q: %w", dir, err)
	}
	if abs, err = filepath.EvalSymlinks(abs); err != nil {
		return paths{}, fmt.Errorf("agent: folder %q: %w", dir, err)
	}
	pg := filepath.Join(abs, "pg")
	p := paths{
		state:    filepath.Join(abs, "agent.json"),
		pg:       pg,
		data:     filepath.Join(pg, "data"),
		conf:     pgconf.Folder(filepath.Join(pg, "conf")),
		run:      filepath.Join(pg, "run"),
		log:      filepath.Join(pg, "log"),
		diverged: filepath.Join(pg, "diverged"),
	}
	if len(p.run) > maxSocketDir {
		return paths{}, fmt.Errorf("agent: folder %q makes the socket's path too long: shorten it by %d bytes",
			dir, len(p.run)-maxSocketDir)
	}
	return p, nil
}

// place returns where the server of these paths is.
func (p paths) place(o Options, cred *syscall.Credential) postmaster.Place {
	return postmaster.Place{
		BinDir: o.BinDir, Folder: p.pg, Data: p.data, Config: p.conf.Config(), Sockets: p.run, Port: o.self().PGPort,
		Log: p.serverLog(), Credential: cred,
	}
}

// dataDir returns PGDATA: what was adopted stays where it is, named again or not.
func (o Options) dataDir(usual string, st saved) (string, error) {
	if o.DataDir == "" {
		if st.Adopted != nil {
			return st.Adopted.DataDir, nil
		}
		return usual, nil
	}
	dir, err := resolve(o.DataDir)
	if err != nil {
		return "", err
	}
	if st.Adopted != nil && st.Adopted.DataDir != dir {
		return "", fmt.Errorf("agent: this node's data is in %s, not in %s", st.Adopted.DataDir, dir)
	}
	if named, _ := filepath.Abs(o.DataDir); named != dir && rootsDisk(dir) { // PostgreSQL's user may have made the link
		return "", fmt.Errorf("agent: %s leads by a link to the disk %s: name that itself, or give it to PostgreSQL's user", o.DataDir, dir)
	}
	return dir, nil
}

// rootsDisk reports whether dir is the top of a disk that would have to be handed over.
func rootsDisk(dir string) bool {
	var is syscall.Stat_t
	mounted, err := disk.Mounted(dir)
	return err == nil && mounted && syscall.Stat(dir, &is) == nil && is.Uid == 0
}

// resolve returns where a folder is, or would be.
func resolve(dir string) (string, error) {
	abs, err := filepath.Abs(dir)
	if err != nil {
		return "", fmt.Errorf("agent: folder %q: %w", dir, err)
	}
	if target, err := filepath.EvalSymlinks(abs); err == nil {
		return target, nil
	}
	parent, err := filepath.EvalSymlinks(filepath.Dir(abs))
	if err != nil {
		return "", fmt.Errorf("agent: folder %q: %w", dir, err)
	}
	return filepath.Join(parent, filepath.Base(abs)), nil
}

func (p paths) standbySignal() string { return filepath.Join(p.data, "standby.signal") }
func (p paths) trial() string         { return filepath.Join(p.pg, "try") } // no longer than run, for its socket
func (p paths) serverLog() string     { return filepath.Join(p.log, "postgres.log") }
