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
	// maxUnderWay stays below the connections that a node takes from one caller without a token, as that
	// of empty requests is. Later requests wait here, which counts as their time.
	maxUnderWay = 200
	// crowd is how many callers ask again as soon as they have their answer.
	crowd = 96
	// warmUp is how many requests open the connections before any is timed.
	warmUp = 2 * crowd
)

// sample is a request that was answered.
type sample struct {
	due, sent, answered time.Time
	timing              string // as the server has told
}

func (s sample) took() time.Duration { return s.answered.Sub(s.due) }

func summarise(samples []sample) simulation.Latency {
	took := make([]time.Duration, len(samples))
	for i, s := range samples {
		took[i] = s.took()
	}
	return simulation.Summarise(took)
}

// load is requests at a rate.
type load struct {
	mix  Mix
	rate float64
	time time.Duration
	// watch, if set, is told of each request, and returns what is told of its end.
	watch func() (ended func())
}

// at sends each request when it is due, to the servers in turn. One failure ends it.
func (c *caller) at(ctx context.Context, l load) (all []sample, err error) {
	defer c.close() // a server ends those that are idle for long
	if _, err := c.flatOut(ctx, l.mix, func(n int64) bool { return n <= warmUp }); err != nil {
		return nil, err
	}
	clock, err := newAlarm()
	if err != nil {
		return nil, err
	}
	defer clock.file.Close()
	var mu sync.Mutex
	g, running := errgroup.WithContext(ctx)
	g.SetLimit(maxUnderWay)
	due := time.Now()
	for n, end := 0, due.Add(l.time); due.Before(end) && running.Err() == nil && err == nil; n++ {
		due = due.Add(time.Duration(rand.ExpFloat64() / l.rate * float64(time.Second)))
		err = clock.sleepUntil(due)
		s := sample{due: due}
		g.Go(func() (err error) {
			if l.watch != nil {
				defer l.watch()()
			}
			r, answered := c.people.draw(l.mix)
			s.sent = time.Now()
			if s.timing, err = c.servers[n%len(c.servers)].send(running, r); err != nil {
				return fmt.Errorf("%s: %w", c.name, err)
			}
			s.answered = time.Now()
			answered()
			mu.Lock()
			defer mu.Unlock()
			all = append(all, s)
			return nil
		})
	}
	err = errors.Join(err, g.Wait(), ctx.Err())
	return all, err
}

// flatOut sends request n as soon as it can while more says so, and returns how many were answered
// in a second.
func (c *caller) flatOut(ctx context.Context, m Mix, more func(n int64) bool) (float64, error) {
	var asked, done atomic.Int64
	began := time.Now()
	g, running := errgroup.WithContext(ctx)
	for i := range crowd {
		g.Go(func() error {
			for running.Err() == nil && more(asked.Add(1)) {
				r, answered := c.people.draw(m)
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

// most returns how many requests are answered in a second, over a time.
func (c *caller) most(ctx context.Context, m Mix, d time.Duration) (float64, error) {
	defer c.close()
	end := time.Now().Add(d)
	return c.flatOut(ctx, m, func(int64) bool { return time.Now().Before(end) })
}

// times sends so many requests.
func (c *caller) times(ctx context.Context, m Mix, requests int) error {
	defer c.close()
	_, err := c.flatOut(ctx, m, func(n int64) bool { return n <= int64(requests) })
	return err
}

// alarm wakes on time. Go's timers ring up to a millisecond late in an idle process, which is
// more than most answers take.
type alarm struct {
	fd   int
	file *os.File
}

func newAlarm() (alarm, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return alarm{}, fmt.Errorf("make a timer: %w", err)
	}
	return alarm{fd, os.NewFile(uintptr(fd), "timer")}, nil
}

func (a alarm) sleepUntil(t time.Time) error {
	d := time.Until(t)
	if d <= 0 {
		return nil
	}
	if err := unix.TimerfdSettime(a.fd, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(d))}, nil); err != nil {
		return fmt.Errorf("set the timer: %w", err)
	}
	var rings [8]byte
	_, err := a.file.Read(rings[:])
	return err
}
