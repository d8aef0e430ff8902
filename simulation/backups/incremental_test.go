package backups_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/simulation/faulttest"
)

// A standby can write a file's pages after a backup has copied the file, without any change on the primary. The test therefore changes
// the content of a file, but neither its size nor its modification time.
func TestIncrementalBackup_comparesTheContent(t *testing.T) {
	t.Parallel()
	faulttest.Slow(t)
	b, _ := startWithBackups(t, 1)
	modified := time.Now().Add(-time.Hour)
	for _, content := range []string{"old", "new"} {
		for _, m := range b.Members() {
			file := filepath.Join(b.Dir(), string(m.ID), "pg", "data", "marker")
			testkit.NoError(b.t, os.WriteFile(file, []byte(content), 0o644))
			testkit.NoError(b.t, os.Chtimes(file, modified, modified))
		}
		b.pgctl("backup", "create")
	}
	dir := filepath.Join(b.baseDir, "copy")
	b.pgctl("restore", "--latest", "--to", dir)
	defer b.removeRestoredCopy(dir)
	if got := b.readFile(dir, "data", "marker"); got != "new" {
		t.Errorf("the restored file contains %q, want the new content", got)
	}
}
