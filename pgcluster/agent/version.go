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

// VersionError ends an agent without data that has learnt that its cluster runs another PostgreSQL
// of this host than it has guessed. One with that [Options.Major] can go on.
type VersionError struct{ Major int }

func (e *VersionError) Error() string {
	return fmt.Sprintf("the cluster runs PostgreSQL %d: beginning again with that", e.Major)
}

// Wish finds the PostgreSQL of this host as an agent does, for those who start agents.
type Wish = installed.Wish

// programs are the PostgreSQL that fits the node's data. They change with a [pgcluster.Generation],
// while no server runs.
type programs struct {
	atomic.Pointer[installed.PostgreSQL]
}

func (p *programs) dir() string                { return p.Load().Dir }
func (p *programs) version() pgcluster.Version { return p.Load().Version }

// findMajor returns the programs of a version that the cluster has chosen, whichever people have named.
func findMajor(w installed.Wish, major int) (installed.PostgreSQL, error) {
	w.Major = major
	if found, err := w.Find(); err == nil || w.Dir == "" {
		return found, err
	}
	w.Dir = ""
	return w.Find()
}

// withPrograms returns o with the PostgreSQL that fits its data.
func (o Options) withPrograms(owner userfs.Owner, data string, st saved) (Options, error) {
	o.wish = installed.Wish{Dir: o.BinDir, Major: o.Major, Whose: "the cluster", Untried: o.Untried, User: owner.Credential}
	version, _ := owner.ReadFile(filepath.Join(data, "PG_VERSION")) // what cannot be read is no data, or found wanting later
	wish, err := o.wish.ForData(data, version)
	if err != nil {
		return o, err
	}
	find := wish.Find
	if major := st.Generation.Major; major != 0 {
		find = func() (installed.PostgreSQL, error) { return findMajor(wish, cmp.Or(wish.Major, major)) }
	}
	found, err := find()
	o.BinDir, o.version = found.Dir, found.Version
	return o, err
}

// checkVersion returns nil if a copy of the upstream could be started here.
func (j *joiner) checkVersion(ctx context.Context, upstream pgcluster.NodeID) error {
	var theirs pgcluster.Version
	err := j.dialer.askMember(ctx, upstream, func(_ context.Context, conn *pgx.Conn) (err error) {
		theirs, err = pgcluster.ParseVersion(conn.PgConn().ParameterStatus("server_version"))
		return err
	})
	if err != nil || theirs.Major == j.dialer.version().Major {
		return err
	}
	if j.data.Exists() {
		return fmt.Errorf("the cluster is of PostgreSQL %d, and %s of %d: stop xpd, move that away and start it again", theirs.Major, j.paths.data, j.dialer.version().Major)
	}
	wish := j.wish
	wish.Major = theirs.Major
	if _, err := wish.Find(); err != nil {
		return err
	}
	other := &VersionError{theirs.Major}
	select {
	case j.otherVersion <- other:
	default: // it was told before
	}
	return other
}
