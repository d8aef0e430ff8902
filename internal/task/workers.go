package task

import (
	"context"
	"fmt"

	"github.com/xpd-platform/xpd/internal/panics"
)

// Workers is a set of goroutines that outlive the step that starts them, such as one for each sink.
// Each worker has a key and a value that describes its work. The zero value is an empty set.
// Only one goroutine may use the set at a time, as a task's Step and Stop do.
type Workers[K comparable, V any] struct {
	byKey map[K]worker[V]
}

type worker[V any] struct {
	value  V
	cancel context.CancelFunc
	done   chan struct{}
}

// workerNameKey is the context key for the name under which the running task's panics are reported.
type workerNameKey struct{}

// Start runs a worker in a new goroutine. The key must not be in the set. A worker that panics counts as finished after a
// backoff, so that the task replaces it with a worker in a clean state.
func (ws *Workers[K, V]) Start(ctx context.Context, key K, value V, run func(ctx context.Context)) {
	if ws.byKey == nil {
		ws.byKey = map[K]worker[V]{}
	}
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	ws.byKey[key] = worker[V]{value, cancel, done}
	go func() {
		defer close(done)
		defer cancel()
		name := fmt.Sprintf("%v, worker %v", ctx.Value(workerNameKey{}), key)
		panics.BackOff(ctx, panics.Catch(ctx, name, func() error { run(ctx); return nil }))
	}()
}

// Get returns the value of a worker, and whether the set has the key.
func (ws *Workers[K, V]) Get(key K) (V, bool) {
	w, ok := ws.byKey[key]
	return w.value, ok
}

// Len returns the number of workers, including the finished workers that are still in the set.
func (ws *Workers[K, V]) Len() int { return len(ws.byKey) }

// StopUnless cancels each worker that keep rejects, waits for the worker, and removes it.
func (ws *Workers[K, V]) StopUnless(keep func(V) bool) {
	for key, w := range ws.byKey {
		if !keep(w.value) {
			w.cancel()
			<-w.done
			delete(ws.byKey, key)
		}
	}
}

// StopAll stops and removes every worker.
func (ws *Workers[K, V]) StopAll() { ws.StopUnless(func(V) bool { return false }) }

// RemoveFinished removes the workers that have returned, so that their keys can be used again.
func (ws *Workers[K, V]) RemoveFinished() {
	for key, w := range ws.byKey {
		select {
		case <-w.done:
			delete(ws.byKey, key)
		default:
		}
	}
}
