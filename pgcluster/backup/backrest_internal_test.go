package backup

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
)

// The script stands for a pgBackRest whose first push loses the race for the temporary file.
func TestKeep_succeedsAfterAConcurrentPushOfTheSameFile(t *testing.T) { //nolint:paralleltest // A concurrent fork could keep the script open for writing.
	dir := t.TempDir()
	b := &backrest{program: filepath.Join(dir, "pgbackrest"), toolConfig: toolConfig{dir: dir}}
	b.plan.Repositories = make([]pgcluster.Repository, 1)
	const script = `#!/bin/sh
mkdir pushed 2>/dev/null || exit 0
printf 'ERROR: [104]: archive-push command encountered error(s):\n  repo1: [FileMoveError] unable to move the file\n' >&2
exit 104
`
	testkit.NoError(t, os.WriteFile(b.program, []byte(script), 0o700))
	testkit.NoError(t, b.Keep(t.Context(), 1, "00000002.history"))
}
