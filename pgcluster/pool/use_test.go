package pool_test

import (
	"context"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/dbtrace"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster/pool"
)

// A span shows the current step of its call, and Use shows which calls hold the connections.
func TestUse(t *testing.T) {
	t.Parallel()
	c := pgtest.NewCluster(t, 1)
	p := startPoolsWith(t, c, func(o *pool.Options) { o.MaxConns = minConns })
	release := make(chan struct{})
	var all sync.WaitGroup
	begin := func(name string, until dbtrace.Step) *dbtrace.Span {
		e := &dbtrace.Span{Name: name}
		all.Go(func() {
			if err := p.Do(dbtrace.WithSpan(t.Context(), e), func(context.Context, *pgx.Conn) error { <-release; return nil }); err != nil {
				t.Errorf("Do() = %v", err)
			}
		})
		testkit.Await(t, "the condition", func() bool { return e.Step() == until })
		return e
	}
	first := begin("first", dbtrace.StepAwaitPrimary)
	for range minConns - 1 {
		begin("first", dbtrace.StepAwaitPrimary)
	}
	p.Retarget(openTarget(1, c, 0))
	testkit.Await(t, "the condition", func() bool { return p.Use().InUse == minConns })
	second := begin("second", dbtrace.StepAwaitConnection)
	if u := p.Use(); first.Step() != dbtrace.StepDatabase || u.Waiting != 1 || len(u.Holders) != 1 || u.Holders[0].Name != "first" {
		t.Errorf("step %d, %+v", first.Step(), u)
	}
	close(release)
	all.Wait()
	if u := p.Use(); u.InUse != 0 || second.Step() != dbtrace.StepLocal {
		t.Errorf("afterwards: step %d, %+v", second.Step(), u)
	}
}
