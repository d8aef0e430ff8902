package soak_test

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/faulttest"
)

func TestSoak(t *testing.T) { //nolint:paralleltest // the test needs all CPUs
	if os.Getenv("XPD_SOAK") == "" {
		t.Skip("make soak runs this test")
	}
	duration, interval := durationOption(t, "DURATION", "30m"), durationOption(t, "EVERY", "1m")
	rounds := int(duration / interval)
	if rounds < minSamples {
		t.Fatalf("DURATION=%s is too short to compare resource use: choose at least %d times EVERY=%s", duration, minSamples, interval)
	}
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("SEED"), fmt.Sprint(rand.Uint32())), 10, 64)
	if err != nil {
		t.Fatalf("SEED must be a whole number: %v", err)
	}
	t.Logf("SEED=%d repeats this order of faults", seed)

	c := startCluster(t)
	c.enableBackups(t)
	c.addSink(t)
	app, feed := newApplication(t, c), newFeed(t, c)
	var edge *edgeUsers
	usage := resourceUsage{}
	defer usage.print(t)

	rules := faulttest.Rules{Patience: duration + time.Duration(rounds)*waitTimeout, Rate: 100}
	faulttest.Run(t, c.Cluster, rules, func(ctx context.Context, s *simulation.Session) error {
		edge = startEdges(ctx, t, c)
		clients := []*repeater{
			{name: "edges", pause: 50 * time.Millisecond, step: edge.visit},
			{name: "pooled application", pause: 20 * time.Millisecond, step: app.placeOrder, mayFail: true},
			{name: "feed", pause: 5 * time.Second, step: feed.writeFile},
			{name: "reports", pause: 5 * time.Second, step: c.requestReport, mayFail: true},
		}
		for _, r := range clients {
			defer r.start(ctx, t)()
		}
		faults := injector{Session: s, cluster: c, edge: edge.edges[0], random: rand.New(rand.NewPCG(seed, 0))}
		start := time.Now()
		for round := 1; round <= rounds; round++ {
			testkit.NoError(t, s.Hold(ctx, time.Until(start.Add(time.Duration(round)*interval))))
			usage.sample(ctx, t, c, edge)
			testkit.NoError(t, faults.injectNext(ctx))
			for _, r := range clients {
				r.awaitSuccess(ctx, t)
			}
			c.verifyReports(ctx, t)
		}
		return nil
	})

	edge.verify(t, c)
	app.verify(t, c)
	feed.verify(t, c)
	c.verifySink(t)
	c.verifyReports(t.Context(), t)
	c.verifyBackups(t)
	usage.verify(t)
	c.verifyRestore(t)
}

func durationOption(t *testing.T, name, fallback string) time.Duration {
	t.Helper()
	text := cmp.Or(os.Getenv(name), fallback)
	d, err := time.ParseDuration(text)
	if err != nil || d <= 0 {
		t.Fatalf("%s=%s is not a positive duration, such as %s", name, text, fallback)
	}
	return d
}

// repeater is a client that repeats one step in the background.
type repeater struct {
	name    string
	pause   time.Duration // between two steps
	step    func(context.Context) error
	mayFail bool // a fault may fail a step, but the steps must succeed again afterwards

	successes atomic.Int64
}

// start starts the client. The returned function lets the current step finish, and then stops the client.
func (r *repeater) start(ctx context.Context, t *testing.T) (stop func()) {
	t.Helper()
	const stepTimeout = 30 * time.Second
	stopped, failures := make(chan struct{}), 0
	var running sync.WaitGroup
	running.Go(func() {
		for wasFailing := false; ; {
			stepCtx, cancel := context.WithTimeout(ctx, stepTimeout)
			err := r.step(stepCtx)
			cancel()
			if err == nil {
				r.successes.Add(1)
			} else if failures++; !wasFailing {
				t.Logf("%s: %v", r.name, err)
			}
			wasFailing = err != nil
			select {
			case <-stopped:
				return
			case <-time.After(r.pause):
			}
		}
	})
	return func() {
		close(stopped)
		running.Wait()
		t.Logf("%s: %d steps succeeded, and %d failed", r.name, r.successes.Load(), failures)
		if failures > 0 && !r.mayFail {
			t.Errorf("%s: no step may fail", r.name)
		}
	}
}

// awaitSuccess waits for the next successful step.
func (r *repeater) awaitSuccess(ctx context.Context, t *testing.T) {
	t.Helper()
	before := r.successes.Load()
	eventually(ctx, t, func(context.Context) error {
		if r.successes.Load() == before {
			return fmt.Errorf("%s: no step has succeeded since the fault", r.name)
		}
		return nil
	})
}
