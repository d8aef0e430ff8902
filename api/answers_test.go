package api_test

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/internal/dbtrace"
)

// countingListener counts the writes on the connections that it accepts.
type countingListener struct {
	net.Listener

	writes *atomic.Int64
}

type countingConn struct {
	net.Conn

	writes *atomic.Int64
}

func (l countingListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return countingConn{c, l.writes}, err
}

func (c countingConn) Write(b []byte) (int, error) {
	c.writes.Add(1)
	return c.Conn.Write(b)
}

// Latency-sensitive responses are sent in a single write, so that no part of a response waits for the TCP
// acknowledgement of an earlier part.
func TestResponses_useOneWrite(t *testing.T) {
	t.Parallel()
	var writes atomic.Int64
	server := httptest.NewUnstartedServer(apitest.Serve(t, apitest.NewDB(t)).Routes)
	server.Listener = countingListener{server.Listener, &writes}
	server.Start()
	t.Cleanup(server.Close)
	const unit = `"unit": {"type": "user", "id": "u1"}`
	for _, tt := range []struct{ path, body, want string }{
		{"/v1/layers", `{"key": "page", "unit_type": "user"}`, "page"},
		{"/v1/experiments", `{"key": "button", "layer": "page", "slots": [{"from": 0, "to": 10000}],
			"treatments": [{"key": "blue", "control": true, "weight": 1}, {"key": "green", "weight": 1}]}`, "draft"},
		{"/v1/experiments/button/start", `{}`, "running"},
		{"/v1/treatments", `{` + unit + `}`, "assigned"},
		{"/v1/treatments", `{}`, "unit"},
		{"/v1/exposures", `{` + unit + `, "experiments": ["button"]}`, "confirmed"},
		{"/v1/events", `{"events": [{"id": "7c9e6679-7425-40de-944b-e07fc1f90ae7", ` + unit + `, "type": "view"}]}`, `"accepted":1`},
		{"/ofrep/v1/evaluate/flags", `{"context": {"targetingKey": "u1"}}`, "button"},
	} {
		writes.Store(0)
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, server.URL+tt.path, strings.NewReader(tt.body))
		if err != nil {
			t.Fatal(err)
		}
		req.Header = http.Header{"Content-Type": {"application/json"}, dbtrace.TimingHeader: {"1"}}
		resp, err := server.Client().Do(req)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		if err != nil || !strings.Contains(string(body), tt.want) || writes.Load() != 1 {
			t.Errorf("%s: %s, %v in %d writes; want %s in one", tt.path, body, err, writes.Load(), tt.want)
		}
		if timing, ok := dbtrace.ParseTiming(resp.Header.Get("Server-Timing")); tt.want == "assigned" && (!ok || timing.Database <= 0 || timing.Database > timing.Total) {
			t.Errorf("Server-Timing of a new unit: %q, want a part of its time in the database", resp.Header.Get("Server-Timing"))
		}
	}
}
