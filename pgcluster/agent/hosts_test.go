package agent_test

import (
	"context"
	"errors"
	"net/netip"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

// PostgreSQL would let a name in only if the reverse lookup agreed.
func TestAgent_letsMembersInByTheirAddresses(t *testing.T) {
	t.Parallel()
	answers := make(chan string, 1) // "": DNS is away
	answers <- "192.0.2.7"
	nodes := newNodesWith(t, 1, func(o *agent.Options) {
		o.Members = append(o.Members, pgcluster.Member{ID: "far", Host: "far.test", Witness: true})
		agent.LookUpBy(o, func(ctx context.Context, _, _ string) ([]netip.Addr, error) {
			select {
			case addr := <-answers:
				if addr != "" {
					return []netip.Addr{netip.MustParseAddr(addr)}, nil
				}
			case <-ctx.Done():
			}
			return nil, errors.New("no answer")
		})
	})
	initialize(nodes, false)
	n, admin := nodes[0], nodes[0].admin()
	letIn := func() string {
		return query[string](t, admin, `SELECT string_agg(DISTINCT address, ' ') FROM pg_hba_file_rules
			WHERE user_name <@ '{xpd_admin,xpd_replication}' AND auth_method <> 'reject' AND address <> '127.0.0.0'`)
	}
	for range 3 { // the first of them has been dealt with when there is room for the third
		answers <- ""
	}
	if got := letIn(); got != "192.0.2.7" {
		t.Errorf("while DNS is away, pg_hba.conf lets in %s", got)
	}
	answers <- "::ffff:192.0.2.8"
	n.await("rule for the new address", func(pgcluster.Report) bool { return letIn() == "192.0.2.8" })
}
