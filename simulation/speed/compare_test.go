package speed

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// pairedFigure holds one figure of the baseline and of this build, for each round.
type pairedFigure struct {
	name   string
	rounds [2][]float64
}

// TestBesideBaseline compares the request path with that of another xpd binary. Both clusters run at once and take turns in short
// bursts, because a shared machine's speed drifts by more than the differences that matter. make bench-compare runs it.
func TestBesideBaseline(t *testing.T) { //nolint:paralleltest // the test needs the whole machine
	if os.Getenv("XPD_BENCH") != "compare" {
		t.Skip("make bench-compare runs this test")
	}
	if os.Getenv("XPD") == "" {
		t.Fatal("name the baseline's binary, as in make bench-compare XPD=../xpd-0.5/bin/xpd")
	}
	rounds := testkit.Must(strconv.Atoi(cmp.Or(os.Getenv("ROUNDS"), "30")))(t)
	benches := [2]*Bench{startAgedBench(t, os.Getenv("XPD")), startAgedBench(t, clustertest.Program(t, "xpd"))}
	t.Log(benches[0].Machine())
	var figures []pairedFigure
	for _, burst := range listBursts(t) {
		if !strings.Contains(burst.names[0], os.Getenv("ONLY")) {
			continue
		}
		measured := make([]pairedFigure, len(burst.names))
		for turn := range 2 * rounds {
			side := (turn + 1) / 2 % 2 // The order A, B, B, A cancels a steady drift.
			for i, value := range burst.measure(benches[side].xpd) {
				measured[i].name, measured[i].rounds[side] = burst.names[i], append(measured[i].rounds[side], value)
			}
		}
		figures = append(figures, measured...)
	}
	var table strings.Builder
	w := tabwriter.NewWriter(&table, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "figure\tbaseline\tthis build\tratio\t95 % interval")
	for _, f := range figures {
		ratio, low, high := f.estimateRatio()
		fmt.Fprintf(w, "%s\t%.1f\t%.1f\t%.2f\t%.2f to %.2f\n", f.name, median(f.rounds[0]), median(f.rounds[1]), ratio, low, high)
	}
	testkit.NoError(t, w.Flush())
	t.Log("\n" + table.String())
}

// burst is a short load, whose function returns one figure for each name.
type burst struct {
	names   []string
	measure func(*caller) []float64
}

func listBursts(t *testing.T) []burst {
	t.Helper()
	latency := func(mix Mix) burst {
		return burst{[]string{"p50 in ms, " + mix.String(), "p99 in ms, " + mix.String()}, func(c *caller) []float64 {
			l := summarise(testkit.Must(c.runOpenLoop(t.Context(), load{mix: mix, rate: scaleRate, time: time.Second}))(t))
			return []float64{float64(l.P50) / float64(time.Millisecond), float64(l.P99) / float64(time.Millisecond)}
		}}
	}
	throughput := func(name string, mix Mix) burst {
		return burst{[]string{name + " per second"}, func(c *caller) []float64 {
			return []float64{testkit.Must(c.measureThroughput(t.Context(), mix, time.Second/2))(t)}
		}}
	}
	return []burst{
		latency(Mix{New: 0.5}), latency(Mix{New: 0.25, Exposures: 0.25, Events: 0.25}), throughput("returning units", Mix{hotUnits: hotUnits}),
		throughput("new units", Mix{New: 1}), throughput("exposures", Mix{Exposures: 1}), throughput("purchases", Mix{Events: 1}),
	}
}

// startAgedBench starts three nodes of a binary, and stops them at the end of the test.
func startAgedBench(t *testing.T, program string) *Bench {
	t.Helper()
	ctx, dir := t.Context(), testkit.Must(faulttest.MakeDir(""))(t)
	t.Cleanup(func() { testkit.NoError(t, os.RemoveAll(dir)) })
	cluster := testkit.Must(localcluster.Open(localcluster.Options{
		Dir: filepath.Join(dir, "cluster"), Binary: program, Nodes: 3, PGUser: "postgres", Settings: []string{AgeSetting},
	}))(t)
	t.Cleanup(func() { testkit.NoError(t, cluster.Stop(context.WithoutCancel(ctx))) })
	testkit.NoError(t, cluster.Start())
	testkit.NoError(t, cluster.WaitReady(ctx))
	b := testkit.Must(New(ctx, cluster, Options{Seed: 1, Progress: t.Output()}))(t)
	t.Cleanup(func() { testkit.NoError(t, b.Close(ctx)) })
	testkit.NoError(t, b.xpd.sendN(ctx, Mix{New: 1}, hotUnits))
	testkit.NoError(t, b.xpd.sendN(ctx, Mix{hotUnits: hotUnits}, 20*hotUnits))
	testkit.NoError(t, b.Age(ctx))
	return b
}

// estimateRatio returns the geometric mean of the rounds' ratios of this build to the baseline, with an approximate 95 % interval.
func (f pairedFigure) estimateRatio() (ratio, low, high float64) {
	var sum, squares float64
	for i, baseline := range f.rounds[0] {
		x := math.Log(f.rounds[1][i] / baseline)
		sum, squares = sum+x, squares+x*x
	}
	n := float64(len(f.rounds[0]))
	mean, margin := sum/n, 2*math.Sqrt((squares-sum*sum/n)/(n-1)/n)
	return math.Exp(mean), math.Exp(mean - margin), math.Exp(mean + margin)
}
