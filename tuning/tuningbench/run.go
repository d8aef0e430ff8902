package tuningbench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// Options configures a run.
type Options struct {
	Only   string        // run only experiments whose names contain this text
	Rounds int           // rounds per experiment
	Each   time.Duration // duration of each experiment; doubled for a Long experiment

	Seed     uint64 // seed for the bootstrap confidence intervals
	Dir      string // parent of the servers' data directories; empty for the temporary directory
	PGBin    string // the directory of the PostgreSQL binaries
	PGUser   string // the user that runs PostgreSQL if this process is root
	Progress io.Writer
}

// bench is the state of a run.
type bench struct {
	Options

	installation *installation
}

// Run runs the experiments and returns the report. It leaves no processes or files behind.
func Run(ctx context.Context, o Options) (Report, error) {
	return run(ctx, o, Experiments)
}

// run is Run with a custom list of experiments.
func run(ctx context.Context, o Options, experiments func(recommended []string) []Experiment) (report Report, err error) {
	if o.Rounds < 1 || o.Each <= 0 {
		return report, fmt.Errorf("the number of rounds (%d) and the duration of each experiment (%s) must both be greater than 0", o.Rounds, o.Each)
	}
	in, err := install(o.Dir, o.PGBin, o.PGUser)
	if err != nil {
		return report, err
	}
	defer func() { err = errors.Join(err, in.remove()) }()
	b := bench{o, in}
	machine, recommended, err := b.inspectMachine(ctx)
	if err != nil {
		return report, err
	}
	selected := slices.DeleteFunc(experiments(recommended), func(e Experiment) bool { return !strings.Contains(e.Name, o.Only) })
	if len(selected) == 0 {
		return report, fmt.Errorf("no experiment name contains %q; the experiments are: %s", o.Only, strings.Join(Names(), ", "))
	}
	report = Report{Machine: machine, Seed: o.Seed, Rounds: o.Rounds, Seconds: o.Each.Seconds()}
	for i, e := range selected {
		fmt.Fprintf(o.Progress, "%d of %d, %s: %s?\n", i+1, len(selected), e.Name, e.Asks)
		result, err := b.runExperiment(ctx, e)
		if ctx.Err() != nil {
			return report, ctx.Err()
		}
		if err != nil {
			return report, fmt.Errorf("run experiment %s: %w", e.Name, err)
		}
		report.Results = append(report.Results, result)
	}
	return report, nil
}

// target is a variant of an experiment (a Way), with the server and the dialer through which it is measured.
type target struct {
	Way

	server *server
	dial   dialer
}

// runExperiment prepares the servers that e needs, and measures e.
func (b bench) runExperiment(ctx context.Context, e Experiment) (result Result, err error) {
	targets := [sides]target{floor: {Way: Way{SQL: "SELECT"}}, sideA: {Way: e.A}, sideB: {Way: e.B}}
	var last *server
	for _, side := range []side{sideA, sideB} {
		if e.A.dial != nil {
			targets[floor].Way.dial = socketDialer(false, true, true)
			break // This experiment needs no PostgreSQL.
		}
		if last == nil || len(targets[side].Settings) > 0 {
			last, err = b.installation.startServer(ctx, fmt.Sprintf("%s-%d", e.Name, side), slices.Concat(e.Settings, targets[side].Settings))
			if err != nil {
				return result, err
			}
			defer func(s *server) { err = errors.Join(s.withLogTail(err), s.stop()) }(last)
			for _, sql := range []string{e.Setup, "VACUUM ANALYZE", "CHECKPOINT"} {
				if err := last.exec(ctx, sql); err != nil {
					return result, fmt.Errorf("prepare the test data: %w", err)
				}
			}
		}
		targets[side].server = last
	}
	targets[floor].server = targets[sideA].server
	for i := range targets {
		targets[i].dial = e.newDialer(targets[i].Way, targets[i].server)
	}
	targets[floor].dial = Experiment{}.newDialer(targets[floor].Way, targets[floor].server)
	return b.runRounds(ctx, e, targets)
}

// runRounds measures an empty request (the latency floor), variant A and variant B in turn, and evaluates the samples.
func (b bench) runRounds(ctx context.Context, e Experiment, targets [sides]target) (Result, error) {
	total := b.Each
	if e.Long {
		total *= 2
	}
	a := arrivals{rate: e.Rate, duration: phaseLength(total, b.Rounds)}
	for _, side := range []side{sideA, sideB} { // warm up
		if _, _, err := targets[side].measurePhase(ctx, a); err != nil {
			return Result{}, err
		}
	}
	var samples [sides][]sample
	var used [sides]usageTotals
	for i, p := range phases(b.Rounds) {
		m, u, err := targets[p.side].measurePhase(ctx, a.withBatch(1+2*p.round+p.half))
		if err != nil {
			return Result{}, err
		}
		for _, latency := range m.latencies {
			samples[p.side] = append(samples[p.side], sample{latency, p.round})
		}
		used[p.side].add(u, m, a)
		if i%phasesPerRound == phasesPerRound-1 {
			fmt.Fprintf(b.Progress, "  round %d of %d\n", p.round+1, b.Rounds)
		}
	}
	result := Result{Name: e.Name, Asks: e.Asks, A: e.A.Name, B: e.B.Name, Rate: e.Rate, Judged: e.Judged, Requests: len(samples[sideA])}
	result.Effects = estimateEffects(samples, b.Rounds, rand.New(rand.NewPCG(b.Seed, 0))) //nolint:gosec // a seed must replay
	result.UsedA, result.UsedB = used[sideA].perRequest(), used[sideB].perRequest()
	result.setVerdict(b.Rounds)
	fmt.Fprintf(b.Progress, "  %s\n", result.Summary)
	return result, nil
}
