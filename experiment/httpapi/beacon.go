package httpapi

import (
	"net/http"
	"strings"
)

// allowBeacons wraps the guard (access check) of a route that browsers may call with navigator.sendBeacon. A beacon sends JSON as
// text/plain and cannot set headers, so the wrapped guard also accepts the token from the URL.
func (s *server) allowBeacons(guard func(http.Handler) http.Handler) func(http.Handler) http.Handler {
	return func(next http.Handler) http.Handler {
		guarded := s.Guard.AllowQueryToken(guard)(next)
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Origin") != "" && strings.HasPrefix(r.Header.Get("Content-Type"), "text/plain") {
				r.Header.Set("Content-Type", "application/json")
			}
			guarded.ServeHTTP(w, r)
		})
	}
}
