package pgconf

import (
	"context"
	"errors"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/pgcluster"
)

// PostgreSQL accepts the generated synchronous_standby_names, even if a node's name is a keyword.
func TestTrialRunner_checkSyntax_syncNames(t *testing.T) {
	t.Parallel()
	bin, dir := pgtest.BinDir(t), t.TempDir()
	runner := trialRunner{dir: filepath.Join(dir, "try"), program: func(ctx context.Context, name string, args ...string) error {
		out, err := exec.CommandContext(ctx, filepath.Join(bin, name), args...).CombinedOutput()
		if err != nil {
			return errors.Join(err, errors.New(string(out)))
		}
		return nil
	}}
	for names, accepted := range map[string]bool{
		Nobody: true, pgcluster.SyncSet{Members: []pgcluster.NodeID{"any", "first", "n1"}, K: 1}.Names(): true, "ANY 1 (first)": false,
	} {
		reason, err := runner.checkSyntax(t.Context(), Assignment{"synchronous_standby_names", names})
		if err != nil || (reason == "") != accepted {
			t.Errorf("%s: refused because of %q, %v", names, reason, err)
		}
	}
}
