package httpapi

import (
	"net/http"
	"strings"
)

// beacons is guard for a route that pages may call by navigator.sendBeacon, which sends its JSON
// as text and can set no header: the token stands in the address.
func (s *server) beacons(guard func(http.Handler) http.Handler) func(http.Handler) http.Handler {
	return func(next http.Handler) http.Handler {
		guarded := s.Guard.OrByAddress(guard)(next)
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Origin") != "" && strings.HasPrefix(r.Header.Get("Content-Type"), "text/plain") {
				r.Header.Set("Content-Type", "application/json")
			}
			guarded.ServeHTTP(w, r)
		})
	}
}
