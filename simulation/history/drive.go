package history

import (
	"context"
	"errors"
	"sync"

	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// Drive runs script on a cluster under load, like simulation.Drive, while a Ledger writes directly to every PostgreSQL server.
// Lost or misordered ledger commits, and responses that are not linearizable, are reported in Report.History.
func Drive(ctx context.Context, c *localcluster.Cluster, o simulation.Options, script func(context.Context, *simulation.Session) error) (simulation.Report, error) {
	ledger, err := OpenLedger(ctx, c, int64(o.Seed)) //nolint:gosec // the value only distinguishes runs
	if err != nil {
		return simulation.Report{}, err
	}
	ledgerCtx, stopLedger := context.WithCancel(ctx)
	var writers sync.WaitGroup
	defer writers.Wait()
	defer stopLedger() // must run before Wait, in case the script ends the test
	writers.Go(func() { ledger.Run(ledgerCtx) })
	report, err := simulation.Drive(ctx, c, o, script)
	stopLedger()
	writers.Wait()
	if err != nil {
		return report, err
	}
	report.History = errors.Join(ledger.Check(ctx), WriteOnce(report.Calls))
	return report, nil
}
