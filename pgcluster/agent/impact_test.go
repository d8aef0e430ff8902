package agent_test

import (
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
)

// PostgreSQL 18 shows a login as a transaction, but a client that is logging in has no work to lose.
func TestAgent_switchoverImpactOmitsLogins(t *testing.T) {
	t.Parallel()
	nodes := newNodes(t, 1)
	initCluster(nodes, false)
	primary := nodes[0]
	session := primary.connectAdmin()
	beginLogin(t, session.PgConn().Conn().RemoteAddr())
	exec(t, session, "SET application_name = 'nightly'")
	exec(t, session, "BEGIN")

	var open []pgcluster.OpenTransaction
	primary.awaitReport("long transaction", func(pgcluster.Report) bool {
		impact, err := primary.SwitchoverImpact(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		open = impact.Transactions
		return len(open) > 0
	})
	if len(open) != 1 || open[0].Application != "nightly" {
		t.Errorf("the long transactions are %+v, want only that of nightly", open)
	}
}
