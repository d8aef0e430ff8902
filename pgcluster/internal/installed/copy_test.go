package installed_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/pgcluster/internal/installed"
)

func TestCopy(t *testing.T) {
	t.Parallel()
	pg := pgtest.CopyInstallation(t)
	c := &installed.Copy{Root: filepath.Join(pgtest.Dir(t), "copy")}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	var bin string
	prepare := func() {
		t.Helper()
		var err error
		bin, err = c.Prepare(t.Context(), pg.Bin)
		must(err)
	}
	update := func(wantReplaced ...string) {
		t.Helper()
		d, err := c.Update(t.Context(), filepath.Join(bin, "postgres"), true)
		if must(err); !slices.Equal(d.Replaced, wantReplaced) {
			t.Errorf("replaced files: %q, want %q", d.Replaced, wantReplaced)
		}
	}
	expect := func(why, path, want string) {
		t.Helper()
		if got, _ := os.ReadFile(c.Root + path); string(got) != want {
			t.Errorf("%s: the copy of %s has %.40q, want %q", why, filepath.Base(path), got, want)
		}
	}
	library, script := filepath.Join(pg.Lib, "example.so"), filepath.Join(pg.Share, "extension", "example--1.sql")
	must(os.MkdirAll(filepath.Join(pg.Lib, "bitcode"), 0o755))
	index := filepath.Join(pg.Lib, "bitcode", "example.index.bc")
	pgtest.Install(t, library, []byte("1"))
	pgtest.Install(t, index, []byte("1"))
	prepare()
	expect("the bitcode comes later", index, "")

	pgtest.Install(t, library, []byte("22"))
	pgtest.Install(t, index, []byte("22"))
	update(library)
	expect("a replaced file keeps its version", library, "1")
	expect("the bitcode of another version is omitted", index, "")

	must(os.WriteFile(script, []byte("half"), 0o644))
	must(os.Symlink(filepath.Base(script), script+".link"))
	update(library)
	must(os.WriteFile(script, []byte("half and the rest"), 0o644))
	update(library)
	expect("a new file that was still being written is completed", script+".link", "half and the rest")
	if _, err := os.Readlink(c.Root + script + ".link"); err != nil {
		t.Errorf("a link within a directory was not kept as a link: %v", err)
	}

	prepare()
	update()
	expect("a start uses the installed version", library, "22")
	expect("matching bitcode is added", index, "22")
	prepare()
	expect("an unchanged copy is reused", index, "22")

	must(os.Remove(library))
	prepare()
	expect("a start drops removed files", library, "")
}
