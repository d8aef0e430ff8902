package monitorcmd

import (
	"context"
	"fmt"
	"strings"

	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/failover"
)

// Audit is the command pgctl audit, which shows the log of change requests.
type Audit struct {
	Limit int `short:"n" default:"50" placeholder:"N" help:"Maximum number of entries to show, up to 200."`
}

// Run prints the audit log, oldest entry first.
func (c *Audit) Run(ctx context.Context, env *command.Env) error {
	ctx, cancel := env.WithTimeout(ctx, command.ReadTimeout)
	defer cancel()
	entries, err := env.Reader.ClusterAudit(ctx, c.Limit)
	if err != nil {
		return env.ExplainReadError(err)
	}
	if len(entries) == 0 {
		return env.Print(entries, "the audit log is empty\n")
	}
	var b strings.Builder
	for _, e := range entries {
		writeAuditEntry(&b, e)
	}
	return env.Print(entries, b.String())
}

// writeAuditEntry writes the time, operator, source address, action, outcome and reason of an entry.
func writeAuditEntry(b *strings.Builder, e failover.AuditEntry) {
	requester := display.OrNone(e.Operator)
	if e.Name != "" {
		requester += ", token " + e.Name
	}
	if e.From != "" {
		requester += ", from " + e.From
	}
	display.WriteWrapped(b, "    ", "%s  epoch %d  %s", e.At.UTC().Format("2006-01-02 15:04:05Z"), e.Epoch, requester)
	outcome := "accepted"
	switch {
	case e.Refused != "":
		outcome = "REFUSED: " + e.Refused
	case e.Op != 0:
		outcome = fmt.Sprintf("accepted, operation %d", e.Op)
	}
	display.WriteWrapped(b, "    ", "    %s: %s", e.Action, outcome)
	if e.Reason != "" {
		display.WriteWrapped(b, "    ", "    reason: %s", e.Reason)
	}
}
