package userfs_test

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

var nobody = userfs.Owner{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}

// makeRootOwnedDir returns a directory that root owns and that every user can enter.
func makeRootOwnedDir(t *testing.T) string {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("only root can work as another user")
	}
	dir := t.TempDir()
	if err := errors.Join(os.Chmod(filepath.Dir(dir), 0o755), os.Chmod(dir, 0o755)); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestOwner_leavesOtherGoroutinesRoot(t *testing.T) {
	t.Parallel()
	secret := filepath.Join(makeRootOwnedDir(t), "secret")
	if err := os.WriteFile(secret, nil, 0o640); err != nil {
		t.Fatal(err)
	}
	var all sync.WaitGroup
	for range 16 {
		all.Go(func() {
			for range 200 {
				_, theirs := nobody.ReadFile(secret)
				if _, ours := os.ReadFile(secret); ours != nil || !errors.Is(theirs, fs.ErrPermission) {
					t.Errorf("root's file is read with %v by root and with %v by nobody", ours, theirs)
					return
				}
			}
		})
	}
	all.Wait()
}

func TestOwner_Provide(t *testing.T) {
	t.Parallel()
	dir := makeRootOwnedDir(t)
	pg, link, etc := filepath.Join(dir, "pg"), filepath.Join(dir, "pg", "link"), filepath.Join(dir, "etc")
	if err := errors.Join(nobody.MkdirAndChown(pg), os.Symlink(dir, link), os.Mkdir(etc, 0o755), nobody.MkdirAndChown(link)); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"etc", "new"} {
		if err := nobody.MkdirAndChown(filepath.Join(link, name)); err == nil {
			t.Errorf("%s was handed over through a link", name)
		}
	}
	for path, want := range map[string]bool{pg: true, dir: false, etc: false} {
		if got := nobody.MayWrite(path); got != want {
			t.Errorf("MayWrite(%s) = %t, want %t", path, got, want)
		}
	}
}

// The agent must access the directories of PostgreSQL's OS user through userfs.Owner. A single direct call to package
// os could let that user gain root's privileges through a symbolic link.
func TestAgent_reachesFilesAsTheOwner(t *testing.T) {
	t.Parallel()
	direct := regexp.MustCompile(`\b(os\.(Open|Read|Write|Create|Mkdir|Remove|Rename|Ch|Lch|Link|Symlink|Truncate)|unix\.Open|atomicfile\.|filepath\.(Glob|Walk))\w*\(`)
	allowed := regexp.MustCompile(`"/proc"|"/sys/|Join\(proc, |// as root: |// In Owner\.Run`)
	agent, _ := filepath.Glob("../../agent/*.go")
	others, _ := filepath.Glob("../*/*.go")
	if len(agent) == 0 {
		t.Fatal("the agent's source was not found")
	}
	for _, file := range append(agent, others...) {
		if strings.HasSuffix(file, "_test.go") || file == "../userfs/userfs.go" || file == "../../agent/state.go" { // agent.json is xpd's own
			continue
		}
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for line := range bytes.Lines(text) {
			if direct.Match(line) && !allowed.Match(line) {
				t.Errorf("%s: use userfs.Owner: %s", file, bytes.TrimSpace(line))
			}
		}
	}
}
