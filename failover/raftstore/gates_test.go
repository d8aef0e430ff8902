package raftstore

import (
	"errors"
	"fmt"
	"net"
	"os"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/xpd-platform/xpd/internal/pgtest"
)

// Replication to an unreachable peer waits until a heartbeat succeeds.
func TestGatedTransport(t *testing.T) {
	t.Parallel()
	peer := raft.ServerAddress(fmt.Sprintf("127.0.0.1:%d", pgtest.FreePorts(t, 1)[0])) // Nothing listens on this port yet.

	p := gatedTransport{gates: newGates(), disk: newDiskMonitor(), NetworkTransport: newTestTransport(listen(t, "127.0.0.1:0"))}
	defer p.Close()
	appendEntries := func(a raft.AppendEntriesRequest) error {
		a.RPCHeader = raft.RPCHeader{ProtocolVersion: 3, ID: []byte("n1"), Addr: []byte("here")}
		a.Term = 1
		return p.AppendEntries("n2", peer, &a, &raft.AppendEntriesResponse{})
	}
	entries := raft.AppendEntriesRequest{PrevLogEntry: 1, PrevLogTerm: 1, LeaderCommitIndex: 1}
	if err := appendEntries(entries); err == nil {
		t.Fatal("replicated to an unreachable peer")
	}
	held := make(chan error, 1)
	go func() { held <- appendEntries(entries) }()
	if err := appendEntries(raft.AppendEntriesRequest{}); err == nil {
		t.Fatal("a heartbeat reached an unreachable peer")
	}
	select {
	case err := <-held:
		t.Fatalf("replication to an unreachable peer ended: %v", err)
	case <-time.After(50 * time.Millisecond): // An attempt that is not blocked would fail within this time.
	}

	back := newTestTransport(listen(t, string(peer)))
	defer back.Close()
	ctx := t.Context()
	go func() {
		for {
			select {
			case rpc := <-back.Consumer():
				rpc.Respond(&raft.AppendEntriesResponse{Term: 1, Success: true}, nil)
			case <-ctx.Done():
				return
			}
		}
	}()
	for {
		err := appendEntries(raft.AppendEntriesRequest{})
		if err == nil {
			break
		}
		if !errors.Is(err, os.ErrDeadlineExceeded) { // A busy machine can exceed the RPC timeout.
			t.Fatalf("heartbeat to a peer that is back = %v", err)
		}
	}
	if err := <-held; err != nil {
		t.Errorf("replication to a peer that is back = %v", err)
	}
}

func listen(t *testing.T, addr string) net.Listener {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func newTestTransport(l net.Listener) *raft.NetworkTransport {
	return newTransport(newStreamLayer(l, l.Addr().String(), nil, nil), hclog.NewNullLogger())
}

// Pipelined replication can block forever; see newTransport.
func TestTransport_hasNoPipeline(t *testing.T) {
	t.Parallel()
	l := listen(t, "127.0.0.1:0")
	p := gatedTransport{gates: newGates(), disk: newDiskMonitor(), NetworkTransport: newTestTransport(l)}
	defer p.Close()
	pipeline, err := p.AppendEntriesPipeline("n2", raft.ServerAddress(l.Addr().String()))
	if !errors.Is(err, raft.ErrPipelineReplicationNotSupported) {
		t.Errorf("AppendEntriesPipeline() = %v, %v; want %v", pipeline, err, raft.ErrPipelineReplicationNotSupported)
	}
}

// Close also closes inbound connections, so that a peer cannot keep a goroutine running.
func TestTransport_closesInboundConnections(t *testing.T) {
	t.Parallel()
	l := listen(t, "127.0.0.1:0")
	s := newStreamLayer(l, l.Addr().String(), nil, nil)
	peer, err := new(net.Dialer).DialContext(t.Context(), "tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer peer.Close()
	accepted, err := s.Accept()
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := accepted.Read(make([]byte, 1)); !errors.Is(err, net.ErrClosed) {
		t.Errorf("read of an accepted connection after Close = %v, want %v", err, net.ErrClosed)
	}
	if _, err := s.Dial(raft.ServerAddress(l.Addr().String()), time.Second); err == nil {
		t.Error("Dial() after Close succeeded")
	}
}
