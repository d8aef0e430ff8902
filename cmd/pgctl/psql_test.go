package main

import (
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

func TestPsql_advice(t *testing.T) {
	t.Parallel()
	n := newHealthyNode(t)
	n.state.Absent = map[pgcluster.NodeID]failover.Absence{"n1": {Kind: failover.AbsenceFence, Permanent: true, Reason: "requested (by root)"}}
	n.editReport("n1", func(r *pgcluster.Report) { r.Release.Superuser = "postgres2" })
	url := serveNode(t, n)
	for command, want := range map[string]string{
		"psql":         "run psql -p 5432 -U postgres2 postgres",
		"psql -c TRUE": "unknown flag -c Put the options for psql after --",
		"dsn":          "which removes xpd's roles",
		"dsn --user a": "postgresql://a@127.0.0.1:5432/xpd?",

		"dsn --user a --endpoint pooled": "the endpoints are closed",

		"status": "was released to plain PostgreSQL: requested (by root)",
	} {
		got := pgctl(t.Context(), url, nil, strings.Fields(command)...)
		if text := strings.Join(strings.Fields(got.out+got.err), " "); !strings.Contains(text, want) {
			t.Errorf("pgctl %s printed %q, want %q", command, text, want)
		}
	}
}
