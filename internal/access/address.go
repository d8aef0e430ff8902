package access

import (
	"net/http"

	"github.com/xpd-platform/xpd/internal/problem"
)

// OrByAddress wraps guard so that it also accepts a token in the query parameter "token". Browsers need this for
// requests that cannot set headers, such as sendBeacon and EventSource. Only the tokens of browser clients are accepted
// in the URL.
func (g *Guard) OrByAddress(guard func(http.Handler) http.Handler) func(http.Handler) http.Handler {
	return func(next http.Handler) http.Handler {
		usual := guard(next)
		ofPages := guard(problem.Handle(g.Logger, func(error) *problem.Problem { return nil }, func(w http.ResponseWriter, r *http.Request) error {
			if p, _ := PrincipalOf(r.Context()); p.Name != "" && p.Page == nil {
				return &problem.Problem{
					Kind: Forbidden(), Field: "token",
					Detail: "must be a signed id or have no role but page, since proxies log addresses: replace this token, and send the next as a header",
				}
			}
			next.ServeHTTP(w, r)
			return nil
		}))
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.RawQuery == "" || r.URL.Query().Get("token") == "" {
				usual.ServeHTTP(w, r)
				return
			}
			r.Header.Set("Authorization", "Bearer "+r.URL.Query().Get("token"))
			ofPages.ServeHTTP(w, r)
		})
	}
}
