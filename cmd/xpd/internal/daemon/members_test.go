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

// Neither the answer of one node nor a new state waits for nodes that are lost.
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
		s.Members = append(s.Members, serve(t, id, lost))
	}
	t.Cleanup(func() { close(hang) }) // before the servers are closed, which wait
	d := &daemon{Options: Options{Node: "n1"}, nodes: client.NewNodeClient(nil, "token", nil)}

	changed := make(chan struct{})
	go func() {
		for range 3 { // all at once: the first has not answered when the last is asked
			<-asked
		}
		close(changed)
	}()
	if d.queryPeersForRemoval(t.Context(), s, 9, changed) {
		t.Error("removed, though nobody says so")
	}
	if d.wasRemoved(t.Context(), s, 9, nil) { // which ends, though nobody answers
		t.Error("removed, though nobody answers")
	}
	s.Members = append(s.Members, serve(t, "n5", knows))
	if !d.queryPeersForRemoval(t.Context(), s, 9, nil) {
		t.Error("not removed, though a node says so")
	}
}

// serve returns a member whose xpd answers by h until the test ends.
func serve(t *testing.T, id pgcluster.NodeID, h http.HandlerFunc) pgcluster.Member {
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
