package dblock_test

import (
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/internal/dblock"
)

// This map literal does not compile if two lock IDs are equal.
var _ = map[string]bool{
	dblock.Definitions: true, dblock.Imports: true, dblock.Changes: true, dblock.Aliases: true, dblock.Aggregates: true, dblock.ChangeLog: true,
}

// Go code must take its advisory lock IDs from this package, so that no ID is used twice. SQL migrations are exempt:
// they never change, and they contain the ID of Definitions as a literal.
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
