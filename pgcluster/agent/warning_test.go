package agent_test

import (
	"slices"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
)

// After an upgrade of the system's libraries, PostgreSQL warns about the collation version at each login. The primary
// must still open for writes.
func TestAgent_opensDespiteAWarningAtLogin(t *testing.T) {
	t.Parallel()
	n := startCluster(t, 1, false)[0]
	exec(t, n.connectAdmin(), "UPDATE pg_database SET datcollversion = '2.31'")
	exec(t, n.connectAdmin(), "ALTER ROLE ALL SET default_text_search_config = 'public.elsewhere'")
	n.runOrder(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(2, 1)})
	n.runOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(2, 2), Barrier: true, Open: true})
	exec(t, n.connectService(), "CREATE TABLE t (v int)")
	n.awaitReport("the changed collation", func(r pgcluster.Report) bool { return slices.Contains(r.Collations, "postgres") })
}
