package client_test

import (
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/report/content"
)

// slowReports simulates the timing of a node that has a stored report and takes long to recompute it.
type slowReports struct {
	takes           time.Duration
	stored, started time.Time // started is zero while nothing is being computed
	computations    int
}

func (n *slowReports) RoundTrip(req *http.Request) (*http.Response, error) {
	const requestWait = 30 * time.Second
	finish := func() {
		if !n.started.IsZero() && time.Since(n.started) >= n.takes {
			n.stored, n.started = n.started, time.Time{}
		}
	}
	if finish(); req.URL.Query().Has("afresh") {
		if n.started.IsZero() {
			n.started = time.Now()
			n.computations++
		}
		time.Sleep(min(requestWait, n.takes-time.Since(n.started)))
		if finish(); !n.started.IsZero() {
			return newResponse(req, http.StatusServiceUnavailable, `{"type": "/problems/computing", "title": "Computing"}`), nil
		}
	}
	return newResponse(req, http.StatusOK, fmt.Sprintf(`{"engine": "duckdb", "generated_at": %q, "watermark": %q}`, time.Now().Format(time.RFC3339Nano), n.stored.Format(time.RFC3339Nano))), nil
}

func TestReportWith_recomputesOnce(t *testing.T) {
	t.Parallel()
	for takes, wantProgress := range map[time.Duration]int{ //nolint:exhaustive // a duration is not an enum
		5 * time.Second:                   0,
		30*time.Second + time.Millisecond: 1, // ends between two requests
		100 * time.Second:                 3,
	} {
		synctest.Test(t, func(t *testing.T) {
			began, progress := time.Now(), 0
			node := &slowReports{takes: takes, stored: began.Add(-time.Second)}
			c, err := client.NewWith([]string{"http://a"}, client.Options{HTTP: &http.Client{Transport: node}, HedgeAfter: -1})
			if err != nil {
				t.Fatal(err)
			}
			ctx := client.WithComputing(t.Context(), func(*client.Problem) {
				if progress++; progress > wantProgress {
					t.Fatalf("%s: the client is still waiting after %d computations", takes, node.computations)
				}
			})
			r, err := c.ReportWith(ctx, "button", content.Settings{Afresh: true})
			if err != nil || !r.Watermark.Equal(began) || node.computations != 1 || progress != wantProgress {
				t.Errorf("%s: got the result of %s and %v, after %d computations and %d progress calls", takes, r.Watermark, err, node.computations, progress)
			}
		})
	}
}

func TestReportWith_rejectsAnEarlierRecomputation(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		node := &slowReports{takes: 50 * time.Second, started: began.Add(-40 * time.Second)}
		c, err := client.NewWith([]string{"http://a"}, client.Options{HTTP: &http.Client{Transport: node}, HedgeAfter: -1})
		if err != nil {
			t.Fatal(err)
		}
		if r, err := c.ReportWith(t.Context(), "button", content.Settings{Afresh: true}); err != nil || r.Watermark.Before(began) {
			t.Errorf("a request at %s got the result of %s and %v", began, r.Watermark, err)
		}
	})
}
