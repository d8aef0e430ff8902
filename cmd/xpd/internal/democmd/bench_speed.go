package democmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/localcmd"
	"github.com/xpd-platform/xpd/simulation/localcluster"
	"github.com/xpd-platform/xpd/simulation/speed"
)

// speedFlags configure the latency and throughput benchmarks.
// The field Each is the duration of one measurement. Young skips the warm-up, which writes WAL until PostgreSQL recycles WAL files.
type speedFlags struct {
	Each        time.Duration `default:"20s" placeholder:"DURATION" help:"Duration of each measurement."`
	Runs        int           `default:"10" placeholder:"N" help:"Number of consecutive runs. Each run is paired with a baseline of empty requests."`
	New         float64       `default:"0.5" placeholder:"FRACTION" help:"Fraction of requests that assign a new unit."`
	Exposures   float64       `placeholder:"FRACTION" help:"Fraction of requests that record an exposure."`
	Events      float64       `placeholder:"FRACTION" help:"Fraction of requests that record a purchase. The remaining requests are for returning units."`
	Assignments int           `default:"20000000" placeholder:"N" help:"Number of assignments in the growth benchmark, which compares this size with a twentieth of it. A million assignments need 1 GB of disk space."`
	Users       int           `default:"1000000" placeholder:"N" help:"Number of distinct users with which the edge benchmark measures memory. 0 skips that measurement."`
	ShareCPUs   bool          `name:"share-cpus" help:"In the edge benchmark, let the cluster use the CPUs of the edge and the load generator."`
	Peers       string        `type:"existingfile" placeholder:"FILE" help:"Binary built from simulation/peers. Adds measurements of the disk, a plain INSERT and flagd's evaluator."`
	SVG         string        `name:"svg" type:"path" placeholder:"FILE" help:"Write a chart of latency against throughput to this file."`
	Young       bool          `help:"Measure a cluster as in its first hour, while PostgreSQL still creates new WAL files."`
	PGSetting   []string      `name:"pg-setting" sep:"none" placeholder:"NAME=VALUE" help:"PostgreSQL setting to test. Does not apply to the pauses and import benchmarks."`
}

func (f speedFlags) mix() speed.Mix {
	return speed.Mix{New: f.New, Exposures: f.Exposures, Events: f.Events}
}

func (c *Bench) checkFlags() error {
	const minAssignments = 1000
	switch err := c.mix().Check(); {
	case err != nil:
		return fmt.Errorf("--new, --exposures, --events: %w", err)
	case !(c.Rate > 0): // The negation also rejects NaN.
		return fmt.Errorf("--rate must be greater than 0, got %g", c.Rate)
	case c.Each < time.Second:
		return fmt.Errorf("--each must be at least 1s, got %s", c.Each)
	case c.Runs < 1:
		return fmt.Errorf("--runs must be at least 1, got %d: to skip this benchmark, omit runs from --only", c.Runs)
	case c.Assignments < minAssignments:
		return fmt.Errorf("--assignments must be at least %d, got %d", minAssignments, c.Assignments)
	case c.Users < 0:
		return fmt.Errorf("--users must be at least 0, got %d", c.Users)
	case c.SVG != "" && !c.isSelected("curves"):
		return errors.New("--svg requires the curves benchmark: add curves to --only")
	}
	if _, err := os.Stat(filepath.Dir(c.SVG)); err != nil {
		return fmt.Errorf("--svg: %w", err)
	}
	return nil
}

// measureSpeed runs the selected speed benchmarks. The report is nil if none is selected or no cluster started.
func (c *Bench) measureSpeed(ctx context.Context, s command.Streams) (*speed.Report, error) {
	m := speedMeter{Bench: c, Streams: s, report: speed.Report{Rate: c.Rate, Mix: c.mix()}}
	var err error
	if c.isSelected("idle", "runs", "tail", "table", "curves") {
		err = m.withBench(ctx, nil, m.measureLatencies)
	}
	if err == nil && c.isSelected("statements", "bytes") {
		err = m.withBench(ctx, speed.StatementSettings(), m.measureCosts)
	}
	if err == nil && c.isSelected("growth") {
		err = m.withBench(ctx, nil, func(ctx context.Context, small *speed.Bench) error {
			return m.withBench(ctx, nil, func(ctx context.Context, large *speed.Bench) (err error) {
				m.report.Growth, err = speed.Growth(ctx, small, large, c.Assignments)
				return err
			})
		})
	}
	if err == nil && c.isSelected("edge") {
		err = m.withYoungBench(ctx, m.measureEdge)
	}
	if m.report.Machine == "" { // withBench sets Machine as soon as a cluster is ready.
		return nil, err
	}
	return &m.report, err
}

