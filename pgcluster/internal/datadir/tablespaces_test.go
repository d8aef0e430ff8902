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
		d.PlaceCopies(spaces)
		if err := d.MakeCopies(spaces); !errors.Is(err, want) {
			t.Errorf("a copy in %s: %v, want %v", path, err, want)
		}
	}
}
