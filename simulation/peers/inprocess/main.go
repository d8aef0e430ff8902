// Command inprocess benchmarks package local against the evaluator of flagd's in-process providers. Both evaluate the
// same twenty experiments with the same targeting rule, alternately and in this process. The cluster that stores the
// assignments runs in other processes. The argument is the path of the xpd binary.
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/xpd-platform/xpd/internal/pgtemp"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

const (
	experiments = 20   // the number of experiments, or of flags for flagd
	rounds      = 15   // how often each case is measured
	perRound    = 1000 // the number of calls in a round, each for a different unit
)

// benchCase is one benchmark case: a particular evaluation call.
type benchCase struct {
	name     string
	newUnits bool // every call uses a new unit
	evaluate func(ctx context.Context, unit string) error
}

// library is an initialized library under test.
type library struct {
	name      string
	cases     []benchCase
	awaitIdle func(context.Context) error // waits until the library's background work is done
	close     func(context.Context) error
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := run(ctx, os.Args[1:])
	if stop(); err != nil {
		fmt.Fprintln(os.Stderr, "inprocess:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) (err error) {
	if len(args) != 1 {
		return errors.New("expected one argument, the path of the xpd binary; use make bench-local to run this program")
	}
	dir, err := pgtemp.NewDir()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dir.Remove()) }()
	cluster, err := localcluster.Open(localcluster.Options{Dir: dir.Path, Binary: args[0], Nodes: 3, PGUser: pgtemp.OSUser()})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cluster.Stop(context.WithoutCancel(ctx))) }()
	c, err := startCluster(ctx, cluster)
	if err != nil {
		return err
	}
	out := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintf(out, "retained heap\tat the start\tafter %d units\n", rounds*perRound)
	var libraries []library
	for _, open := range []func() (library, error){openFlagd, func() (library, error) { return openLocal(ctx, c) }} {
		before := measureHeap()
		s, err := open()
		if err != nil {
			return err
		}
		defer s.close(context.WithoutCancel(ctx))
		started := measureHeap()
		for round := range rounds {
			if _, err := s.measure(ctx, s.cases[0], fmt.Sprint("heap", round)); err != nil {
				return err
			}
		}
		fmt.Fprintf(out, "%s\t%.1f MB\t%.1f MB\n", s.name, (started-before)/1e6, (measureHeap()-before)/1e6)
		libraries = append(libraries, s)
	}
	return errors.Join(compare(ctx, out, libraries), out.Flush())
}

// cost is the average cost of one call.
type cost struct{ micros, bytes, allocations float64 }

// compare measures all cases of all libraries in alternating rounds, and prints the median cost of each case. The cases for
// returning units reuse the units of the last round of the heap measurement in run.
func compare(ctx context.Context, out *tabwriter.Writer, libraries []library) error {
	costs := map[string][]cost{}
	for round := range rounds {
		for _, s := range libraries {
			for i, w := range s.cases {
				unitPrefix := fmt.Sprint("heap", rounds-1)
				if w.newUnits {
					unitPrefix = fmt.Sprint("new", round, "-", i)
				}
				c, err := s.measure(ctx, w, unitPrefix)
				if err != nil {
					return err
				}
				costs[s.name+w.name] = append(costs[s.name+w.name], c)
			}
		}
	}
	fmt.Fprintf(out, "\nper call, median of %d rounds\tµs\tfastest to slowest\tbytes\tallocations\n", rounds)
	for _, s := range libraries {
		for _, w := range s.cases {
			all := costs[s.name+w.name]
			slices.SortFunc(all, func(a, b cost) int { return cmp.Compare(a.micros, b.micros) })
			mid := all[rounds/2]
			fmt.Fprintf(out, "%s: %s\t%.1f\t%.1f to %.1f\t%.0f\t%.0f\n", s.name, w.name, mid.micros, all[0].micros, all[rounds-1].micros, mid.bytes, mid.allocations)
		}
	}
	return nil
}

// measure runs one round of the case w, for units whose IDs start with unitPrefix. The time covers only the calls, but the
// allocations also include the background work that stores the assignments.
func (s library) measure(ctx context.Context, w benchCase, unitPrefix string) (cost, error) {
	units := make([]string, perRound)
	for i := range units {
		units[i] = fmt.Sprint(unitPrefix, "-user-", i)
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	began := time.Now()
	for _, u := range units {
		if err := w.evaluate(ctx, u); err != nil {
			return cost{}, fmt.Errorf("%s: %s: %w", s.name, w.name, err)
		}
	}
	took := time.Since(began)
	err := s.awaitIdle(ctx)
	runtime.ReadMemStats(&after)
	return cost{
		float64(took.Microseconds()) / perRound, float64(after.TotalAlloc-before.TotalAlloc) / perRound, float64(after.Mallocs-before.Mallocs) / perRound,
	}, err
}

// measureHeap collects garbage and returns the bytes that remain allocated.
func measureHeap() float64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // sync.Pool releases its objects only in the second collection
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc)
}

// attributes returns a new map of attributes that match the targeting rule of every experiment.
func attributes() map[string]any { return map[string]any{"country": "DE", "age": 34} }
