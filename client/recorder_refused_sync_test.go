package client_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/clienttest"
	"github.com/xpd-platform/xpd/experiment"
)

// balancer simulates a load balancer in front of an in-memory xpd. If status returns a nonzero code, the balancer
// responds with that code instead of forwarding the request.
type balancer struct {
	*clienttest.Service

	status func(host string, body []byte) int
}

func (b balancer) RoundTrip(r *http.Request) (*http.Response, error) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	if status := b.status(r.URL.Host, body); status != 0 {
		return newResponse(r, status, "<html>no</html>"), nil
	}
	w, passed := httptest.NewRecorder(), r.Clone(r.Context())
	passed.Body = io.NopCloser(bytes.NewReader(body))
	b.ServeHTTP(w, passed)
	return w.Result(), nil
}

func (b balancer) client(t *testing.T, urls ...string) *client.Client {
	t.Helper()
	c, err := client.New(append([]string{"http://a"}, urls...), &http.Client{Transport: b})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func recordViews(t *testing.T, r *client.Recorder, n int) {
	t.Helper()
	for range n {
		if err := r.Record(view); err != nil {
			t.Fatal(err)
		}
	}
}

func closeWithTimeout(t *testing.T, r *client.Recorder) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	return r.Close(ctx)
}

// A temporary refusal of all requests does not mean that the events are invalid, so the Recorder keeps them and
// retries.
func TestRecorder_waitsOutRefusals(t *testing.T) {
	t.Parallel()
	for _, status := range []int{200, 302, 400, 401, 403, 404, 408, 429, 500, 502, 504, 520} {
		t.Run(fmt.Sprint(status), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				recovery := time.Now().Add(2 * time.Minute)
				b := balancer{clienttest.New(), func(string, []byte) int {
					if time.Now().Before(recovery) {
						return status
					}
					return 0
				}}
				r := client.NewRecorder(b.client(t), client.RecorderOptions{})
				recordViews(t, r, 100)
				time.Sleep(time.Until(recovery))
				if err := closeWithTimeout(t, r); err != nil || len(b.Events()) != 100 {
					t.Errorf("Close() = %v with %d events stored, want 100", err, len(b.Events()))
				}
			})
		})
	}
}

// eventsForbidden simulates an xpd that rejects events because the token does not have the ingest role.
type eventsForbidden struct{ balancer }

func (s eventsForbidden) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Path != "/v1/events" {
		return s.balancer.RoundTrip(r)
	}
	refusal := newResponse(r, http.StatusForbidden, `{"type": "`+client.ProblemForbidden+`", "title": "No", "detail": "needs one of: ingest"}`)
	refusal.Header.Set("Content-Type", "application/problem+json")
	return refusal, nil
}

func TestRecorder_forbiddenEventsDoNotBlockExposures(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := clienttest.New()
		s.Assign("button", "green", nil)
		c, err := client.New([]string{"http://a"}, &http.Client{Transport: eventsForbidden{balancer{s, func(string, []byte) int { return 0 }}}})
		if err != nil {
			t.Fatal(err)
		}
		var log strings.Builder
		r := client.NewRecorder(c, client.RecorderOptions{Logger: slog.New(slog.NewTextHandler(&log, nil))})
		recordViews(t, r, 1)
		for i := range 500 {
			u := client.Unit{Type: "user", ID: fmt.Sprint("u", i)}
			seen, err := c.Treatment(t.Context(), u, "button")
			if err := errors.Join(err, r.Expose(u, seen)); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(3 * time.Second)
		if r.Waiting() != 1 {
			t.Errorf("%d entries are queued, want only the event", r.Waiting())
		}
		if err := closeWithTimeout(t, r); !strings.Contains(fmt.Sprint(err), "ingest") || strings.Count(log.String(), "event delivery failed") != 1 {
			t.Errorf("Close() = %v after:\n%s", err, &log)
		}
	})
}

