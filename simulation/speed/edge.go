package speed

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/internal/edgeproc"
)

const (
	// edgeGoal is the target for an edge's p99.9 latency above that of empty requests.
	edgeGoal = simulation.Millis(2 * time.Millisecond)
	// maxExposedUsers is enough to fill the edge's cache of recent exposures.
	maxExposedUsers = 120_000
)

// EdgeOptions configures the benchmarks of xpd edge.
type EdgeOptions struct {
	Program string // the xpd binary
	Runs    int    // the number of runs on an undisturbed cluster
	Rounds  int    // the number of runs with an import, and of runs in which the primary is killed
	Users   int    // the number of distinct users in the memory benchmark; 0 skips that benchmark
	// ShareCPUs lets the cluster compete with the edge and the load generator in the latency runs. By default, each side has half of
	// the CPUs, because an edge runs on an application's host.
	ShareCPUs bool
}

// Edge holds the results of the benchmarks of xpd edge.
type Edge struct {
	SharedCPUs bool         `json:"shared_cpus"` // the cluster used the edge's CPUs in the latency runs
	Runs       []EdgeRun    `json:"runs"`
	Throughput []Throughput `json:"throughput"`
	Memory     *EdgeMemory  `json:"memory,omitempty"`
}

// EdgeRun is one run of requests to an edge, beside as many empty requests to another process.
type EdgeRun struct {
	Run

	Condition string `json:"condition"`
	ByNode    uint64 `json:"evaluated_by_node"` // the requests for which the edge needed a node
	Note      string `json:"note,omitempty"`    // what happened to the cluster during the run
}

// Throughput is a service's maximum number of requests per second for returning units, in each round.
type Throughput struct {
	Name   string    `json:"name"`
	Rounds []float64 `json:"per_second"`
}

// EdgeMemory is the result of sending many distinct users to one edge.
type EdgeMemory struct {
	Users     int     `json:"users"`
	Exposures int     `json:"exposures"`
	PerSecond float64 `json:"new_users_per_second"` // sustained, including the time until the cluster has stored all assignments
	Peak      int64   `json:"peak_resident_bytes"`
}

// edgeBench is a Bench with a measured edge, and an idle edge that serves the empty requests. The empty requests go to another
// process so that they do not share the measured edge's pauses, such as those of its garbage collector.
type edgeBench struct {
	*Bench

	program     string
	process     *edgeproc.Process
	edge, blank *caller
	pids        []int // the load generator and both edges
	cpus        cpuSplit
}

// Edge measures xpd edge. The throughput is compared with flagd's if StartPeers was called. Edge kills the primary, so it must be
// the last measurement of the Bench. It returns the results so far together with an error.
func (b *Bench) Edge(ctx context.Context, o EdgeOptions) (*Edge, error) {
	var processes [2]*edgeproc.Process
	for i := range processes {
		p, err := edgeproc.Start(ctx, edgeproc.Options{
			Program: o.Program, Servers: b.Cluster.URLs(), CAFile: b.Cluster.CAFile(), TokenFile: b.Cluster.TokenFile(access.RoleAssign, access.RoleIngest),
			Dir: filepath.Join(b.Cluster.Dir(), fmt.Sprint("edge-", i)),
			// At the maximum rate of new units, the cluster is saturated. The default timeout would then fail some requests.
			Flags: []string{"--timeout=" + requestTimeout.String()},
		})
		if err != nil {
			return nil, err
		}
		defer p.Kill()
		processes[i] = p
	}
	users := newPopulation(b.Seed)
	users.prefix += "edge-"
	e := &edgeBench{
		Bench: b, program: o.Program, process: processes[0], pids: []int{os.Getpid(), processes[0].PID(), processes[1].PID()},
		edge:  newCaller("xpd edge", []string{processes[0].URL}, nil, "", users),
		blank: newCaller("an empty request", []string{processes[1].URL}, nil, "", nil),
	}
	shared, halves, err := readCPUs()
	if err != nil {
		return nil, err
	}
	if e.cpus = halves; o.ShareCPUs {
		e.cpus = shared
	}
	result := &Edge{SharedCPUs: e.cpus == shared}
	err = e.measureLatencies(ctx, o, result)
	if e.cpus = shared; err == nil {
		err = e.pinCPUs()
	}
	if err == nil {
		result.Throughput, err = e.compareThroughput(ctx)
	}
	if err == nil && o.Users > 0 {
		result.Memory, err = e.measureMemory(ctx, o.Users)
	}
	return result, err
}

