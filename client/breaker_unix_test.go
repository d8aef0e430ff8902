//go:build unix

package client_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
)

// stallingTransport suspends the whole process during the first request, for longer than that request's timeout. A retry can
// start before the overdue timer fires, so requests fail until the test sets resumed.
type stallingTransport struct {
	t                *testing.T
	stalled, resumed atomic.Bool
}

func (s *stallingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if s.resumed.Load() {
		return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(`{"treatments":[]}`))}, nil
	}
	if !s.stalled.Swap(true) {
		if err := exec.CommandContext(context.WithoutCancel(r.Context()), "sh", "-c", "kill -STOP $0; sleep 1; kill -CONT $0", strconv.Itoa(os.Getpid())).Run(); err != nil {
			s.t.Error(err)
		}
	}
	<-r.Context().Done()
	return nil, errors.New("the request was not written in time")
}

func TestGiveUp_ignoresAStallOfTheProcess(t *testing.T) {
	t.Parallel()
	if os.Getenv("XPD_TEST_STALL") == "" { // The stall must not affect the other tests.
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), "XPD_TEST_STALL=1")
		if output, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%v:\n%s", err, output)
		}
		return
	}
	transport := &stallingTransport{t: t}
	c, err := client.NewWith([]string{"http://a"}, client.Options{
		HTTP: &http.Client{Transport: transport}, GiveUp: 500 * time.Millisecond, HedgeAfter: -1,
	})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Treatments(t.Context(), client.Unit{Type: "user", ID: "ann"}); !errors.Is(err, client.ErrUnavailable) {
		t.Errorf("during the stall, Treatments() = %v, want ErrUnavailable", err)
	}
	transport.resumed.Store(true)
	if _, err := c.Treatments(t.Context(), client.Unit{Type: "user", ID: "bob"}); err != nil {
		t.Errorf("after the stall, Treatments() = %v", err)
	}
}
