// Package stall detects that the process itself did not run, for example because of a CPU quota, a paused container or a
// suspended host. A request that times out during such a stall says nothing about the server.
package stall

import (
	"sync"
	"time"
)

const tick = 10 * time.Millisecond

// Watch measures how late its own timer fires. A Watch that stops within one tick starts no goroutine.
type Watch struct {
	mu          sync.Mutex
	timer       *time.Timer // nil after Stop
	began, last time.Time
	stalled     time.Duration
}

// Start starts a Watch, which the caller must stop.
func Start() *Watch {
	now := time.Now()
	w := &Watch{began: now, last: now}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer = time.AfterFunc(tick, w.handleTick)
	return w
}

// Stop reports whether the process was stalled for most of the time since Start. Call Stop only once.
func (w *Watch) Stop() (stalled bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer.Stop()
	w.timer = nil
	w.measureGap()
	return w.stalled > w.last.Sub(w.began)/2
}

func (w *Watch) handleTick() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timer != nil {
		w.measureGap()
		w.timer.Reset(tick)
	}
}

// measureGap adds the time since the previous measurement to the stalled time, except for two ticks.
func (w *Watch) measureGap() {
	now := time.Now()
	w.stalled += max(0, now.Sub(w.last)-2*tick)
	w.last = now
}
