package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
	"github.com/xpd-platform/xpd/pgcluster"
)

// TestEndpoints uses a cluster in which n1 has a current PgBouncer, n2 has an old one, and n3 has no endpoints.
func TestEndpoints(t *testing.T) {
	t.Parallel()
	n := newHealthyNode(t)
	for i, id := range []pgcluster.NodeID{"n1", "n2"} {
		seen, host := n.view.Reports[id], fmt.Sprint("127.0.0.", i+1)
		seen.Report.Endpoints = &pgcluster.Endpoints{PreparedStatements: i == 0, Ports: []pgcluster.Endpoint{
			{Kind: pgcluster.EndpointPrimary, Address: host + ":6433", State: pgcluster.EndpointOpen, Target: "n1"},
			{Kind: pgcluster.EndpointStandby, Address: host + ":6434", State: pgcluster.EndpointClosed},
			{Kind: pgcluster.EndpointPooled, Address: host + ":6435", State: pgcluster.EndpointPaused},
		}}
		n.view.Reports[id] = seen
	}
	enabled, disabled := serveNode(t, n), serveNode(t, newHealthyNode(t))
	var transcript strings.Builder
	for _, tt := range []struct{ url, command string }{
		{enabled, "status"},
		{enabled, "dsn --endpoint standby --user shop --database shop --ssl-root-cert /etc/xpd/tls/ca.crt"},
		{enabled, "dsn --endpoint pooled --user shop --database shop"},
		{enabled, "dsn --endpoint pooled --user shop --database shop --format jdbc"},
		{enabled, "dsn --endpoint pooled"},
		{enabled, "dsn --endpoint pooled --user shop --read-only"},
		{enabled, "dsn --endpoint replica --user shop"},
		{disabled, "dsn --endpoint primary --user shop"},
	} {
		args := strings.Fields(tt.command)
		transcript.WriteString(pgctl(t.Context(), tt.url, nil, args...).transcript(args...))
	}
	checkGolden(t, "endpoints.txt", transcript.String())
}

func withEndpoints(n *node) {
	n.editReport("n1", func(r *pgcluster.Report) { r.Endpoints = &pgcluster.Endpoints{} })
}

func TestPools_refusals(t *testing.T) {
	t.Parallel()
	url := serveNode(t, newHealthyNode(t))
	for command, want := range map[string]string{
		"pools pause shop --yes":          "refused: no node serves endpoints",
		"pools reconnect --dry-run":       "refused: no node serves endpoints",
		"pools pause shop --yes --for 2h": "--for must be between 1s and 1h",
	} {
		if got := pgctl(t.Context(), url, nil, strings.Fields(command)...); got.code != exitcode.Failed || !strings.Contains(got.err, want) {
			t.Error(got.transcript(command))
		}
	}
}
