package fence

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"os"
	"time"
)

// Options configures the fence helper, a separate process that stops PostgreSQL if xpd dies or hangs. All fields except
// Watchdog are required.
type Options struct {
	Beats    io.Reader // the heartbeats from xpd; EOF means that xpd has exited
	PIDFile  string
	Watchdog string               // the path of a watchdog device, which resets the host unless it is written to
	Now      func() time.Duration // reads CLOCK_BOOTTIME
	Logger   *slog.Logger
}

const (
	tick       = 100 * time.Millisecond // how often the helper checks whether PostgreSQL must be stopped
	maxTickGap = 500 * time.Millisecond // a longer gap between ticks means that this process was paused
)

// helper is the state of the loop of Run.
type helper struct {
	o          Options
	beat       Beat          // the last heartbeat
	lastBeatAt time.Duration // when the last heartbeat arrived
	awakeSince time.Duration // when this process started or resumed after a pause
	lastStepAt time.Duration // when the loop last ran
	xpdExited  bool          // xpd has exited
	stopped    bool          // PostgreSQL was stopped, and no heartbeat has arrived since
	stopFailed bool          // the last attempt to stop PostgreSQL failed
	watchdog   watchdog
	isRunning  func(data string) bool  // the function isRunning, except in tests
	shutDown   func(data string) error // the function shutDown, except in tests
}

// Run runs the helper until ctx ends, or until both xpd and PostgreSQL are gone. It does not stop PostgreSQL when ctx
// ends, because the xpd that ends the helper takes over.
func Run(ctx context.Context, o Options) error {
	unlock, err := lockPIDFile(o.PIDFile)
	if err != nil {
		return err
	}
	defer unlock()
	protectFromOOM()
	beats := make(chan Beat, 16)
	go readBeats(o.Beats, beats) // exits at EOF, or with this process
	now := o.Now()
	h := &helper{
		o: o, lastBeatAt: now, awakeSince: now, lastStepAt: now, watchdog: watchdog{path: o.Watchdog, logger: o.Logger},
		isRunning: isRunning, shutDown: shutDown,
	}
	defer h.watchdog.disarm()
	o.Logger.InfoContext(ctx, "fence helper is monitoring xpd")
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			o.Logger.InfoContext(ctx, "fence helper was replaced or terminated; exiting without stopping PostgreSQL")
			return nil
		case b, ok := <-beats:
			if !ok {
				beats = nil
				h.xpdExited = true
				o.Logger.InfoContext(ctx, "xpd has exited", "fenced", h.beat.Fenced, "lease_left", h.beat.Until-o.Now())
				continue
			}
			h.beat, h.lastBeatAt, h.stopped, h.stopFailed = b, o.Now(), false, false
			// Fencing cannot be due this soon after a heartbeat, so delay the ticker. While heartbeats arrive, nothing
			// else wakes this process.
			h.step(ctx)
			ticker.Reset(Every + tick)
		case <-ticker.C:
			ticker.Reset(tick)
			// Handle queued heartbeats first.
			if len(beats) > 0 {
				continue
			}
			if h.step(ctx) {
				return nil
			}
		}
	}
}

// readBeats decodes heartbeats from r and sends them to the channel, which it closes at EOF.
func readBeats(r io.Reader, to chan<- Beat) {
	defer close(to)
	lines := bufio.NewScanner(r)
	for lines.Scan() {
		var b Beat
		if err := json.Unmarshal(lines.Bytes(), &b); err != nil {
			return // a different xpd release, which will replace this helper
		}
		to <- b
	}
}

// step stops PostgreSQL if that is due, and updates the watchdog. It reports whether both xpd and PostgreSQL are gone.
func (h *helper) step(ctx context.Context) (done bool) {
	now := h.o.Now()
	if h.isDue(now) {
		if h.isRunning(h.beat.Data) {
			h.stopPostgres(ctx)
			h.lastStepAt = h.o.Now()
		} else if h.stopFailed {
			h.stopped, h.stopFailed = true, false // PostgreSQL exited between two attempts
		}
	}
	switch {
	case h.stopFailed:
		// Stop feeding the watchdog, if there is one, so that it resets the host.
	case h.beat.Primary && !h.stopped:
		h.watchdog.pet(now)
	default:
		h.watchdog.disarm()
	}
	return h.xpdExited && !h.isRunning(h.beat.Data)
}

// isDue reports whether PostgreSQL must be stopped now, if it is running. A late tick shows that this process was
// paused, in which case xpd may have been paused too.
func (h *helper) isDue(now time.Duration) bool {
	if now-h.lastStepAt > maxTickGap {
		h.awakeSince = now
	}
	h.lastStepAt = now
	return !h.stopped && h.beat.Due(now, h.lastBeatAt, h.awakeSince)
}

// stopPostgres tries to stop PostgreSQL. It feeds the watchdog only before the first attempt, so that the host is reset
// if PostgreSQL cannot be stopped.
func (h *helper) stopPostgres(ctx context.Context) {
	if !h.stopFailed {
		h.o.Logger.WarnContext(ctx, "xpd has exited or hangs, and its node lease has expired; stopping PostgreSQL",
			"dead", h.xpdExited, "silent_for", h.o.Now()-h.lastBeatAt, "data", h.beat.Data)
		h.watchdog.pet(h.o.Now())
	}
	if err := h.shutDown(h.beat.Data); err != nil {
		if !h.stopFailed {
			h.o.Logger.ErrorContext(ctx, "failed to stop PostgreSQL; will retry", "error", err)
		}
		h.stopFailed = true
		return
	}
	h.stopped, h.stopFailed = true, false
	h.o.Logger.WarnContext(ctx, "stopped PostgreSQL")
}

// protectFromOOM makes the OOM killer prefer other processes, if this process has the permission.
func protectFromOOM() {
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("-900"), 0) // only root has the permission
}

// encode returns the heartbeat as a line of JSON.
func (b Beat) encode() ([]byte, error) {
	line, err := json.Marshal(b)
	if err != nil {
		return nil, fmt.Errorf("encode heartbeat: %w", err)
	}
	return append(line, '\n'), nil
}
