package main

import (
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

func TestBackupSet_dryRunNamesItsLimits(t *testing.T) {
	t.Parallel()
	for _, first := range []bool{true, false} {
		n := newHealthyNode(t)
		if !first {
			n.state.Backups = &failover.Backups{Plan: new(pgcluster.UsualBackupPlan())}
		}
		got := pgctl(t.Context(), serveReadOnly(t, n), nil, strings.Fields("backup set --repository /srv/backups --replace-archive --dry-run")...)
		if !strings.Contains(got.out, "Only the real command checks") || strings.Contains(got.out, "restarts PostgreSQL") != first {
			t.Errorf("first plan: %t\n%s", first, got.transcript("backup set"))
		}
	}
}
