package client_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/xpd-platform/xpd/client"
)

// While all nodes are down, the circuit breaker lets about one call per half second wait for a node. All other calls
// return the default value immediately. Treatments are served again soon after the nodes recover.
func TestGiveUp(t *testing.T) {
	t.Parallel()
	for name, node := range map[string]refusingTransport{"nodes return 503": {status: 503, retryAfter: "1"}, "connection refused": {}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				node.until = time.Now().Add(5 * time.Second)
				testGiveUp(t, &node, node.until)
			})
		})
	}
	t.Run("nodes hang", func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			back := time.Now().Add(5 * time.Second)
			until := func(string) time.Duration {
				if left := time.Until(back); left > 0 {
					return forever
				}
				return 0
			}
			testGiveUp(t, &network{nodes: map[string]func(string) time.Duration{"a": until, "b": until, "c": until}}, back)
		})
	})
}

func testGiveUp(t *testing.T, nodes http.RoundTripper, back time.Time) {
	t.Helper()
	c, err := client.NewWith([]string{"http://a", "http://b", "http://c"}, client.Options{
		HTTP: &http.Client{Transport: nodes}, GiveUp: 200 * time.Millisecond,
	})
	if err != nil {
		t.Fatal(err)
	}
	var slow, served int
	for served == 0 && time.Since(back) < time.Minute {
		began := time.Now()
		got, err := c.Treatment(t.Context(), client.Unit{Type: "user", ID: "u1"}, "button")
		switch took := time.Since(began); {
		case err == nil:
			served++
		case !errors.Is(err, client.ErrUnavailable) || got.StringOr("colour", "blue") != "blue" || took > 200*time.Millisecond:
			t.Fatalf("Treatment() = %+v, %v after %s", got, err, took)
		case took > 0:
			slow++
		}
		time.Sleep(10 * time.Millisecond)
	}
	if late := time.Since(back); late < 0 || late > 800*time.Millisecond {
		t.Errorf("the first treatment was served %s after the nodes recovered", late)
	}
	if slow < 5 || slow > 10 {
		t.Errorf("%d calls waited in 5 s, want one in about half a second", slow)
	}
}

// One failure at the only address, which may be a load balancer, is repeated at once. An outage gets only a few more requests.
func TestGiveUp_repeatsAtTheOnlyAddress(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		status, failures, wantRequests int
		wantErr                        error
	}{
		"one failure": {503, 1, 2, nil},
		"outage":      {503, 100, 3, client.ErrUnavailable},
		"rate limit":  {429, 100, 1, client.ErrUnavailable},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				balancer := &flakyBalancer{status: tt.status, failures: tt.failures}
				c, err := client.NewWith([]string{"http://a"}, client.Options{HTTP: &http.Client{Transport: balancer}, GiveUp: 200 * time.Millisecond})
				if err != nil {
					t.Fatal(err)
				}
				if err := treatmentsCall(c)(t.Context()); !errors.Is(err, tt.wantErr) || balancer.requests != tt.wantRequests {
					t.Errorf("error = %v after %d requests, want %v after %d", err, balancer.requests, tt.wantErr, tt.wantRequests)
				}
			})
		})
	}
}

// flakyBalancer refuses its first requests with Retry-After.
type flakyBalancer struct{ status, failures, requests int }

func (b *flakyBalancer) RoundTrip(r *http.Request) (*http.Response, error) {
	if b.requests++; b.requests > b.failures {
		return newResponse(r, http.StatusOK, `{"treatments":[]}`), nil
	}
	refusal := newResponse(r, b.status, "")
	refusal.Header.Set("Retry-After", "1")
	return refusal, nil
}

// A single timeout does not open the circuit breaker while other calls succeed.
func TestGiveUp_isForAllNodes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		slow := func(path string) time.Duration {
			if strings.HasSuffix(path, "exposures") {
				return forever
			}
			return 0
		}
		n := &network{nodes: map[string]func(string) time.Duration{"a": slow, "b": slow, "c": slow}}
		c := n.client(t, client.Options{GiveUp: 200 * time.Millisecond})
		var lost sync.WaitGroup
		lost.Go(func() {
			if _, err := c.Expose(t.Context(), client.Unit{}, time.Time{}, "button"); !errors.Is(err, client.ErrUnavailable) {
				t.Errorf("Expose() = %v, want ErrUnavailable", err)
			}
		})
		time.Sleep(100 * time.Millisecond)
		took := timeCalls(t, 1, treatmentsCall(c))
		lost.Wait()
		if took = append(took, timeCalls(t, 3, treatmentsCall(c))...); slices.Max(took) > 0 {
			t.Errorf("the calls took %v, want no delay", took)
		}
	})
}

// withoutDatabase simulates a node during a database outage. It serves only the flag "killed" and hangs on other
// requests.
type withoutDatabase struct{}

func (withoutDatabase) RoundTrip(r *http.Request) (*http.Response, error) {
	if body, _ := io.ReadAll(r.Body); !strings.Contains(string(body), "killed") {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(`{"treatments":[],"values":{"killed":false}}`))}, nil
}

func TestGiveUp_sparesFlagsThatNeedNoDatabase(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, err := client.NewWith([]string{"http://a"}, client.Options{HTTP: &http.Client{Transport: withoutDatabase{}}, GiveUp: 200 * time.Millisecond})
		if err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		for range 3 {
			for flag, want := range map[string]bool{"tested": true, "killed": false} {
				a, err := c.Ask(t.Context(), client.Question{Unit: client.Unit{Type: "user", ID: "u1"}, Flags: []string{flag}})
				if a.BoolOr(flag, true) != want {
					t.Errorf("the flag %s is not %t: %v", flag, want, err)
				}
			}
		}
		if took := time.Since(began); took != 200*time.Millisecond {
			t.Errorf("the requests took %s, want one timeout", took)
		}
	})
}

// Cached treatments avoid repeated requests. During an outage, the client serves expired entries for up to 10 minutes.
func TestKeepTreatments(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := &cannedTransport{answers: map[string]string{"/v1/treatments": `{"treatments":[{"experiment":"button","values":{"colour":"green"}}]}`}}
		c := a.client(t, client.Options{KeepTreatments: time.Minute})
		wantTreatment := func(want int) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
			defer cancel()
			got, err := c.Treatment(ctx, client.Unit{Type: "user", ID: "u1"}, "button")
			if err != nil || got.StringOr("colour", "blue") != "green" || len(a.sent) != want {
				t.Errorf("Treatment() = %+v, %v after %d requests, want %d", got, err, len(a.sent), want)
			}
			clear(got.Values)
		}
		wantTreatment(1)
		wantTreatment(1)
		time.Sleep(time.Minute)
		wantTreatment(2)
		time.Sleep(time.Minute)
		a.down = true
		wantTreatment(2)
		time.Sleep(10 * time.Minute)
		if _, err := c.Treatments(cancelledContext(t), client.Unit{Type: "user", ID: "u1"}, "button"); err == nil {
			t.Error("the client served cached treatments that are older than 10 minutes")
		}
	})
}

func cancelledContext(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	return ctx
}
