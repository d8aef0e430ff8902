package command

import (
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"
)

// changeNoticeDelay is longer than an ordinary Raft election.
const changeNoticeDelay = 3 * time.Second

// ChangeTransport observes the requests that can change the cluster. The client repeats such a request until a Raft leader
// accepts it, which can last as long as the command's timeout, so the transport tells the user about the wait.
type ChangeTransport struct {
	Base http.RoundTripper
	Err  io.Writer

	mu           sync.Mutex
	hasSent      bool
	failingSince time.Time // zero if the last request was served
	hasNotified  bool
}

// RoundTrip sends the request.
func (t *ChangeTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := t.Base.RoundTrip(r)
	if r.Method == http.MethodGet {
		return resp, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	switch t.hasSent = true; {
	case err == nil && resp.StatusCode != http.StatusServiceUnavailable:
		t.failingSince = time.Time{}
	case t.failingSince.IsZero():
		t.failingSince = time.Now()
	case time.Since(t.failingSince) >= changeNoticeDelay && !t.hasNotified:
		t.hasNotified = true
		fmt.Fprintln(t.Err, "waiting for the cluster to accept the request; pgctl why shows the cause")
	}
	return resp, err
}

// HasSent reports whether any request may have changed the cluster.
func (t *ChangeTransport) HasSent() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.hasSent
}