// speedMeter runs the speed benchmarks and collects their results in report.
type speedMeter struct {
	*Bench
	command.Streams

	report speed.Report
}

// withBench starts a new cluster with the given PostgreSQL settings and calls use. Unless --young is set, it first brings
// the cluster into the steady state in which PostgreSQL recycles WAL segments.
func (m *speedMeter) withBench(ctx context.Context, settings []string, use func(context.Context, *speed.Bench) error) error {
	return m.startBench(ctx, m.Young, settings, use)
}

// withYoungBench is like withBench with --young, for measurements in which no request waits for a commit.
func (m *speedMeter) withYoungBench(ctx context.Context, use func(context.Context, *speed.Bench) error) error {
	return m.startBench(ctx, true, nil, use)
}

func (m *speedMeter) startBench(ctx context.Context, young bool, settings []string, use func(context.Context, *speed.Bench) error) error {
	return withTempDir(ctx, m.Streams, "xpd-bench-", m.Keep, func(dir string) error {
		fmt.Fprintf(m.Err, "Starting %d nodes in %s …\n", localcmd.LocalNodes, dir)
		nodes := clusterOptions(dir, m.PGFlags, m.SecureFlag)
		if !young {
			nodes.Settings = []string{speed.AgeSetting}
		}
		nodes.Settings = slices.Concat(nodes.Settings, settings, m.PGSetting)
		return withClusterOptions(ctx, m.Streams, nodes, func(ctx context.Context, cluster *localcluster.Cluster) error {
			b, err := speed.New(ctx, cluster, speed.Options{Rate: m.Rate, Mix: m.mix(), Each: m.Each, Seed: m.Seed, Progress: m.Err})
			if err != nil {
				return err
			}
			m.report.Machine = b.Machine()
			if !young {
				err = b.Age(ctx)
			}
			if err == nil {
				err = use(ctx, b)
			}
			return errors.Join(err, b.Close(ctx))
		})
	})
}

// measureLatencies runs the latency benchmarks, starting with those that need an idle cluster.
func (m *speedMeter) measureLatencies(ctx context.Context, b *speed.Bench) (err error) {
	if m.isSelected("idle") {
		if m.report.Idle, err = b.Idle(ctx); err == nil {
			m.report.IdleFloor, err = b.IdleFloor(ctx)
		}
	}
	if err == nil && m.isSelected("runs") {
		m.report.Runs, err = b.Runs(ctx, m.Runs)
	}
	if err == nil && m.isSelected("tail") {
		m.report.Tail, err = b.Tail(ctx)
	}
	if err == nil && m.isSelected("table", "curves") && m.Peers != "" {
		err = b.StartPeers(ctx, m.Peers)
	}
	if err == nil && m.isSelected("table") {
		m.report.Table, err = b.Table(ctx)
	}
	if err == nil && m.isSelected("curves") {
		m.report.Curves, err = b.Curves(ctx)
	}
	if err != nil || m.SVG == "" {
		return err
	}
	var svg bytes.Buffer
	_ = m.report.WriteSVG(&svg)                    // Writing to a buffer cannot fail.
	return os.WriteFile(m.SVG, svg.Bytes(), 0o644) //nolint:gosec // the chart is not secret
}

// measureCosts runs the benchmarks that count SQL statements and bytes.
func (m *speedMeter) measureCosts(ctx context.Context, b *speed.Bench) (err error) {
	if m.isSelected("statements") {
		m.report.Statements, err = b.Statements(ctx)
	}
	if err == nil && m.isSelected("bytes") {
		m.report.Bytes, err = b.Bytes(ctx)
	}
	return err
}

// measureEdge runs the benchmarks of xpd edge.
func (m *speedMeter) measureEdge(ctx context.Context, b *speed.Bench) error {
	program, err := os.Executable()
	if err == nil && m.Peers != "" {
		err = b.StartPeers(ctx, m.Peers)
	}
	if err == nil {
		m.report.Edge, err = b.Edge(ctx, speed.EdgeOptions{Program: program, Runs: m.Runs, Rounds: m.Rounds, Users: m.Users, ShareCPUs: m.ShareCPUs})
	}
	return err
}
