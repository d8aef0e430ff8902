package client_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/clienttest"
)

var view = client.Event{Unit: client.Unit{Type: "user", ID: "u1"}, Type: "page_view"}

// The Recorder sends events in the background and retries during an outage. Each event is stored once.
func TestRecorder_sendsInTheBackground(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := clienttest.New()
		r := client.NewRecorder(s.Client(client.Options{GiveUp: 100 * time.Millisecond}), client.RecorderOptions{})
		record := func(n int) {
			t.Helper()
			for range n {
				if err := r.Record(view); err != nil {
					t.Fatal(err)
				}
			}
		}
		record(3)
		time.Sleep(1100 * time.Millisecond)
		if n := len(s.Events()); n != 3 {
			t.Errorf("%d events after a second, want 3", n)
		}
		s.SetDown(true)
		record(1000)
		time.Sleep(time.Minute)
		record(1000)
		s.SetDown(false)
		time.Sleep(3 * time.Second)
		if n := len(s.Events()); n != 2003 {
			t.Errorf("%d events after an outage, want 2003", n)
		}
		record(500)
		if err := r.Close(t.Context()); err != nil || len(s.Events()) != 2503 {
			t.Errorf("Close() = %v with %d events, want 2503", err, len(s.Events()))
		}
		if err := r.Record(view); err == nil || r.Close(t.Context()) != nil {
			t.Error("a closed recorder accepted an event, or failed to close again")
		}
	})
}

// Every lost event is reported, either by an error from Record or through the Lost callback.
func TestRecorder_reportsLosses(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := clienttest.New()
		var lost []string
		r := client.NewRecorder(s.Client(client.Options{}), client.RecorderOptions{Room: 5, Lost: func(events []client.Event, why error) {
			for _, e := range events {
				lost = append(lost, e.Type)
			}
			if why == nil {
				t.Error("Lost was called without an error")
			}
		}})
		add := func(kind string) error {
			e := view
			e.Type = kind
			return r.Record(e)
		}
		if err := errors.Join(add("page_view"), add("cart")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(1100 * time.Millisecond)
		s.SetDown(true)
		for range 5 {
			if err := add("late"); err != nil {
				t.Fatal(err)
			}
		}
		if err := add("more"); !errors.Is(err, client.ErrFull) {
			t.Errorf("Record() = %v, want ErrFull", err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err := r.Close(ctx)
		if got := strings.Join(lost, ","); err == nil || got != "late,late,late,late,late" {
			t.Errorf("Close() = %v, lost %s", err, got)
		}
	})
}

// Exposures are queued like events, and keep the time at which the unit saw the treatment.
func TestRecorder_exposes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := clienttest.New()
		s.Assign("button", "green", nil)
		c := s.Client(client.Options{GiveUp: 100 * time.Millisecond})
		var lost []string
		r := client.NewRecorder(c, client.RecorderOptions{LostExposure: func(_ client.Unit, key string, _ error) { lost = append(lost, key) }})
		button, err := c.Treatment(t.Context(), view.Unit, "button")
		if err != nil {
			t.Fatal(err)
		}
		s.SetDown(true)
		unanswered, _ := c.Treatment(t.Context(), view.Unit, "banner")
		again, gone, seen := button, button, time.Now()
		again.Run, gone.Experiment = 2, "gone"
		for i, tt := range []struct {
			seen    client.Treatment
			waiting int
		}{{unanswered, 0}, {button, 1}, {button, 1}, {again, 2}, {gone, 3}} {
			if err := r.Expose(view.Unit, tt.seen); err != nil || r.Waiting() != tt.waiting {
				t.Errorf("Expose() %d = %v and %d entries are queued, want %d", i, err, r.Waiting(), tt.waiting)
			}
		}
		time.Sleep(time.Minute)
		s.SetDown(false)
		if err := r.Close(t.Context()); err == nil || strings.Join(lost, ",") != "gone" {
			t.Errorf("Close() = %v, lost %v, want the exposure of the unknown experiment", err, lost)
		}
		got, err := c.Expose(t.Context(), view.Unit, time.Time{}, "button")
		if err != nil || !got[0].ExposedAt.Equal(seen) {
			t.Errorf("Expose() = %+v, %v, want it exposed since %s", got, err, seen)
		}
	})
}

func TestRecorder_generatesTimeOrderedIDs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := clienttest.New()
		r := client.NewRecorder(s.Client(client.Options{}), client.RecorderOptions{})
		for range 20 {
			recordViews(t, r, 1)
			time.Sleep(time.Millisecond)
		}
		if err := closeWithTimeout(t, r); err != nil || len(s.Events()) != 20 {
			t.Fatalf("Close() = %v with %d events, want 20", err, len(s.Events()))
		}
		previous := ""
		for _, e := range s.Events() {
			if e.ID <= previous || e.ID[14] != '7' {
				t.Errorf("%s follows %s, want ascending UUIDs of version 7", e.ID, previous)
			}
			previous = e.ID
		}
	})
}
