package panics

import (
	"fmt"
	"log/slog"
	"maps"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/xpd-platform/xpd/internal/backoff"
	"github.com/xpd-platform/xpd/internal/finding"
)

// codePanic is the pgctl doctor code for recovered panics.
const codePanic finding.Code = "XPD-D072"

// LogMessage is the message with which a Recorder logs a panic and its stack trace.
const LogMessage = "recovered from a panic"

const (
	firstDelay = time.Second
	maxDelay   = 5 * time.Minute
	// forgetAfter ends a worker's finding and resets its backoff. It exceeds the 10 minutes after which a warning alerts.
	forgetAfter = 30 * time.Minute
	logInterval = time.Minute // the minimum time between two stack traces of one worker
)

// Recorder logs recovered panics, and remembers the recent ones. It is safe for concurrent use.
type Recorder struct {
	logger *slog.Logger

	mu       sync.Mutex
	byWorker map[string]history
}

// history describes the recent panics of one worker.
type history struct {
	count        int
	value        string
	last, logged time.Time
}

// NewRecorder returns an empty Recorder.
func NewRecorder(logger *slog.Logger) *Recorder {
	return &Recorder{logger: logger, byWorker: map[string]history{}}
}

// Catch is the function [Catch] for callers without a context. A nil Recorder does not recover.
func (r *Recorder) Catch(worker string, work func() error) (err error) {
	if r == nil {
		return work()
	}
	defer func() {
		if value := recover(); value != nil {
			err = r.record(worker, fmt.Sprint(value))
		}
	}()
	return work()
}

// record must run in the deferred call, while the stack still shows the cause.
func (r *Recorder) record(worker, value string) *Error {
	r.mu.Lock()
	r.forgetOld()
	h := r.byWorker[worker]
	h.count, h.value, h.last = h.count+1, value, time.Now()
	isLogDue := h.last.Sub(h.logged) >= logInterval
	if isLogDue {
		h.logged = h.last
	}
	r.byWorker[worker] = h
	r.mu.Unlock()
	if isLogDue {
		r.logger.Error(LogMessage, "worker", worker, "panic", value, "count", h.count, "stack", string(debug.Stack()))
	}
	return &Error{Worker: worker, Value: value, Delay: backoff.Delay(h.count, firstDelay, maxDelay)}
}

// forgetOld removes the workers that have not panicked recently. The caller must hold r.mu.
func (r *Recorder) forgetOld() {
	maps.DeleteFunc(r.byWorker, func(_ string, h history) bool { return time.Since(h.last) >= forgetAfter })
}

// Findings returns a warning about the workers that have panicked recently.
func (r *Recorder) Findings() []finding.Finding {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.forgetOld()
	var items []string
	for _, worker := range slices.Sorted(maps.Keys(r.byWorker)) {
		items = append(items, fmt.Sprintf("%s (%.200s)", worker, strings.Join(strings.Fields(r.byWorker[worker].value), " ")))
	}
	return finding.WarnAbout(items, codePanic, "xpd recovered from a panic, which is a bug, in",
		`xpd retries the work with a backoff; report the bug with the stack trace that follows "`+LogMessage+`" in that node's log`)
}
