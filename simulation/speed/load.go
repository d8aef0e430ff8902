package speed

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/xpd-platform/xpd/simulation"
)

const (
	// maxInFlight stays below a node's connection limit for one client without a token, which applies to the empty
	// requests. Additional requests queue in this process, and the wait counts toward their latency.
	maxInFlight = 200
	// concurrency is the number of workers in a closed-loop load.
	concurrency = 96
	// warmUp is the number of untimed requests that open the connections.
	warmUp = 2 * concurrency
)

// sample is the timing of one successful request.
type sample struct {
	due, sent, answered time.Time // when the request was scheduled, was sent, and received its response
	timing              string    // the Server-Timing header
}

func (s sample) took() time.Duration { return s.answered.Sub(s.due) }

func summarise(samples []sample) simulation.Latency {
	took := make([]time.Duration, len(samples))
	for i, s := range samples {
		took[i] = s.took()
	}
	return simulation.Summarise(took)
}

// load describes an open-loop load with a fixed rate.
type load struct {
	mix  Mix
	rate float64       // requests per second
	time time.Duration // the duration of the load
	// watch, if set, is called when a request starts. The function that it returns is called when the request ends.
	watch func() (ended func())
}

// runOpenLoop sends each request at its scheduled time, to the servers in round-robin order. It stops at the first
// failure.
func (c *caller) runOpenLoop(ctx context.Context, l load) (samples []sample, err error) {
	defer c.close() // servers would close connections that stay idle between runs
	if _, err := c.runClosedLoop(ctx, l.mix, func(n int64) bool { return n <= warmUp }); err != nil {
		return nil, err
	}
	clock, err := newPreciseTimer()
	if err != nil {
		return nil, err
	}
	defer clock.file.Close()
	var mu sync.Mutex
	g, running := errgroup.WithContext(ctx)
	g.SetLimit(maxInFlight)
	due := time.Now()
	for n, end := 0, due.Add(l.time); due.Before(end) && running.Err() == nil && err == nil; n++ {
		due = due.Add(time.Duration(rand.ExpFloat64() / l.rate * float64(time.Second)))
		err = clock.sleepUntil(due)
		s := sample{due: due}
		g.Go(func() (err error) {
			if l.watch != nil {
				defer l.watch()()
			}
			r, answered := c.population.nextRequest(l.mix)
			s.sent = time.Now()
			if s.timing, err = c.servers[n%len(c.servers)].send(running, r); err != nil {
				return fmt.Errorf("%s: %w", c.name, err)
			}
			s.answered = time.Now()
			answered()
			mu.Lock()
			defer mu.Unlock()
			samples = append(samples, s)
			return nil
		})
	}
	err = errors.Join(err, g.Wait(), ctx.Err())
	return samples, err
}

// runClosedLoop sends requests as fast as possible while more returns true for the request's number. It returns the
// requests per second.
func (c *caller) runClosedLoop(ctx context.Context, m Mix, more func(n int64) bool) (float64, error) {
	var started, done atomic.Int64
	began := time.Now()
	g, running := errgroup.WithContext(ctx)
	for i := range concurrency {
		g.Go(func() error {
			for running.Err() == nil && more(started.Add(1)) {
				r, answered := c.population.nextRequest(m)
				if _, err := c.servers[i%len(c.servers)].send(running, r); err != nil {
					return fmt.Errorf("%s: %w", c.name, err)
				}
				answered()
				done.Add(1)
			}
			return nil
		})
	}
	err := errors.Join(g.Wait(), ctx.Err())
	return float64(done.Load()) / time.Since(began).Seconds(), err
}

// measureThroughput runs a closed-loop load for d and returns the requests per second.
func (c *caller) measureThroughput(ctx context.Context, m Mix, d time.Duration) (float64, error) {
	defer c.close()
	end := time.Now().Add(d)
	return c.runClosedLoop(ctx, m, func(int64) bool { return time.Now().Before(end) })
}

// sendN sends the given number of requests as fast as possible.
func (c *caller) sendN(ctx context.Context, m Mix, requests int) error {
	defer c.close()
	_, err := c.runClosedLoop(ctx, m, func(n int64) bool { return n <= int64(requests) })
	return err
}

// preciseTimer is a timer that uses timerfd. In an idle process, Go's timers fire up to a millisecond late, which is
// longer than most requests take.
type preciseTimer struct {
	fd   int
	file *os.File
}

func newPreciseTimer() (preciseTimer, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return preciseTimer{}, fmt.Errorf("create a timer: %w", err)
	}
	return preciseTimer{fd, os.NewFile(uintptr(fd), "timer")}, nil
}

func (a preciseTimer) sleepUntil(t time.Time) error {
	d := time.Until(t)
	if d <= 0 {
		return nil
	}
	if err := unix.TimerfdSettime(a.fd, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(d))}, nil); err != nil {
		return fmt.Errorf("set the timer: %w", err)
	}
	var expirations [8]byte
	_, err := a.file.Read(expirations[:])
	return err
}
