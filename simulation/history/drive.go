package history

import (
	"context"
	"errors"
	"sync"

	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// Drive is like simulation.Drive, but also runs a Ledger. The violations that the ledger and WriteOnce find are stored
// in Report.History.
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
