package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/xpd-platform/xpd/failover"
)

type auditCmd struct {
	Limit int `short:"n" default:"50" placeholder:"N" help:"Maximum number of entries to show, up to 200."`
}

// Run prints the audit log, oldest entry first.
func (c *auditCmd) Run(ctx context.Context, env *env) error {
	ctx, cancel := env.withTimeout(ctx, readTimeout)
	defer cancel()
	entries, err := env.reader.ClusterAudit(ctx, c.Limit)
	if err != nil {
		return env.explainReadError(err)
	}
	if len(entries) == 0 {
		return env.print(entries, "the audit log is empty\n")
	}
	var b strings.Builder
	for _, e := range entries {
		writeAuditEntry(&b, e)
	}
	return env.print(entries, b.String())
}

// writeAuditEntry writes the time, operator, source address, action, outcome and reason of an entry.
func writeAuditEntry(b *strings.Builder, e failover.AuditEntry) {
	requester := orNone(e.Operator)
	if e.Name != "" {
		requester += ", token " + e.Name
	}
	if e.From != "" {
		requester += ", from " + e.From
	}
	writeWrapped(b, "    ", "%s  epoch %d  %s", e.At.UTC().Format("2006-01-02 15:04:05Z"), e.Epoch, requester)
	outcome := "accepted"
	switch {
	case e.Refused != "":
		outcome = "REFUSED: " + e.Refused
	case e.Op != 0:
		outcome = fmt.Sprintf("accepted, operation %d", e.Op)
	}
	writeWrapped(b, "    ", "    %s: %s", e.Action, outcome)
	if e.Reason != "" {
		writeWrapped(b, "    ", "    reason: %s", e.Reason)
	}
}
