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
	connections = 8 // that share the load
	firsts      = 6 // requests on each connection before those that count; after 5 a statement may get a plan for any arguments
	patience    = 3 // lengths of a phase after which what is left is not sent any more
)

// client is a connection that does one kind of request.
type client interface {
	// do makes request n. Negative ones come first and do not count.
	do(ctx context.Context, n int) error
	close() error
}

// measurement is what came of a phase.
type measurement struct {
	took []time.Duration
	// late is how long after the last request was due all were answered.
	late time.Duration
}

// measure makes requests at the rate of a, each on the first of the clients that is free.
func measure(ctx context.Context, clients []client, a arrivals) (measurement, error) {
	took := make([]time.Duration, a.count())
	var next atomic.Int64
	start := time.Now()
	until := start.Add(patience * a.last)
	g, ctx := errgroup.WithContext(ctx)
	for _, c := range clients {
		g.Go(func() error {
			for n := int(next.Add(1)) - 1; n < len(took); n = int(next.Add(1)) - 1 {
				due := start.Add(a.due(n))
				sleepUntil(due)
				if ctx.Err() != nil {
					return ctx.Err()
				}
				if time.Now().Before(until) { // otherwise it has waited so long already
					// A request is short; to watch for the end of ctx would cost it more.
					if err := c.do(context.WithoutCancel(ctx), a.parts*len(took)+n); err != nil {
						return err
					}
				}
				took[n] = time.Since(due)
			}
			return nil
		})
	}
	err := g.Wait()
	return measurement{took, time.Since(start) - a.due(len(took))}, err
}

// sleepUntil is exact to some ten microseconds; Go's timers are to a millisecond.
func sleepUntil(due time.Time) {
	for left := time.Until(due); left > 0; left = time.Until(due) {
		t := unix.NsecToTimespec(left.Nanoseconds())
		_ = unix.Nanosleep(&t, nil) // interrupted: the loop goes on
	}
}

// withClients opens the connections of a phase, warms them up and closes them afterwards.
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
		for n := range firsts {
			if err := c.do(ctx, n-firsts); err != nil {
				return err
			}
		}
	}
	return do(clients)
}

// dialer opens a connection.
type dialer func(context.Context) (client, error)
