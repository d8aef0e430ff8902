package simulation_test

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/internal/released"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// A node that returns to the released xpd is reported, blocks changes of the rules, and does not make the cluster lose them.
func TestCompat_hba(t *testing.T) { //nolint:paralleltest // see faults_test.go
	slow(t)
	u := newUpgrade(t, released.All()[2], func(o *localcluster.Options) { o.KeepPostgres = true })
	ctx, cancel := context.WithTimeout(t.Context(), faultTimeout)
	defer cancel()
	must := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	must(u.startNew())
	c := u.use(t)
	const rule = "host all intern all reject"
	_, err := pgctl(ctx, c.Env(), "hba", "add", "-y", rule)
	must(err, u.start(filepath.Join(u.old, "xpd")), c.RestartXPD(ctx, "n3"), c.WaitReady(ctx))
	awaitOutput(ctx, t, c, "doctor", "XPD-D060", "n3")
	if out, _ := pgctl(ctx, c.Env(), "hba", "remove", "-y", rule); !strings.Contains(strings.Join(strings.Fields(out), " "), "upgrade all nodes first") {
		t.Fatalf("a change beside an old node: %s", out)
	}
	must(u.startNew(), c.RestartXPD(ctx, "n3"), c.WaitReady(ctx))
	conn, err := c.Admin(ctx, "n3")
	must(err)
	defer conn.Close(ctx)
	must(testkit.Until(ctx, "n3 to have the rule again", func() bool {
		return conn.QueryRow(ctx, "SELECT FROM pg_hba_file_rules WHERE user_name = '{intern}'").Scan() == nil
	}))
}
