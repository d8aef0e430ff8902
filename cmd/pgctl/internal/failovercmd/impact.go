package failovercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster"
)

// impactInterval is the time between two requests for the primary's long transactions.
const impactInterval = time.Second

// PrimaryImpact is what applications lose if the primary stops or changes.
type PrimaryImpact struct {
	pgcluster.SwitchoverImpact

	Primary pgcluster.NodeID
	err     error // why the primary could not be queried; Unlogged then comes from the findings
}

// FetchImpact queries the primary. If that fails, as with an older xpd, the result has the unlogged tables that the cluster last
// reported.
func FetchImpact(ctx context.Context, e *command.Env) PrimaryImpact {
	ctx, cancel := context.WithTimeout(ctx, min(command.ReadTimeout, cmp.Or(e.Timeout, command.ReadTimeout)))
	defer cancel()
	now, err := e.FetchCluster(ctx)
	if err != nil {
		return PrimaryImpact{err: err}
	}
	impact := PrimaryImpact{Primary: now.Primary, err: errors.New("the cluster has no primary")}
	if m, ok := command.FindMember(now, now.Primary); ok {
		impact.SwitchoverImpact, impact.err = command.QueryNode(ctx, e, command.RequestTimeout, m, func(ctx context.Context, c *client.Client) (pgcluster.SwitchoverImpact, error) {
			return c.SwitchoverImpact(ctx)
		})
	}
	for _, f := range now.Findings {
		if _, tables, _ := strings.Cut(f.Problem, ": "); impact.err != nil && f.Code == explain.CodeUnlogged {
			impact.Unlogged = []string{tables}
		}
	}
	return impact
}

// DescribeEmptiedTables returns the warning about unlogged tables for a change of primary, or "".
func (i PrimaryImpact) DescribeEmptiedTables() string {
	var b strings.Builder
	if len(i.Unlogged) > 0 {
		display.WriteWrapped(&b, "  ", "warning: these unlogged tables will be empty on the new primary: %s", output.OneLine(words.ShortList(i.Unlogged)))
		display.WriteWrapped(&b, "  ", "  to keep their rows, first run ALTER TABLE name SET LOGGED")
	}
	return b.String()
}

// DescribeKeptTables returns the note about unlogged tables for a restart of the primary, or "".
func (i PrimaryImpact) DescribeKeptTables() string {
	var b strings.Builder
	if len(i.Unlogged) > 0 {
		display.WriteWrapped(&b, "  ", "%s restarts without a switchover, so writes pause for a few seconds. A switchover would empty these unlogged tables: %s",
			i.Primary, output.OneLine(words.ShortList(i.Unlogged)))
	}
	return b.String()
}

// DescribeTransactions returns the warning about long transactions, or "".
func (i PrimaryImpact) DescribeTransactions() string {
	if len(i.Transactions) == 0 {
		return ""
	}
	rows := [][]string{{"PID", "AGE", "WROTE", "ROLE", "DATABASE", "APPLICATION", "STATE"}}
	for _, t := range i.Transactions {
		wrote := "no"
		if t.Wrote {
			wrote = "yes"
		}
		rows = append(rows, []string{fmt.Sprint(t.PID), display.FormatDuration(t.Age), wrote, t.Role, t.Database, t.Application, t.State})
	}
	return fmt.Sprintf("warning: these transactions on %s will be rolled back unless they end first:\n%s", i.Primary, output.FormatTable(rows))
}

// AwaitNoLongTransactions waits for a moment at which the primary has no long transaction. It returns an error after limit.
func AwaitNoLongTransactions(ctx context.Context, e *command.Env, limit time.Duration) error {
	deadline := time.NewTimer(limit)
	defer deadline.Stop()
	awaited := 0 // the process of the oldest transaction that was announced
	for {
		impact := FetchImpact(ctx, e)
		if impact.err != nil {
			return fmt.Errorf("cannot list the primary's transactions: %w\nNothing was changed", impact.err)
		}
		if len(impact.Transactions) == 0 {
			return nil
		}
		oldest := impact.Transactions[0]
		if oldest.PID != awaited {
			awaited = oldest.PID
			fmt.Fprintf(e.Err, "waiting for the transaction of session %d (%s), open for %s\n", oldest.PID, output.OneLine(oldest.Role), display.FormatDuration(oldest.Age))
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%s while waiting for transactions\nNothing was changed", command.DescribeContextEnd(ctx))
		case <-deadline.C:
			return fmt.Errorf("after %s, session %d still has an open transaction\n"+
				"Nothing was changed. Wait longer, or omit --wait-for-transactions to roll the transaction back", limit, oldest.PID)
		case <-time.After(impactInterval):
		}
	}
}
