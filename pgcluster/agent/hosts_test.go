package agent_test

import (
	"context"
	"errors"
	"net/netip"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

// The agent writes the members' IP addresses to pg_hba.conf, because PostgreSQL accepts a host name only if the reverse
// lookup matches.
func TestAgent_letsMembersInByTheirAddresses(t *testing.T) {
	t.Parallel()
	answers := make(chan string, 1) // "" simulates a DNS outage.
	answers <- "192.0.2.7"
	nodes := newNodesWith(t, 1, func(o *agent.Options) {
		o.Members = append(o.Members, pgcluster.Member{ID: "far", Host: "far.test", Witness: true})
		agent.SetLookup(o, func(ctx context.Context, _, _ string) ([]netip.Addr, error) {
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
	initCluster(nodes, false)
	n, admin := nodes[0], nodes[0].connectAdmin()
	allowedAddresses := func() string {
		return query[string](t, admin, `SELECT string_agg(DISTINCT address, ' ') FROM pg_hba_file_rules
			WHERE user_name <@ '{xpd_admin,xpd_replication}' AND auth_method <> 'reject' AND address <> '127.0.0.0'`)
	}
	for range 3 { // Once the third send succeeds, the agent has processed the first failure.
		answers <- ""
	}
	if got := allowedAddresses(); got != "192.0.2.7" {
		t.Errorf("during a DNS outage, pg_hba.conf allows %s", got)
	}
	answers <- "::ffff:192.0.2.8"
	n.awaitReport("rule for the new address", func(pgcluster.Report) bool { return allowedAddresses() == "192.0.2.8" })
}
