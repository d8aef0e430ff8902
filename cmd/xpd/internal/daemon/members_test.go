package daemon

import (
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Unreachable nodes delay neither another node's response nor the reaction to a new cluster state.
func TestDaemon_wasRemoved(t *testing.T) {
	t.Parallel()
	hang, asked := make(chan struct{}), make(chan struct{}, 9)
	lost := func(http.ResponseWriter, *http.Request) {
		asked <- struct{}{}
		<-hang
	}
	knows := func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(pgcluster.Identity{
			Node: "n5", Cluster: "7", Applied: 9, Members: []pgcluster.NodeID{"n2", "n3", "n4", "n5"},
		})
	}
	s := failover.State{SystemID: "7", Members: []pgcluster.Member{{ID: "n1"}}}
	for _, id := range []pgcluster.NodeID{"n2", "n3", "n4"} {
		s.Members = append(s.Members, startPeer(t, id, lost))
	}
	t.Cleanup(func() { close(hang) }) // runs before the servers close, because Close waits for the handlers
	d := &daemon{Options: Options{Node: "n1"}, nodes: client.NewNodeClient(nil, "token", nil)}

	changed := make(chan struct{})
	go func() {
		for range 3 { // The requests are concurrent, so all three arrive although none is answered.
			<-asked
		}
		close(changed)
	}()
	if d.queryPeersForRemoval(t.Context(), s, 9, changed) {
		t.Error("the node counts as removed, although no peer reports its removal")
	}
	if d.wasRemoved(t.Context(), s, 9, nil) { // The call must return although no peer responds.
		t.Error("the node counts as removed, although no peer responds")
	}
	s.Members = append(s.Members, startPeer(t, "n5", knows))
	if !d.queryPeersForRemoval(t.Context(), s, 9, nil) {
		t.Error("the node does not count as removed, although a peer reports its removal")
	}
}

// startPeer returns a member whose HTTP port is served by h until the test ends.
func startPeer(t *testing.T, id pgcluster.NodeID, h http.HandlerFunc) pgcluster.Member {
	t.Helper()
	srv := httptest.NewServer(h)
	t.Cleanup(srv.Close)
	host, text, err := net.SplitHostPort(srv.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	port, err := strconv.Atoi(text)
	if err != nil {
		t.Fatal(err)
	}
	return pgcluster.Member{ID: id, Host: host, HTTPPort: port}
}
