package backup

import (
	"context"
	"errors"

	"github.com/xpd-platform/xpd/internal/osuser"
	"github.com/xpd-platform/xpd/pgcluster/internal/installed"
	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

// WithCopy is like Look, but runs PostgreSQL only during the call of use, and then deletes dir. The server also stops if
// this process is killed. WithCopy first deletes whatever an earlier call has left in dir.
func (r Rescue) WithCopy(ctx context.Context, dir string, liveTablespaces map[string]string, use func(Rescued) error) error {
	cred, err := osuser.Credential(r.OSUser)
	if err != nil {
		return err
	}
	owner := userfs.Owner{Credential: cred}
	if err := errors.Join(removeCopy(owner, dir), createEmptyDir(owner, dir)); err != nil {
		return err
	}
	defer removeCopy(owner, dir) //nolint:errcheck // the next call removes what is left
	run, srv, err := r.restoreFiles(ctx, owner, dir, liveTablespaces)
	if err != nil {
		return err
	}
	srv.settings["fsync"] = "off"
	used := false
	var useErr error
	err = srv.recoverAndRun(ctx, func(ctx context.Context) error {
		run.LastCommit, run.Warning = srv.lastLogMatch(lastCommit), srv.collectWarnings(ctx, run.plan)
		used, useErr = true, use(run.Rescued)
		return nil
	})
	if used {
		return useErr // How the server has stopped no longer matters.
	}
	return err
}

// removeCopy empties dir, and removes it unless the PostgreSQL user may not write to its parent.
func removeCopy(owner userfs.Owner, dir string) error {
	err := owner.RemoveAll(dir)
	if entries, readErr := owner.ReadDir(dir); readErr == nil && len(entries) == 0 {
		return nil
	}
	return err
}

// FindBinaries returns the directory of the installed PostgreSQL binaries of a major version.
func FindBinaries(major int) (string, error) {
	pg, err := installed.Criteria{Major: major, Whose: "the primary", Untried: true}.Find()
	return pg.Dir, err
}
