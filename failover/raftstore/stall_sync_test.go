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

// slowLog stores until it is let go.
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
		// There is no transport below: what is sent panics.
		p := gatedTransport{gates: newGates(), disk: d}
		send := func() error {
			return p.AppendEntries("n2", "", &raft.AppendEntriesRequest{}, &raft.AppendEntriesResponse{})
		}
		time.Sleep(time.Minute) // an idle disk does not stall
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
			t.Error("a disk that is well again counts as stalled")
		}
	})
}

// fullLog has no room.
type fullLog struct {
	raft.LogStore
	err error
}

func (l *fullLog) StoreLogs([]*raft.Log) error { return l.err }

// done is a future that has its result.
type done struct{ err error }

func (d done) Error() error { return d.err }

// A disk that reports an error may have the entry all the same, and it may win an election.
func TestAwaitFuture_refusedEntryIsUncertain(t *testing.T) {
	t.Parallel()
	refused := monitoredLog{&fullLog{err: syscall.EIO}, newDiskMonitor()}.StoreLogs(nil)
	if err := awaitFuture(t.Context(), done{refused}); !errors.Is(err, failover.ErrUncertain) || !errors.Is(err, syscall.EIO) {
		t.Errorf("wait() = %v, want it uncertain, and why", err)
	}
}

func TestGatedTransport_skipsElectionsWhileDiskIsFull(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := newDiskMonitor()
		full := &fullLog{err: syscall.ENOSPC}
		log := monitoredLog{full, d}
		p := gatedTransport{gates: newGates(), disk: d} // without a transport: what is sent panics
		if d.recentlyFailed() {
			t.Error("a disk that was never asked refuses")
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
			t.Error("the node never tries again, though nobody else may be able to lead")
		}
		if err := log.StoreLogs(nil); err == nil {
			t.Fatal("stored on a full disk")
		}
		full.err = nil
		if err := log.StoreLogs(nil); err != nil {
			t.Fatal(err)
		}
		if d.recentlyFailed() {
			t.Error("a disk that has room again counts as refusing")
		}
	})
}
