package dbtrace

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// TimingHeader is the request header that enables the Server-Timing response header.
const TimingHeader = "Xpd-Timing"

// Timing is the latency breakdown of one request.
type Timing struct {
	Queue      time.Duration // queued behind other requests
	Connection time.Duration // waiting for a primary or a connection
	Database   time.Duration // using a connection
	After      time.Duration // from the last database operation to the response
	Total      time.Duration
}

// timingFormat is the format of the Server-Timing header, in milliseconds. Its metric "turn" is Timing.Queue.
const timingFormat = "turn;dur=%f, connection;dur=%f, database;dur=%f, after;dur=%f, total;dur=%f"

// String formats t as the value of a Server-Timing header.
func (t Timing) String() string {
	ms := func(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
	return fmt.Sprintf(timingFormat, ms(t.Queue), ms(t.Connection), ms(t.Database), ms(t.After), ms(t.Total))
}

// ParseTiming parses the output of Timing.String. The result ok is false if s has another format.
func ParseTiming(s string) (timing Timing, ok bool) {
	var ms [5]float64
	_, err := fmt.Sscanf(s, timingFormat, &ms[0], &ms[1], &ms[2], &ms[3], &ms[4])
	d := func(i int) time.Duration { return time.Duration(ms[i] * float64(time.Millisecond)) }
	return Timing{d(0), d(1), d(2), d(3), d(4)}, err == nil
}

// Trip holds the timestamps of one pass of a request through a queue and the database.
type Trip struct {
	Queued    time.Time // when the request entered the queue
	Dequeued  time.Time // when the request left the queue
	Connected time.Time // when a connection was acquired
	Ended     time.Time // when the database operation finished
}

// Stopwatch adds up the trips of one request. Add does nothing on a nil *Stopwatch.
type Stopwatch struct {
	began time.Time

	mu    sync.Mutex
	ended time.Time // the end of the last trip
	sum   Timing
}

type stopwatchKey struct{}

// WithStopwatch starts a Stopwatch and returns a context that carries it.
func WithStopwatch(ctx context.Context) (context.Context, *Stopwatch) {
	now := time.Now()
	w := &Stopwatch{began: now, ended: now}
	return context.WithValue(ctx, stopwatchKey{}, w), w
}

// StopwatchOf returns the Stopwatch in ctx, or nil.
func StopwatchOf(ctx context.Context) *Stopwatch {
	w, _ := ctx.Value(stopwatchKey{}).(*Stopwatch)
	return w
}

// Add adds the durations of a trip.
func (w *Stopwatch) Add(t Trip) {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.sum.Queue += t.Dequeued.Sub(t.Queued)
	w.sum.Connection += t.Connected.Sub(t.Dequeued)
	w.sum.Database += t.Ended.Sub(t.Connected)
	w.ended = t.Ended
}

// Read returns the timing so far.
func (w *Stopwatch) Read() Timing {
	w.mu.Lock()
	defer w.mu.Unlock()
	t, now := w.sum, time.Now()
	t.After, t.Total = now.Sub(w.ended), now.Sub(w.began)
	return t
}
