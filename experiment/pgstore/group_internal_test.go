package pgstore

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/internal/panics"
)

// Requests that arrive during a flush are batched into the next flush. A cancelled request is skipped, and a stopped
// group returns errStopped.
func TestGroup(t *testing.T) {
	t.Parallel()
	s := &Store{now: time.Now}
	s.metrics = newMetrics(s, prometheus.NewRegistry())
	flushes, release := make(chan []int), make(chan struct{})
	g := newGroup(s, groupEvent, 100, func(_ context.Context, qs []int) ([]int, error) {
		flushes <- slices.Clone(qs)
		<-release
		return qs, nil
	})
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- g.run(ctx) }()
	answers := make(chan int, 10)
	submitRequest := func(n int) {
		if a, err := g.submit(t.Context(), n, 1); err == nil {
			answers <- a
		}
	}
	go submitRequest(1)
	if got := <-flushes; !slices.Equal(got, []int{1}) {
		t.Fatalf("first flush = %v, want only request 1", got)
	}
	impatient, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := g.submit(impatient, 2, 1); !errors.Is(err, context.Canceled) {
		t.Errorf("submit() = %v, want Canceled", err)
	}
	for n := 3; n <= 5; n++ {
		go submitRequest(n)
	}
	for len(g.queue) < 4 { // The cancelled request 2 is still queued.
		select {
		case <-time.After(time.Millisecond):
		case <-t.Context().Done():
			t.Fatal("requests do not queue")
		}
	}
	if got := g.status(""); got.Carried != 1 || got.Waiting != 3 {
		t.Errorf("status() = %+v, want 1 in flight and 3 waiting", got)
	}
	release <- struct{}{}
	second := <-flushes
	slices.Sort(second)
	if !slices.Equal(second, []int{3, 4, 5}) {
		t.Errorf("second flush = %v, want 3, 4 and 5 together", second)
	}
	release <- struct{}{}
	got := []int{<-answers, <-answers, <-answers, <-answers}
	slices.Sort(got)
	if !slices.Equal(got, []int{1, 3, 4, 5}) {
		t.Errorf("results = %v, want each request's own result", got)
	}
	stop()
	if err := <-done; err != nil {
		t.Errorf("run() = %v, want nil", err)
	}
	if _, err := g.submit(t.Context(), 6, 1); !errors.Is(err, errStopped) {
		t.Errorf("submit() after run() = %v, want errStopped", err)
	}
}

func TestGroup_failsOnlyTheBatchThatPanics(t *testing.T) {
	t.Parallel()
	s := &Store{now: time.Now}
	s.metrics = newMetrics(s, prometheus.NewRegistry())
	g := newGroup(s, groupEvent, 100, func(_ context.Context, qs []int) ([]int, error) { return []int{10 / qs[0]}, nil })
	ctx, stop := context.WithCancel(panics.NewContext(t.Context(), panics.NewRecorder(slog.New(slog.DiscardHandler))))
	done := make(chan error, 1)
	go func() { done <- g.run(ctx) }()
	defer func() {
		stop()
		if err := <-done; err != nil {
			t.Errorf("run() = %v, want nil", err)
		}
	}()
	if _, err := g.submit(ctx, 0, 1); !panics.Is(err) || g.health.Streak().Count != 1 {
		t.Errorf("submit() = %v with the streak %+v, want the panic as one failure", err, g.health.Streak())
	}
	if got, err := g.submit(ctx, 2, 1); err != nil || got != 5 || g.health.Streak().Count != 0 {
		t.Errorf("submit() = %d, %v with the streak %+v after the panic", got, err, g.health.Streak())
	}
}
