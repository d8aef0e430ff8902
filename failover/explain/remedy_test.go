package explain_test

import (
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

func TestRemedy(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"pg_basebackup: No space left on device":                     "free disk space",
		"the cluster requires PostgreSQL 17, which is not installed": "PostgreSQL version",
		"could not open directory: Permission denied":                "OS user",
		"requested WAL segment 0001 has already been removed":        "pgctl reclone n2",
		"PostgreSQL died: could not load library \"pg_strange\"":     "postgres.log",
		"create a tablespace directory: mkdir /fast: read-only disk": "tablespaces",
	} {
		r := pgcluster.Report{Node: "n2", Role: pgcluster.RoleStandby, Order: pgcluster.OrderStatus{Error: text}}
		if got := explain.Remedy(r); got != "" {
			t.Errorf("Remedy(%s) = %q, want no remedy before the operation is stuck", text, got)
		}
		r.Order.Stuck = true
		if got := explain.Remedy(r); !strings.HasPrefix(got, "on n2: ") || !strings.Contains(got, want) {
			t.Errorf("Remedy(%s) = %q, want %q", text, got, want)
		}
	}
}
