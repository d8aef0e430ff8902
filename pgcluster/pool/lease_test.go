package pool_test

import (
	"context"
	"errors"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/pgcluster/pool"
)

// fakeLease is a node lease that the test grants or revokes, separately for reads and writes.
type fakeLease struct {
	mu            sync.Mutex
	reads, writes bool
	changed       chan struct{}
	waiting       chan struct{} // receives a value, unless it is full, whenever a caller must wait
}

func newLease() *fakeLease {
	return &fakeLease{reads: true, writes: true, changed: make(chan struct{}), waiting: make(chan struct{}, 1)}
}

func (l *fakeLease) Awaits(_ uint64, writes bool) <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if writes && l.writes || !writes && l.reads {
		return nil
	}
	select {
	case l.waiting <- struct{}{}:
	default:
	}
	return l.changed
}

func (l *fakeLease) set(reads, writes bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.reads, l.writes = reads, writes
	close(l.changed)
	l.changed = make(chan struct{})
}

// Reads wait for the lease, and writes wait only if the lease is required for writes. A call runs again if the lease
// expired while the call was running.
func TestPools_waitForTheLease(t *testing.T) {
	t.Parallel()
	c := pgtest.NewCluster(t, 1)
	lease := newLease()
	p := startPoolsWith(t, c, func(o *pool.Options) { o.Lease = lease })
	p.Retarget(openTarget(1, c, 0))
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	read := func(context.Context, *pgx.Conn) error { return nil }

	lease.set(false, true)
	if err := p.Do(ctx, insertRow(1, nil)); err != nil {
		t.Errorf("Do() of a write that needs no lease = %v", err)
	}
	done := make(chan error, 1)
	short, stop := context.WithCancel(ctx)
	go func() { done <- p.Read(short, read) }()
	<-lease.waiting
	stop()
	if err := <-done; !errors.Is(err, context.Canceled) || errors.Is(err, pool.ErrUnknown) {
		t.Errorf("Read() without a lease = %v, want it to wait", err)
	}

	select { // Discard a signal from an earlier caller.
	case <-lease.waiting:
	default:
	}
	go func() { done <- p.Read(ctx, read) }()
	<-lease.waiting
	lease.set(true, true)
	if err := <-done; err != nil {
		t.Errorf("Read() after the lease was renewed = %v", err)
	}

	for _, tt := range []struct {
		name string
		run  func(context.Context, pool.Func) error
	}{{"Read", p.Read}, {"Do", p.Do}} {
		select { // Discard a signal from an earlier caller.
		case <-lease.waiting:
		default:
		}
		runs := 0
		go func() {
			done <- tt.run(ctx, func(context.Context, *pgx.Conn) error {
				if runs++; runs == 1 {
					lease.set(false, false)
				}
				return nil
			})
		}()
		<-lease.waiting // The first run finished without a lease, so the call waits to run again.
		lease.set(true, true)
		if err := <-done; err != nil || runs != 2 {
			t.Errorf("%s() over the end of a lease = %v after %d runs, want nil after 2", tt.name, err, runs)
		}
	}
}
