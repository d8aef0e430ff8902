package dblock_test

import (
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/internal/dblock"
)

// No two are alike, or this does not compile.
var _ = map[string]bool{
	dblock.Definitions: true, dblock.Imports: true, dblock.Changes: true, dblock.Aliases: true, dblock.Aggregates: true, dblock.ChangeLog: true,
}

// TestLockIDs_areDefinedOnlyHere, so that nobody gives one away again. Migrations are for ever, and have
// that of the definitions.
func TestLockIDs_areDefinedOnlyHere(t *testing.T) {
	t.Parallel()
	number := regexp.MustCompile(`advisory_\w*lock\w*\(\d{8,}\)`)
	root := os.DirFS("../..")
	files := 0
	err := fs.WalkDir(root, ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() && strings.HasPrefix(d.Name(), ".") && path != "." {
			return fs.SkipDir
		}
		if !strings.HasSuffix(path, ".go") {
			return nil
		}
		files++
		text, err := fs.ReadFile(root, path)
		if found := number.Find(text); found != nil {
			t.Errorf("%s has %s: name it in package dblock", path, found)
		}
		return err
	})
	if err != nil || files < 100 {
		t.Errorf("%d files read: %v", files, err)
	}
}
