package democmd

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/localcmd"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/localcluster"
	"github.com/xpd-platform/xpd/simulation/speed"
)

// Bench measures latency, throughput and the pauses that faults cause.
type Bench struct {
	Only []string `default:"idle,runs,tail,table,curves,statements,bytes,pauses,import" enum:"idle,runs,tail,table,curves,statements,bytes,growth,edge,pauses,import" placeholder:"NAME" help:"Benchmarks to run: ${enum}."`

	speedFlags
	Rounds int           `default:"5" placeholder:"N" help:"Number of times to repeat each fault."`
	Steady time.Duration `default:"30s" placeholder:"DURATION" help:"Time to measure latency before the first fault."`
	Lines  int           `default:"1000000" placeholder:"N" help:"Number of lines in the import benchmark. 0 skips that benchmark."`
	loadFlags
}

// benchReport adds the speed results to the simulation report. The simulation report is embedded so that its JSON keys
// stay at the top level.
type benchReport struct {
	*simulation.Report

	Speed *speed.Report `json:"speed,omitempty"`
}

// isSelected reports whether --only names any of the given benchmarks.
func (c *Bench) isSelected(names ...string) bool {
	return slices.ContainsFunc(names, func(p string) bool { return slices.Contains(c.Only, p) })
}

// Run prints the report, and fails if any data was lost or changed or any request failed.
func (c *Bench) Run(ctx context.Context, s command.Streams) (err error) {
	if err := c.checkFlags(); err != nil {
		return err
	}
	if c.Seed == 0 {
		c.Seed = rand.Uint64N(1_000_000) + 1 //nolint:gosec // short enough to type
	}
	var combined benchReport
	if combined.Speed, err = c.measureSpeed(ctx, s); combined.Speed != nil && !c.JSON { // Print partial results after a failure, too.
		err = errors.Join(err, combined.Speed.WriteText(s.Out))
	}
	measuresImport := c.isSelected("import") && c.Lines > 0
	if err == nil && (c.isSelected("pauses") || measuresImport) {
		err = withTempDir(ctx, s, "xpd-demo-", c.Keep, func(dir string) error {
			fmt.Fprintf(s.Err, "Starting %d nodes in %s, seed %d …\n", localcmd.LocalNodes, dir, c.Seed)
			report, err := c.measure(ctx, s, dir, c.runFaultBenchmarks)
			if err != nil {
				return err
			}
			combined.Report = &report
			return c.printAndCheck(report, s)
		})
	}
	if c.JSON && combined != (benchReport{}) {
		err = errors.Join(err, output.JSON(s.Out, combined))
	}
	return err
}

// runFaultBenchmarks runs the benchmarks pauses and import, as far as they are selected.
func (c *Bench) runFaultBenchmarks(ctx context.Context, cluster *localcluster.Cluster, load simulation.Options) (report simulation.Report, err error) {
	if c.isSelected("pauses") {
		report, err = simulation.Bench(ctx, cluster, simulation.BenchOptions{Options: load, Steady: c.Steady, Rounds: c.Rounds})
	}
	if err == nil && c.isSelected("import") && c.Lines > 0 {
		load.Seed++ // The import uses different users.
		report.Import, err = simulation.BenchImport(ctx, cluster, simulation.ImportOptions{Options: load, Lines: c.Lines})
	}
	return report, err
}

// printAndCheck prints the results as text, unless --json is set, and returns an error if the faults of the pauses
// benchmark violated a guarantee. The import benchmark has already checked its own results.
func (c *Bench) printAndCheck(report simulation.Report, s command.Streams) error {
	switch {
	case c.JSON && c.isSelected("pauses"):
		return report.Err()
	case c.JSON:
		return nil
	case c.isSelected("pauses"):
		return errors.Join(c.print(report, s.Out, simulation.Report.WritePauses, simulation.Report.WriteImport), report.Err())
	}
	return report.WriteImport(s.Out)
}
