package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/localcluster"
	"github.com/xpd-platform/xpd/simulation/speed"
)

// benchCmd measures pauses and latencies.
type benchCmd struct {
	Only []string `default:"idle,runs,tail,table,curves,statements,bytes,pauses,import" enum:"idle,runs,tail,table,curves,statements,bytes,growth,pauses,import" help:"What to measure, of ${enum}."`

	speedFlags
	Rounds int           `default:"5" help:"How often each disturbance is repeated."`
	Steady time.Duration `default:"30s" help:"How long latencies are measured before that."`
	Lines  int           `default:"1000000" help:"Of the file that is imported in the end; 0 leaves that out."`
	loadFlags
}

// benchReport has what was measured of speed beside the fields that the report always had.
type benchReport struct {
	*simulation.Report

	Speed *speed.Report `json:"speed,omitempty"`
}

func (c *benchCmd) wants(parts ...string) bool {
	return slices.ContainsFunc(parts, func(p string) bool { return slices.Contains(c.Only, p) })
}

// Run prints the report, and fails if anything was lost, changed or failed.
func (c *benchCmd) Run(ctx context.Context, s streams) (err error) {
	if err := c.check(); err != nil {
		return err
	}
	if c.Seed == 0 {
		c.Seed = rand.Uint64N(1_000_000) + 1 //nolint:gosec // short enough to type
	}
	var all benchReport
	if all.Speed, err = c.measureSpeed(ctx, s); all.Speed != nil && !c.JSON { // also what there is before a failure
		err = errors.Join(err, all.Speed.WriteText(s.out))
	}
	if err == nil && (c.wants("pauses") || c.wants("import") && c.Lines > 0) {
		err = inFolder(ctx, s, "xpd-demo-", c.Keep, func(dir string) error {
			fmt.Fprintf(s.err, "Starting %d nodes in %s, seed %d …\n", localNodes, dir, c.Seed)
			report, err := c.measure(ctx, s, dir, c.disturb)
			if err != nil {
				return err
			}
			all.Report = &report
			return c.judge(report, s)
		})
	}
	if c.JSON && all != (benchReport{}) {
		err = errors.Join(err, printJSON(s.out, all))
	}
	return err
}

func (c *benchCmd) disturb(ctx context.Context, cluster *localcluster.Cluster, load simulation.Options) (report simulation.Report, err error) {
	if c.wants("pauses") {
		report, err = simulation.Bench(ctx, cluster, simulation.BenchOptions{Options: load, Steady: c.Steady, Rounds: c.Rounds})
	}
	if err == nil && c.wants("import") && c.Lines > 0 {
		load.Seed++ // other users
		report.Import, err = simulation.BenchImport(ctx, cluster, simulation.ImportOptions{Options: load, Lines: c.Lines})
	}
	return report, err
}

// judge prints for people what the disturbances did, and returns what promises they broke. An
// import has been judged by then.
func (c *benchCmd) judge(report simulation.Report, s streams) error {
	switch {
	case c.JSON && c.wants("pauses"):
		return report.Err()
	case c.JSON:
		return nil
	case c.wants("pauses"):
		return errors.Join(c.print(report, s.out, simulation.Report.WritePauses, simulation.Report.WriteImport), report.Err())
	}
	return report.WriteImport(s.out)
}
