package daemon

import (
	"net/http"
	"slices"
	"testing"
	"time"
)

func TestWritePaths_includeInternalErrorsOutsideTheQueues(t *testing.T) {
	t.Parallel()
	d, now := newDaemon(t), time.Now()
	expect := func(want ...string) {
		t.Helper()
		var failing []string
		for _, p := range d.listWritePaths() {
			if p.KeepsFailing(now) {
				failing = append(failing, p.purpose)
			}
		}
		if !slices.Equal(failing, want) {
			t.Errorf("the API fails to %q, want %q", failing, want)
		}
	}
	for _, ago := range []time.Duration{20 * time.Second, 10 * time.Second, 0} {
		d.requestStats.observe("/v1/decisions", http.StatusInternalServerError, now.Add(-ago), 0)
		d.requestStats.observe("/v1/decisions", http.StatusBadRequest, now.Add(-ago), 0)
		d.requestStats.observe("/v1/events", http.StatusBadRequest, now.Add(-ago), 0)
		d.requestStats.observe("/v1/treatments", http.StatusOK, now.Add(-ago), 0)
	}
	expect("serve /v1/decisions")
	d.requestStats.observe("/v1/decisions", http.StatusOK, now, 0)
	expect()
}
