package client_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
)

// stampNode stores events in memory. While isOlder is set, it rejects creation stamps as the first release does.
type stampNode struct {
	isOlder bool
	stored  []client.Event
	runs    []int // the run that each request for an exposure named
}

func (n *stampNode) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Path == "/v1/exposures" {
		return n.rejectRuns(r)
	}
	var in wire.EventsRequest
	var out wire.EventsResponse
	if r.URL.Path == "/v1/events" {
		if err := json.NewDecoder(r.Body).Decode(&in); err != nil {
			return nil, err
		}
	}
	for i, e := range in.Events {
		result := client.EventResult{ID: e.ID, Result: client.EventRejected, Field: fmt.Sprintf("events[%d].created_at", i), Reason: "there is no such field"}
		if !n.isOlder || e.CreatedAt.IsZero() {
			result, n.stored = client.EventResult{ID: e.ID, Result: experiment.EventAccepted}, append(n.stored, e)
		}
		out.Results = append(out.Results, result)
	}
	w := httptest.NewRecorder()
	err := json.NewEncoder(w).Encode(out)
	return w.Result(), err
}

// rejectRuns confirms an exposure unless it names a run, as an older node does.
func (n *stampNode) rejectRuns(r *http.Request) (*http.Response, error) {
	var in wire.ExposuresRequest
	err := json.NewDecoder(r.Body).Decode(&in)
	w := httptest.NewRecorder()
	if n.runs = append(n.runs, in.Runs["button"]); in.Runs == nil {
		fmt.Fprint(w, `{"exposures":[{"experiment":"button","result":"confirmed","exposed_at":"2000-01-01T00:00:00Z"}]}`)
	} else {
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprint(w, `{"type":"/problems/unknown-field","title":"unknown","status":400,"field":"runs"}`)
	}
	return w.Result(), err
}

func TestRecorder_runsToOlderNode(t *testing.T) {
	t.Parallel()
	n := new(stampNode)
	r := client.NewRecorder(newStampClient(t, n), client.RecorderOptions{})
	err := r.Expose(view.Unit, client.Treatment{Experiment: "button", Reason: experiment.ReasonAssigned, Run: 3})
	if err = errors.Join(err, r.Close(t.Context())); err != nil || fmt.Sprint(n.runs) != "[3 0]" {
		t.Errorf("the requests named the runs %v, %v; want run 3 and then none", n.runs, err)
	}
}

func newStampClient(t *testing.T, n *stampNode) *client.Client {
	t.Helper()
	c, err := client.NewWith([]string{"http://127.0.0.1:1"}, client.Options{HTTP: &http.Client{Transport: n}, Strict: true})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// The stamps increase although the test's clock stands still. An older node gets the same events without stamps.
func TestRecorder_stampsEvents(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := &stampNode{isOlder: true}
		r := client.NewRecorder(newStampClient(t, n), client.RecorderOptions{})
		record := func(events ...client.Event) {
			t.Helper()
			for _, e := range events {
				if err := r.Record(e); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(time.Minute)
			synctest.Wait()
		}
		record(view, view)
		n.isOlder = false
		now, relayed := time.Now(), view
		relayed.CreatedAt = now.Add(-time.Hour)
		record(view, view, relayed)
		want := []time.Time{{}, {}, now, now.Add(time.Microsecond), relayed.CreatedAt}
		if err := r.Close(t.Context()); err != nil || len(n.stored) != len(want) {
			t.Fatalf("Close() = %v with %d events, want %d", err, len(n.stored), len(want))
		}
		for i, e := range n.stored {
			if !e.CreatedAt.Equal(want[i]) || e.Type != view.Type || !want[i].IsZero() && e.OccurredAt.After(want[i]) {
				t.Errorf("event %d is %+v, want the stamp %s", i, e, want[i])
			}
		}
	})
}

func TestClient_Record_stampToOlderNode(t *testing.T) {
	t.Parallel()
	n, e := &stampNode{isOlder: true}, view
	e.CreatedAt = time.Now()
	results, err := newStampClient(t, n).Record(t.Context(), []client.Event{e})
	if err != nil || len(n.stored) != 1 || results[0].Result != experiment.EventAccepted {
		t.Errorf("Record() = %+v, %v with %d stored events, want one accepted event", results, err, len(n.stored))
	}
}
