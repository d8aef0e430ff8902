package client_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"testing"
	"testing/synctest"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/clienttest"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// Two users sign in on each device, while half of the requests fail. Each device must belong to its first user.
func TestRecorder_QueueAlias_keepsOrderThroughFailures(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const devices = 100
		user := func(name string, n int) client.Unit { return client.Unit{Type: "user", ID: fmt.Sprint(name, n)} }
		random := make(chan *rand.Rand, 1)
		random <- rand.New(rand.NewPCG(97, 0))
		delivered := 0
		b := balancer{clienttest.New(), func(_ string, body []byte) int {
			r := <-random
			defer func() { random <- r }()
			if bytes.Contains(body, []byte("merged_at")) && r.IntN(2) == 0 {
				return http.StatusBadGateway
			}
			delivered++
			return 0
		}}
		r := client.NewRecorder(b.client(t), client.RecorderOptions{Logger: slog.New(slog.DiscardHandler)})
		for n := range devices {
			testkit.NoError(t, r.QueueAlias(user("device", n), user("first", n)))
			testkit.NoError(t, r.QueueAlias(user("device", n), user("second", n)))
		}
		if err := r.QueueAlias(user("device", 0), client.Unit{Type: "company", ID: "acme"}); err == nil {
			t.Error("QueueAlias() of two unit types = nil, want an error")
		}
		testkit.NoError(t, r.Flush(t.Context()))
		if s := r.Stats(); s.Merges != 0 || s.MergeConflicts != devices || s.Lost != 0 {
			t.Errorf("Stats() = %+v, want %d conflicts and nothing queued or lost", s, devices)
		}
		if delivered != 2*devices { // Repeating a conflict would block the other queues.
			t.Errorf("the service received %d requests, want each of the %d merges once", delivered, 2*devices)
		}
		testkit.NoError(t, closeWithTimeout(t, r))
		for n := range devices {
			c := b.Client(client.Options{})
			if c.Alias(t.Context(), user("device", n), user("second", n)) == nil || c.Alias(t.Context(), user("device", n), user("first", n)) != nil {
				t.Errorf("device %d does not belong to its first user", n)
			}
		}
	})
}
