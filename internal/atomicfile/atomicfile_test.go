package atomicfile_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/xpd-platform/xpd/internal/atomicfile"
)

type replacer = func(path string, content []byte, mode fs.FileMode) error

func TestReplace(t *testing.T) {
	t.Parallel()
	for name, replace := range map[string]replacer{
		"Replace": atomicfile.Replace, "ReplaceUnsynced": atomicfile.ReplaceUnsynced, "Rewrite": atomicfile.Rewrite,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			path := filepath.Join(t.TempDir(), "conf")
			if err := replace(path, []byte("old"), 0o640); err != nil {
				t.Fatal(err)
			}
			reader, err := os.Open(path)
			if err != nil {
				t.Fatal(err)
			}
			defer reader.Close()
			if err := replace(path, []byte("new"), 0o600); err != nil {
				t.Fatal(err)
			}
			old := make([]byte, 3)
			if _, err := reader.Read(old); err != nil || string(old) != "old" {
				t.Errorf("a reader of the old file got %q, %v", old, err)
			}
			if got, err := os.ReadFile(path); err != nil || string(got) != "new" {
				t.Errorf("the file has %q, %v", got, err)
			}
			info, err := os.Stat(path)
			if err != nil {
				t.Fatal(err)
			}
			if keeps := name == "Rewrite"; keeps != (info.Mode().Perm() == 0o640) {
				t.Errorf("mode is %v", info.Mode())
			}
			if all, err := os.ReadDir(filepath.Dir(path)); err != nil || len(all) != 1 {
				t.Errorf("the directory has %v, %v", all, err)
			}
		})
	}
}

// Writes do not follow an existing symbolic link. Otherwise the owner of the directory could redirect a write to
// another file.
func TestReplace_followsNoLink(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	other, path := filepath.Join(dir, "other"), filepath.Join(dir, "conf")
	for name, write := range map[string]func(string, []byte, os.FileMode) error{
		"Replace": atomicfile.Replace, "ReplaceUnsynced": atomicfile.ReplaceUnsynced, "Create": atomicfile.Create,
	} {
		if err := os.WriteFile(other, []byte("theirs"), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, link := range []string{filepath.Join(dir, ".conf.new"), path} {
			if err := os.Remove(link); err != nil && !os.IsNotExist(err) {
				t.Fatal(err)
			}
			if err := os.Symlink(other, link); err != nil {
				t.Fatal(err)
			}
		}
		if err := write(path, []byte(name), 0o600); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if got, err := os.ReadFile(other); err != nil || string(got) != "theirs" {
			t.Errorf("%s wrote %q through a link, %v", name, got, err)
		}
		if got, err := os.ReadFile(path); err != nil || string(got) != name {
			t.Errorf("%s: the file has %q, %v", name, got, err)
		}
	}
}

func TestRemove_absent(t *testing.T) {
	t.Parallel()
	if err := atomicfile.Remove(filepath.Join(t.TempDir(), "absent")); err != nil {
		t.Error(err)
	}
}
