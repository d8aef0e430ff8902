package tuningbench

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

const (
	connections    = 8 // connections that share the load
	warmupRequests = 6 // unmeasured requests per connection; after 5, a statement may get a generic plan
	cutoffPhases   = 3 // requests that are still unsent after this many times the scheduled duration are skipped
)

// client is a connection that sends one kind of request.
type client interface {
	// do sends request number n. Warm-up requests have negative numbers.
	do(ctx context.Context, n int) error
	close() error
}

// measurement is the result of a phase, which is one period of load on a single variant.
type measurement struct {
	latencies []time.Duration // the latency of each request, from its scheduled time
	// late is the time from the scheduled end of the phase until the last response.
	late time.Duration
}

// measure sends requests on the schedule a, each on the first free client, and returns their latencies.
func measure(ctx context.Context, clients []client, a arrivals) (measurement, error) {
	latencies := make([]time.Duration, a.count())
	var next atomic.Int64
	start := time.Now()
	until := start.Add(cutoffPhases * a.duration)
	g, ctx := errgroup.WithContext(ctx)
	for _, c := range clients {
		g.Go(func() error {
			for n := int(next.Add(1)) - 1; n < len(latencies); n = int(next.Add(1)) - 1 {
				due := start.Add(a.due(n))
				sleepUntil(due)
				if ctx.Err() != nil {
					return ctx.Err()
				}
				if time.Now().Before(until) { // After the cutoff, only the waiting time is recorded.
					// Requests are short, and watching ctx would add measurable overhead.
					if err := c.do(context.WithoutCancel(ctx), a.batch*len(latencies)+n); err != nil {
						return err
					}
				}
				latencies[n] = time.Since(due)
			}
			return nil
		})
	}
	err := g.Wait()
	return measurement{latencies, time.Since(start) - a.due(len(latencies))}, err
}

// sleepUntil is accurate to tens of microseconds, while Go's timers are accurate only to a millisecond.
func sleepUntil(due time.Time) {
	for left := time.Until(due); left > 0; left = time.Until(due) {
		t := unix.NsecToTimespec(left.Nanoseconds())
		_ = unix.Nanosleep(&t, nil) // After an interruption, the loop sleeps again.
	}
}

// withClients opens and warms up the connections for a phase, calls do, and closes the connections.
func withClients(ctx context.Context, dial dialer, do func([]client) error) (err error) {
	var clients []client
	defer func() {
		for _, c := range clients {
			err = errors.Join(err, c.close())
		}
	}()
	for range connections {
		c, err := dial(ctx)
		if err != nil {
			return err
		}
		clients = append(clients, c)
		for n := range warmupRequests {
			if err := c.do(ctx, n-warmupRequests); err != nil {
				return err
			}
		}
	}
	return do(clients)
}

// dialer opens a connection.
type dialer func(context.Context) (client, error)
