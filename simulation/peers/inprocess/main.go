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
	experiments = 20
	rounds      = 15
	perRound    = 1000 // units
)

// way is one benchmark case: a particular evaluation call.
type way struct {
	name   string
	fresh  bool // every call uses a new unit
	decide func(ctx context.Context, unit string) error
}

// side is an initialized library under test.
type side struct {
	name   string
	ways   []way
	settle func(context.Context) error // waits until the library's background work is done
	close  func(context.Context) error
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
	c, err := define(ctx, cluster)
	if err != nil {
		return err
	}
	out := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintf(out, "retained heap\tat the start\tafter %d units\n", rounds*perRound)
	var sides []side
	for _, open := range []func() (side, error){flagdSide, func() (side, error) { return localSide(ctx, c) }} {
		before := heap()
		s, err := open()
		if err != nil {
			return err
		}
		defer s.close(context.WithoutCancel(ctx))
		started := heap()
		for round := range rounds {
			if _, err := s.measure(ctx, s.ways[0], fmt.Sprint("heap", round)); err != nil {
				return err
			}
		}
		fmt.Fprintf(out, "%s\t%.1f MB\t%.1f MB\n", s.name, (started-before)/1e6, (heap()-before)/1e6)
		sides = append(sides, s)
	}
	return errors.Join(compare(ctx, out, sides), out.Flush())
}

// cost is the average cost of one call.
type cost struct{ micros, bytes, allocations float64 }

func compare(ctx context.Context, out *tabwriter.Writer, sides []side) error {
	costs := map[string][]cost{}
	for round := range rounds {
		for _, s := range sides {
			for i, w := range s.ways {
				group := fmt.Sprint("heap", rounds-1)
				if w.fresh {
					group = fmt.Sprint("new", round, "-", i)
				}
				c, err := s.measure(ctx, w, group)
				if err != nil {
					return err
				}
				costs[s.name+w.name] = append(costs[s.name+w.name], c)
			}
		}
	}
	fmt.Fprintf(out, "\nper call, median of %d rounds\tµs\tfastest to slowest\tbytes\tallocations\n", rounds)
	for _, s := range sides {
		for _, w := range s.ways {
			all := costs[s.name+w.name]
			slices.SortFunc(all, func(a, b cost) int { return cmp.Compare(a.micros, b.micros) })
			mid := all[rounds/2]
			fmt.Fprintf(out, "%s: %s\t%.1f\t%.1f to %.1f\t%.0f\t%.0f\n", s.name, w.name, mid.micros, all[0].micros, all[rounds-1].micros, mid.bytes, mid.allocations)
		}
	}
	return nil
}

// measure runs one round. The time covers only the calls, but the allocations also include the background work that
// stores the assignments.
func (s side) measure(ctx context.Context, w way, group string) (cost, error) {
	units := make([]string, perRound)
	for i := range units {
		units[i] = fmt.Sprint(group, "-user-", i)
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	began := time.Now()
	for _, u := range units {
		if err := w.decide(ctx, u); err != nil {
			return cost{}, fmt.Errorf("%s: %s: %w", s.name, w.name, err)
		}
	}
	took := time.Since(began)
	err := s.settle(ctx)
	runtime.ReadMemStats(&after)
	return cost{
		float64(took.Microseconds()) / perRound, float64(after.TotalAlloc-before.TotalAlloc) / perRound, float64(after.Mallocs-before.Mallocs) / perRound,
	}, err
}

func heap() float64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // sync.Pool releases its objects only in the second collection
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc)
}

func attributes() map[string]any { return map[string]any{"country": "DE", "age": 34} }
