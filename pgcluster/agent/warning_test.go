package agent_test

import (
	"slices"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
)

// After an upgrade of the system's libraries PostgreSQL warns of the collation version at each login.
func TestAgent_opensDespiteAWarningAtLogin(t *testing.T) {
	t.Parallel()
	n := initialized(t, 1, false)[0]
	exec(t, n.admin(), "UPDATE pg_database SET datcollversion = '2.31'")
	exec(t, n.admin(), "ALTER ROLE ALL SET default_text_search_config = 'public.elsewhere'")
	n.do(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(2, 1)})
	n.do(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(2, 2), Barrier: true, Open: true})
	exec(t, n.service(), "CREATE TABLE t (v int)")
	n.await("the changed collation", func(r pgcluster.Report) bool { return slices.Contains(r.Collations, "postgres") })
}
