package task_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/xpd-platform/xpd/internal/task"
)

func TestWorkers_stopWaitsForRejectedWorkers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var workers task.Workers[string, int]
		ended := map[string]bool{}
		for key, version := range map[string]int{"old": 1, "new": 2} {
			workers.Start(t.Context(), key, version, func(ctx context.Context) {
				<-ctx.Done()
				time.Sleep(time.Second)
				ended[key] = true
			})
		}
		workers.StopUnless(func(version int) bool { return version == 2 })
		if version, _ := workers.Get("new"); !ended["old"] || ended["new"] || version != 2 || workers.Len() != 1 {
			t.Errorf("ended %v with %d workers left, want only the old worker to end", ended, workers.Len())
		}
		workers.StopAll()
		if !ended["new"] || workers.Len() != 0 {
			t.Errorf("ended %v with %d workers left, want all workers to end", ended, workers.Len())
		}
	})
}

func TestWorkers_finishedWorkerStaysUntilRemoved(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var workers task.Workers[string, int]
		defer workers.StopAll()
		workers.Start(t.Context(), "finished", 0, func(context.Context) {})
		workers.Start(t.Context(), "running", 0, func(ctx context.Context) { <-ctx.Done() })
		synctest.Wait()
		if _, ok := workers.Get("finished"); !ok {
			t.Error("the finished worker left the set before RemoveFinished")
		}
		workers.RemoveFinished()
		if _, ok := workers.Get("running"); !ok || workers.Len() != 1 {
			t.Errorf("%d workers are left, want only the running worker", workers.Len())
		}
	})
}
