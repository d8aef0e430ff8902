package agent

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"sync/atomic"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/installed"
	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

// VersionError is returned by Run if a node without data finds that the cluster runs a different installed PostgreSQL
// version than the agent selected. The caller should create a new agent with [Options.Major] set to Major.
type VersionError struct{ Major int }

func (e *VersionError) Error() string {
	return fmt.Sprintf("the cluster runs PostgreSQL %d: restarting the agent with that version", e.Major)
}

// Wish holds the search criteria for an installed PostgreSQL version. It lets callers find the binaries in the same way
// as an agent.
type Wish = installed.Criteria

// binaries is the PostgreSQL installation that matches the node's data. It changes with a major upgrade or its rollback, while
// no server runs.
type binaries struct {
	atomic.Pointer[installed.PostgreSQL]
}

func (p *binaries) dir() string                { return p.Load().Dir }
func (p *binaries) version() pgcluster.Version { return p.Load().Version }

// findMajor returns the installation of the given major version. It searches beyond the configured directory if that
// directory has a different version.
func findMajor(w installed.Criteria, major int) (installed.PostgreSQL, error) {
	w.Major = major
	if found, err := w.Find(); err == nil || w.Dir == "" {
		return found, err
	}
	w.Dir = ""
	return w.Find()
}

// withBinaries returns o with the PostgreSQL installation that matches the data directory. It logs a notice for an
// untested version.
func (o Options) withBinaries(owner userfs.Owner, data string, st savedState) (Options, error) {
	o.binarySearch = installed.Criteria{Dir: o.BinDir, Major: o.Major, Whose: "the cluster", Untried: o.Untried, User: owner.Credential}
	version, _ := owner.ReadFile(filepath.Join(data, "PG_VERSION")) // if the file is unreadable, there is no data or a later check reports the problem
	search, err := o.binarySearch.ForData(data, version)
	if err != nil {
		return o, err
	}
	find := search.Find
	if major := st.Generation.Major; major != 0 {
		find = func() (installed.PostgreSQL, error) { return findMajor(search, cmp.Or(search.Major, major)) }
	}
	found, err := find()
	o.BinDir, o.version = found.Dir, found.Version
	if found.Untried {
		o.Logger.Warn("this PostgreSQL version is outside the tested matrix of xpd: see docs/operations/install.md, Versions of PostgreSQL",
			"version", found.Major, "tested", pgcluster.TriedVersions())
	}
	return o, err
}

// checkVersion returns an error unless the upstream runs the same major version as this node. If the node has no data and the
// upstream's version is installed, it also makes Run return a [*VersionError].
func (j *joiner) checkVersion(ctx context.Context, upstream pgcluster.NodeID) error {
	var upstreamVersion pgcluster.Version
	err := j.dialer.withMember(ctx, upstream, func(_ context.Context, conn *pgx.Conn) (err error) {
		upstreamVersion, err = pgcluster.ParseVersion(conn.PgConn().ParameterStatus("server_version"))
		return err
	})
	if err != nil {
		return err
	}
	return j.requireMajor(upstreamVersion.Major)
}

// requireMajor is checkVersion for an upstream whose major version is known.
func (j *joiner) requireMajor(major int) error {
	if major == j.dialer.version().Major {
		return nil
	}
	if j.data.Exists() {
		// explain.Remedy recognizes this error by the words "is of PostgreSQL".
		return fmt.Errorf("the cluster's data is of PostgreSQL version %d, but the data directory %s is of version %d: "+
			"stop xpd, move the data directory away, and start xpd again", major, j.paths.data, j.dialer.version().Major)
	}
	search := j.binarySearch
	search.Major = major
	if _, err := search.Find(); err != nil {
		return err
	}
	other := &VersionError{major}
	select {
	case j.otherVersion <- other:
	default: // Run has already been notified
	}
	return other
}
