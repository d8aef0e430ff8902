package errand

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// TimingHeader is the header by which a caller asks for a Timing, which comes as Server-Timing.
const TimingHeader = "Xpd-Timing"

// Timing is where the time of one request went.
type Timing struct {
	Turn       time.Duration // behind other requests
	Connection time.Duration // waiting for one, or for a primary
	Database   time.Duration // with a connection
	After      time.Duration // from then until the answer
	Total      time.Duration
}

const timingFormat = "turn;dur=%f, connection;dur=%f, database;dur=%f, after;dur=%f, total;dur=%f"

// String is the value of Server-Timing.
func (t Timing) String() string {
	ms := func(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
	return fmt.Sprintf(timingFormat, ms(t.Turn), ms(t.Connection), ms(t.Database), ms(t.After), ms(t.Total))
}

// ParseTiming reads what String wrote.
func ParseTiming(s string) (Timing, bool) {
	var ms [5]float64
	_, err := fmt.Sscanf(s, timingFormat, &ms[0], &ms[1], &ms[2], &ms[3], &ms[4])
	d := func(i int) time.Duration { return time.Duration(ms[i] * float64(time.Millisecond)) }
	return Timing{d(0), d(1), d(2), d(3), d(4)}, err == nil
}

// Trip is the way of a request through a queue and the database.
type Trip struct{ Queued, Taken, Connected, Ended time.Time }

// Stopwatch sums up the trips of a request. Nil times nothing.
type Stopwatch struct {
	began time.Time

	mu    sync.Mutex
	ended time.Time // of the last trip
	sum   Timing
}

type stopwatchKey struct{}

// Timed returns a context whose trips are timed.
func Timed(ctx context.Context) (context.Context, *Stopwatch) {
	now := time.Now()
	w := &Stopwatch{began: now, ended: now}
	return context.WithValue(ctx, stopwatchKey{}, w), w
}

// StopwatchOf returns that of ctx, or nil.
func StopwatchOf(ctx context.Context) *Stopwatch {
	w, _ := ctx.Value(stopwatchKey{}).(*Stopwatch)
	return w
}

// Add counts a trip.
func (w *Stopwatch) Add(t Trip) {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.sum.Turn += t.Taken.Sub(t.Queued)
	w.sum.Connection += t.Connected.Sub(t.Taken)
	w.sum.Database += t.Ended.Sub(t.Connected)
	w.ended = t.Ended
}

// Read returns the times until now.
func (w *Stopwatch) Read() Timing {
	w.mu.Lock()
	defer w.mu.Unlock()
	t, now := w.sum, time.Now()
	t.After, t.Total = now.Sub(w.ended), now.Sub(w.began)
	return t
}
