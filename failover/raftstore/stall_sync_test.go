package raftstore

import (
	"errors"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/xpd-platform/xpd/failover"
)

// slowLog blocks each write until the test sends on stored.
type slowLog struct {
	raft.LogStore
	stored chan struct{}
}

func (l slowLog) StoreLogs([]*raft.Log) error {
	<-l.stored
	return nil
}

func TestGatedTransport_stopsHeartbeatsWhileDiskStalls(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := newDiskMonitor()
		log := monitoredLog{slowLog{stored: make(chan struct{})}, d}
		// There is no underlying transport, so a request that gets through panics.
		p := gatedTransport{gates: newGates(), disk: d}
		send := func() error {
			return p.AppendEntries("n2", "", &raft.AppendEntriesRequest{}, &raft.AppendEntriesResponse{})
		}
		time.Sleep(time.Minute) // Idle time does not count as a stall.
		ended := make(chan error, 1)
		go func() { ended <- log.StoreLogs(nil) }()
		time.Sleep(diskStallTimeout - time.Millisecond)
		if d.isStalled() {
			t.Error("a busy disk counts as stalled")
		}
		time.Sleep(time.Millisecond)
		if err := send(); !errors.Is(err, errStalled) {
			t.Errorf("AppendEntries() = %v, want %v", err, errStalled)
		}
		log.LogStore.(slowLog).stored <- struct{}{}
		if err := <-ended; err != nil {
			t.Fatal(err)
		}
		if d.isStalled() {
			t.Error("a recovered disk counts as stalled")
		}
	})
}

// fullLog fails each write with err.
type fullLog struct {
	raft.LogStore
	err error
}

func (l *fullLog) StoreLogs([]*raft.Log) error { return l.err }

// completedFuture is a Raft future whose result is already known.
type completedFuture struct{ err error }

func (d completedFuture) Error() error { return d.err }

// A write that fails may still have reached the disk. The node can later win an election and commit the entry, so the
// outcome is uncertain.
func TestAwaitFuture_refusedEntryIsUncertain(t *testing.T) {
	t.Parallel()
	refused := monitoredLog{&fullLog{err: syscall.EIO}, newDiskMonitor()}.StoreLogs(nil)
	if err := awaitFuture(t.Context(), completedFuture{refused}); !errors.Is(err, failover.ErrUncertain) || !errors.Is(err, syscall.EIO) {
		t.Errorf("awaitFuture() = %v, want ErrUncertain and the cause", err)
	}
}

func TestGatedTransport_skipsElectionsWhileDiskIsFull(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := newDiskMonitor()
		full := &fullLog{err: syscall.ENOSPC}
		log := monitoredLog{full, d}
		p := gatedTransport{gates: newGates(), disk: d} // There is no underlying transport, so a request that gets through panics.
		if d.recentlyFailed() {
			t.Error("an unused disk counts as failed")
		}
		for range 2 {
			if err := log.StoreLogs(nil); !errors.Is(err, syscall.ENOSPC) {
				t.Fatal(err)
			}
			time.Sleep(electionHoldoff - time.Millisecond)
			if err := p.RequestPreVote("n2", "", &raft.RequestPreVoteRequest{}, nil); !errors.Is(err, errLogWrite) {
				t.Errorf("RequestPreVote() = %v, want %v", err, errLogWrite)
			}
		}
		time.Sleep(time.Millisecond)
		if d.recentlyFailed() {
			t.Error("the node never retries, although it may be the only node that can lead")
		}
		if err := log.StoreLogs(nil); err == nil {
			t.Fatal("a write to a full disk succeeded")
		}
		full.err = nil
		if err := log.StoreLogs(nil); err != nil {
			t.Fatal(err)
		}
		if d.recentlyFailed() {
			t.Error("a disk that has free space again counts as failed")
		}
	})
}
