package httpapi

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// A segment's list of units has a higher body size limit than other requests.
func TestLimitBodies(t *testing.T) {
	t.Parallel()
	h := limitBodies(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, err := io.Copy(io.Discard, r.Body); err != nil {
			w.WriteHeader(http.StatusTeapot)
		}
	}))
	for path, want := range map[string]int{"/v1/segments/staff/units": 200, "/v1/segments/staff": 413} {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPut, path, strings.NewReader(strings.Repeat("u", maxBatchBody+1))))
		if w.Code != want {
			t.Errorf("a long body for %s: status %d, want %d", path, w.Code, want)
		}
	}
}