// Node a responds with 401, like a node that has not yet received a new token.
func TestRecorder_avoidsRefusingNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := balancer{clienttest.New(), func(host string, _ []byte) int { return map[string]int{"a": 401}[host] }}
		r := client.NewRecorder(b.client(t, "http://b"), client.RecorderOptions{})
		recordViews(t, r, 3)
		if err := closeWithTimeout(t, r); err != nil || len(b.Events()) != 3 {
			t.Errorf("Close() = %v with %d events stored, want 3", err, len(b.Events()))
		}
	})
}

// A proxy rejects large bodies and bodies that contain "select". The Recorder splits the batch, loses only the
// offending event, and preserves the order.
func TestRecorder_bisectsRejectedBatch(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := balancer{clienttest.New(), func(_ string, body []byte) int {
			switch {
			case len(body) > 4000:
				return http.StatusRequestEntityTooLarge
			case bytes.Contains(body, []byte("select")):
				return http.StatusBadRequest
			}
			return 0
		}}
		var lost []client.Event
		r := client.NewRecorder(b.client(t), client.RecorderOptions{Lost: func(e []client.Event, _ error) { lost = append(lost, e...) }})
		for i := range 100 {
			e := view
			if e.Value = new(float64(i)); i == 37 {
				e.Type = "select"
			}
			if err := r.Record(e); err != nil {
				t.Fatal(err)
			}
		}
		err := closeWithTimeout(t, r)
		stored := b.Events()
		if !strings.Contains(fmt.Sprint(err), "400") || len(stored) != 99 || len(lost) != 1 || lost[0].Type != "select" {
			t.Fatalf("Close() = %v with %d events stored and %d lost, want all but one", err, len(stored), len(lost))
		}
		for i := range 98 {
			if *stored[i].Value > *stored[i+1].Value {
				t.Errorf("event %v was stored before %v", *stored[i].Value, *stored[i+1].Value)
			}
		}
	})
}

// Record returns an error for an invalid event immediately, and other events are not affected.
func TestRecorder_validatesInput(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := clienttest.New()
		r := client.NewRecorder(s.Client(client.Options{}), client.RecorderOptions{})
		huge := strings.Repeat("a", 1<<20)
		for field, spoil := range map[string]func(*client.Event){
			"value":       func(e *client.Event) { e.Value = new(math.NaN()) },
			"occurred_at": func(e *client.Event) { e.OccurredAt = time.Date(12026, 1, 1, 0, 0, 0, 0, time.UTC) },
			"id":          func(e *client.Event) { e.ID = huge },
			"type":        func(e *client.Event) { e.Type = huge },
			"unit.id":     func(e *client.Event) { e.Unit.ID = "undefined" },
			"items_total": func(e *client.Event) { e.Type = "purchase" },
		} {
			e := view
			spoil(&e)
			recordViews(t, r, 10)
			if bad, ok := errors.AsType[*experiment.InvalidError](r.Record(e)); !ok || bad.Field != field {
				t.Errorf("Record() with a bad %s = %v", field, bad)
			}
		}
		// One property is too long, and the application reuses the map after Record returns.
		e := view
		e.Properties = map[string]experiment.Value{"page": experiment.StringValue("cart"), "address": experiment.StringValue(huge)}
		if err := r.Record(e); err != nil {
			t.Error(err)
		}
		e.Properties["page"] = experiment.StringValue("home")
		err := closeWithTimeout(t, r)
		stored := s.Events()
		if err != nil || len(stored) != 61 || len(stored[60].Properties) != 1 || stored[60].Properties["page"].Any() != "cart" {
			t.Errorf("Close() = %v with %d events stored, want 61, the last as it was recorded", err, len(stored))
		}
	})
}

// A treatment request is retried when the error comes from a load balancer and not from xpd.
func TestCall_retriesLoadBalancerErrors(t *testing.T) {
	t.Parallel()
	for _, status := range []int{408, 429, 500, 504, 520} {
		synctest.Test(t, func(t *testing.T) {
			var asked atomic.Int64
			b := balancer{clienttest.New(), func(string, []byte) int { return map[int64]int{1: status}[asked.Add(1)] }}
			if err := treatmentsCall(b.client(t))(t.Context()); err != nil {
				t.Errorf("after one %d: %v", status, err)
			}
		})
	}
}
