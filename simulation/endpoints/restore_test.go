package endpoints_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// TestRestore checks that the endpoints follow the restored data and its roles.
func TestRestore(t *testing.T) { //nolint:paralleltest // see TestDrivers
	faulttest.Slow(t)
	c := startCluster(t, localcluster.Options{})
	repository := filepath.Join(filepath.Dir(c.Dir()), "backups")
	testkit.NoError(t, os.Mkdir(repository, 0o700))
	testkit.NoError(t, os.Chmod(repository, 0o777)) // PostgreSQL runs as another user.
	c.pgctl(t, "backup", "set", "--repository", repository, "--yes", "--unencrypted")
	c.retryPgctl(t, "backup", "create")
	c.awaitHealthy(t)
	c.execAsAdmin(t, c.status.Primary, "SELECT pg_create_restore_point('before')", "ALTER ROLE shop NOLOGIN", "SELECT pg_switch_wal()")
	awaitLogin(t, c.shopDSN("n1", pooled), "login rejected")
	c.retryPgctl(t, "restore", "--cluster", "--restore-point=before", "--yes", "--primary", string(c.status.Primary))
	for _, m := range c.Members() { // pgctl has said that writes are accepted.
		testkit.NoError(t, checkLogin(t.Context(), c.shopDSN(m.ID, primary), ""))
		testkit.NoError(t, checkLogin(t.Context(), c.shopDSN(m.ID, pooled), ""))
	}
	c.awaitHealthy(t)
	awaitProgress(t, []*writer{c.startPgx(t, pooled, c.shopDSN("n1", pooled))})
	awaitLogin(t, c.shopDSN("n1", standby), "")
}

// retryPgctl repeats a command that the cluster refuses while a backup job runs.
func (c *cluster) retryPgctl(t *testing.T, args ...string) {
	t.Helper()
	testkit.AwaitSuccess(t, "pgctl succeeds", func(ctx context.Context) error {
		_, err := c.tryPgctl(ctx, t, args...)
		return err
	})
}