// pinCPUs applies e.cpus to all processes that are running now.
func (e *edgeBench) pinCPUs() error { return e.cpus.apply(e.Cluster.Dir(), e.pids...) }

func (e *edgeBench) awaitIdle(ctx context.Context) (edgeproc.Status, error) {
	const timeout = 2 * time.Minute
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return e.process.Await(ctx, edgeproc.Status.IsIdle)
}

// disturbance acts on the cluster while a run is in progress. The run has ended when done is closed.
type disturbance func(ctx context.Context, done <-chan struct{}) (note string, _ error)

func (e *edgeBench) measureLatencies(ctx context.Context, o EdgeOptions, into *Edge) error {
	for _, condition := range []struct {
		name    string
		runs    int
		disturb disturbance
	}{
		{"undisturbed", o.Runs, func(context.Context, <-chan struct{}) (string, error) { return "", nil }},
		{"primary killed", o.Rounds, e.killPrimary},
		{"import running", o.Rounds, e.importEvents},
	} {
		for i := range condition.runs {
			e.logf("Edge, %s: run %d of %d …", condition.name, i+1, condition.runs)
			r, err := e.runWith(ctx, condition.disturb)
			if err != nil {
				return fmt.Errorf("edge, %s: %w", condition.name, err)
			}
			r.Condition = condition.name
			into.Runs = append(into.Runs, r)
		}
	}
	return nil
}

func (e *edgeBench) runWith(ctx context.Context, disturb disturbance) (r EdgeRun, _ error) {
	if err := e.pinCPUs(); err != nil {
		return r, err
	}
	before, err := e.awaitIdle(ctx)
	if err != nil {
		return r, err
	}
	g, running := errgroup.WithContext(ctx)
	done := make(chan struct{})
	g.Go(func() (err error) {
		defer close(done)
		r.Run, err = e.runBeside(running, e.edge, e.blank, e.Each)
		return err
	})
	g.Go(func() (err error) {
		r.Note, err = disturb(running, done)
		return err
	})
	if err := g.Wait(); err != nil {
		return r, err
	}
	after, err := e.awaitIdle(ctx)
	r.ByNode = after.EvaluatedByNode - before.EvaluatedByNode
	return r, err
}

// compareThroughput measures the edge and flagd's evaluator in alternating rounds.
func (e *edgeBench) compareThroughput(ctx context.Context) ([]Throughput, error) {
	e.logf("Measuring the edge's maximum throughput …")
	flagd := slices.DeleteFunc(slices.Clone(e.peers), func(c *caller) bool { return !strings.Contains(c.name, "flagd") })
	callers := slices.Concat([]*caller{e.blank}, flagd, []*caller{e.edge})
	results := make([]Throughput, len(callers))
	for _, c := range callers {
		if err := c.sendN(ctx, Mix{New: 1}, hotUnits); err != nil {
			return nil, err
		}
	}
	if _, err := e.awaitIdle(ctx); err != nil {
		return nil, err
	}
	for range turns {
		for i, c := range callers {
			rate, err := c.measureThroughput(ctx, Mix{hotUnits: hotUnits}, e.Each/(2*turns))
			if err != nil {
				return nil, err
			}
			results[i] = Throughput{c.name, append(results[i].Rounds, rate)}
		}
	}
	return results, nil
}

// measureMemory sends new users as fast as the cluster stores them, until the edge has seen the given number. It then exposes some
// of the users. The peak covers the whole life of the edge.
func (e *edgeBench) measureMemory(ctx context.Context, users int) (*EdgeMemory, error) {
	missing := max(users-e.edge.population.next, hotUnits)
	e.logf("Sending %d more new users to the edge …", missing)
	began := time.Now()
	err := e.edge.sendN(ctx, Mix{New: 1}, missing)
	if _, idleErr := e.awaitIdle(ctx); err != nil || idleErr != nil {
		return nil, errors.Join(err, idleErr)
	}
	m := &EdgeMemory{Users: e.edge.population.next, Exposures: min(users, maxExposedUsers), PerSecond: float64(missing) / time.Since(began).Seconds()}
	if err := e.edge.sendN(ctx, Mix{Exposures: 1}, m.Exposures); err != nil {
		return nil, err
	}
	m.Peak, err = e.process.PeakMemory()
	return m, err
}
