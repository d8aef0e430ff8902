package raftstore

import (
	"testing"

	"github.com/hashicorp/raft"
)

// A node that has taken over another member's address must not vote in that member's name.
func TestAddressedTransport_rejectsResponseFromWrongNode(t *testing.T) {
	t.Parallel()
	n3, own := newTestTransport(listen(t, "127.0.0.1:0")), newTestTransport(listen(t, "127.0.0.1:0"))
	defer n3.Close()
	defer own.Close()
	defer own.CloseStreams()
	go func() {
		for range 2 {
			rpc := <-n3.Consumer()
			rpc.Respond(&raft.RequestVoteResponse{RPCHeader: raft.RPCHeader{ID: []byte("n3")}, Granted: true}, nil)
		}
	}()
	a := addressedTransport{gatedTransport{NetworkTransport: own}, &addrOverrides{}}
	for _, id := range []raft.ServerID{"n2", "n3"} {
		if err := a.RequestVote(id, n3.LocalAddr(), &raft.RequestVoteRequest{}, &raft.RequestVoteResponse{}); (err == nil) != (id == "n3") {
			t.Errorf("a vote request for %s, to which n3 responds: %v", id, err)
		}
	}
}
