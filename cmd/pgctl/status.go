package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

type statusCmd struct {
	Watch bool          `short:"w" help:"Go on looking, until q or Ctrl-C: live in a terminal, else a block for each change."`
	Every time.Duration `default:"1s" help:"How often to look, with --watch."`
}

// Run prints the cluster and exits with the code of its level.
func (c *statusCmd) Run(ctx context.Context, env *env) error {
	if c.Watch {
		return c.watch(ctx, env)
	}
	ctx, cancel := env.within(ctx, askTime)
	defer cancel()
	cluster, err := env.cluster(ctx)
	if err != nil {
		return err
	}
	code := statusCode(cluster)
	if terminal, ok := terminalOf(env.out); ok && !env.json {
		_, err = fmt.Fprint(terminal, emphasis(terminal)(escapeControls(statusText(cluster)), code))
	} else {
		err = env.print(cluster, statusText(cluster))
	}
	if err != nil {
		return err
	}
	if code != exitOK {
		return exitError{code: code}
	}
	return nil
}

// statusCode is the exit code for c. What one node says that hears no leader may
// be wrong both ways.
func statusCode(c client.Cluster) int {
	switch {
	case !c.Confirmed:
		return exitUnknown
	case c.Level == failover.LevelOK:
		return exitOK
	case c.Level == failover.LevelDegraded:
		return exitDegraded
	case c.Level == failover.LevelNoWrites:
		return exitNoWrites
	}
	return exitUnknown
}

// statusText is one screen.
func statusText(c client.Cluster) string {
	var b strings.Builder
	printVerdict(&b, c)
	sentence(&b, "  ", "epoch %d, primary %s, sync %s", c.Epoch, orNone(string(c.Primary)), orNone(c.Sync))
	if op := c.Op; op != nil {
		sentence(&b, "  ", "%s to epoch %d is in phase %s: %s", op.Kind, op.Epoch, op.Phase, op.Reason)
		if len(op.Steps) > 1 {
			sentence(&b, "  ", "so far: %s", soFar(*op))
		}
	}
	if c.Held != "" {
		sentence(&b, "  ", "a failover is held back: %s", c.Held)
	}
	if c.Trial != nil {
		sentence(&b, "  ", "settings are tried: %s", c.Trial)
	}
	if c.Upgrade != nil {
		sentence(&b, "  ", "%s", c.Upgrade.Text)
	}
	b.WriteByte('\n')
	printNodes(&b, c)
	b.WriteByte('\n')
	for _, loss := range c.IfDies {
		sentence(&b, "  ", "if %s dies now: %s", loss.Node, loss.Outcome)
	}
	if c.Confirmed {
		sentence(&b, "  ", "seen by %s; Raft leader %s", c.SeenBy, orNone(string(c.Leader)))
	} else {
		sentence(&b, "  ", "seen by %s alone, UNCONFIRMED: it is in touch with no Raft leader", c.SeenBy)
	}
	return b.String()
}

// printVerdict says in a sentence how the cluster is, why not better, and what to do.
func printVerdict(b *strings.Builder, c client.Cluster) {
	f, more := worst(c)
	switch {
	case !c.Confirmed:
		sentence(b, "  ", "unknown: %s is in touch with no Raft leader; by what it sees itself, writes are %s", c.SeenBy, c.Writes)
	case f.Code == failover.CodeNoWrites:
		sentence(b, "  ", "%s", f.Problem)
	case f.Problem != "" && c.Level == failover.LevelOK:
		sentence(b, "  ", "%s: writes are %s; %s", f.Severity, c.Writes, problemOf(f))
	case f.Problem != "":
		sentence(b, "  ", "%s: writes are %s; %s", c.Level, c.Writes, problemOf(f))
	default:
		sentence(b, "  ", "%s: writes are %s", c.Level, c.Writes)
	}
	if f.Do != "" {
		printRemedy(b, f)
	}
	if more > 0 {
		sentence(b, "  ", "%d more: pgctl doctor", more)
	}
}

// printNodes writes the table of nodes and, below it, what they have to say.
func printNodes(b *strings.Builder, c client.Cluster) {
	rows := [][]string{{"NODE", "ROLE", "STATE", "TL", "LSN", "GAP", "LAG", "SYNC", "SEEN"}}
	for _, n := range c.Nodes {
		if n.Age < 0 {
			rows = append(rows, []string{string(n.ID), "?", n.State, "?", "?", "?", "?", n.Sync, "never"})
			continue
		}
		rows = append(rows, []string{
			string(n.ID), roleIn(c, n), n.State, orUnknown(n.Timeline), orUnknown(n.LSN), bytes(n.Gap), duration(n.Lag), n.Sync, duration(n.Age) + " ago",
		})
	}
	table(b, rows, narrow{0, 6, shorten})
	for _, n := range c.Nodes {
		if step := n.Busy(); step != "" {
			sentence(b, "  ", "%s is busy: %s", n.ID, step)
		}
		for _, note := range n.Notes {
			sentence(b, "  ", "%s: %s", n.ID, note)
		}
	}
}

// roleIn is the node's role in the cluster: what a PostgreSQL that was replaced
// still believes does not make it a primary.
func roleIn(c client.Cluster, n failover.NodeStatus) string {
	if n.Role == pgcluster.RolePrimary && n.State != string(pgcluster.ProcessForeign) && n.ID != c.Primary && (c.Op == nil || n.ID != c.Op.To) {
		return "ex-primary"
	}
	return string(n.Role)
}

func orUnknown[T pgcluster.Timeline | pgcluster.LSN](v T) string {
	if v == 0 {
		return "?"
	}
	return fmt.Sprint(v)
}
