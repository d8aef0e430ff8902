package httpapi

import (
	"net/http"
	"strings"

	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/problem"
)

// beacons is guard for a route that pages may call by navigator.sendBeacon, which sends its JSON
// as text and can set no header: the token stands in the address.
func (s *server) beacons(guard func(http.Handler) http.Handler) func(http.Handler) http.Handler {
	return func(next http.Handler) http.Handler {
		usual := guard(next)
		ofPages := guard(s.handle(func(w http.ResponseWriter, r *http.Request) error {
			if p, _ := access.PrincipalOf(r.Context()); p.Name != "" && p.Page == nil {
				return &problem.Problem{
					Kind: access.Forbidden(), Field: "token",
					Detail: "must be a signed id or have no role but page, since proxies log addresses: replace this token, and send the next as a header",
				}
			}
			next.ServeHTTP(w, r)
			return nil
		}))
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Origin") != "" && strings.HasPrefix(r.Header.Get("Content-Type"), "text/plain") {
				r.Header.Set("Content-Type", "application/json")
			}
			if r.URL.RawQuery == "" || r.URL.Query().Get("token") == "" {
				usual.ServeHTTP(w, r)
				return
			}
			r.Header.Set("Authorization", "Bearer "+r.URL.Query().Get("token"))
			ofPages.ServeHTTP(w, r)
		})
	}
}
