package main

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/xpd-platform/xpd/client"
)

// pgctl knows only the address of the node that it removes. That node stops responding before it has reported its own removal.
func TestNodeRemove_throughTheRemovedNode(t *testing.T) {
	t.Parallel()
	respond := func(w http.ResponseWriter, body any) {
		if err := json.NewEncoder(w).Encode(body); err != nil {
			panic(http.ErrAbortHandler)
		}
	}
	remaining := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		respond(w, client.Cluster{SeenBy: "n1", Leader: "n1", Confirmed: true, Members: []client.ClusterMember{{ID: "n1", HTTP: r.Host}}})
	}))
	defer remaining.Close()
	var isLeaving, isGone atomic.Bool
	removed := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			isLeaving.Store(true)
			respond(w, struct{}{})
			return
		}
		if isGone.Swap(isLeaving.Load()) {
			panic(http.ErrAbortHandler)
		}
		members := []client.ClusterMember{{ID: "n1", HTTP: remaining.Listener.Addr().String()}, {ID: "n2", HTTP: r.Host}}
		respond(w, client.Cluster{SeenBy: "n2", Leader: "n1", Confirmed: true, Members: members})
	}))
	defer removed.Close()

	const command = "node remove n2 --yes --timeout 30s"
	if got := pgctl(t.Context(), removed.URL, strings.NewReader(""), strings.Fields(command)...); got.code != 0 || !strings.Contains(got.out, "n2 was removed") {
		t.Error(got.transcript(command))
	}
}
