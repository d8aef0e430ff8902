package datadir_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster/internal/datadir"
	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

func TestMakeCopies_inDirectoriesOwnedByRoot(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("only root has more rights than PostgreSQL's user")
	}
	top := t.TempDir()
	err := errors.Join(os.Chmod(filepath.Dir(top), 0o755), os.Chmod(top, 0o755),
		os.MkdirAll(filepath.Join(top, "etc", "cron.d"), 0o755), os.MkdirAll(filepath.Join(top, "earlier", "xpd-n1-1"), 0o755))
	if err != nil {
		t.Fatal(err)
	}
	d := datadir.Dir{Path: filepath.Join(top, "data"), Node: "n1", Owner: userfs.Owner{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}}
	for path, want := range map[string]error{"etc": fs.ErrPermission, "etc/cron.d": fs.ErrPermission, "new": fs.ErrPermission, "earlier": nil} {
		spaces := []datadir.Tablespace{{From: filepath.Join(top, path)}}
		d.AssignCopyPaths(spaces)
		if err := d.CreateCopyDirs(spaces); !errors.Is(err, want) {
			t.Errorf("a copy in %s: %v, want %v", path, err, want)
		}
	}
}

func TestRemove_deletesOnlyTablespaceFilesOfItsOwnVersion(t *testing.T) {
	t.Parallel()
	parts := map[string]string{"15": "PG_15_202209061", "17": "PG_17_202406281", "18": "PG_18_202506291"}
	for version := range parts {
		top := t.TempDir()
		old, space := filepath.Join(top, "old"), filepath.Join(top, "space")
		err := errors.Join(os.MkdirAll(filepath.Join(old, "pg_tblspc"), 0o700), os.Symlink(space, filepath.Join(old, "pg_tblspc", "16384")),
			os.WriteFile(filepath.Join(old, "PG_VERSION"), []byte(version+"\n"), 0o600))
		for _, part := range parts {
			err = errors.Join(err, os.MkdirAll(filepath.Join(space, part), 0o700))
		}
		if err != nil {
			t.Fatal(err)
		}
		if err := (datadir.Dir{Path: filepath.Join(top, "data"), Node: "n1"}).Remove(old); err != nil {
			t.Fatal(err)
		}
		for other, part := range parts {
			_, err := os.Stat(filepath.Join(space, part))
			if deleted := errors.Is(err, fs.ErrNotExist); deleted != (other == version) {
				t.Errorf("after removing a data directory of PostgreSQL %s, %s is deleted: %v", version, part, deleted)
			}
		}
	}
}
