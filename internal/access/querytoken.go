package access

import (
	"net/http"

	"github.com/xpd-platform/xpd/internal/problem"
)

// AllowQueryToken wraps guard so that it also accepts a token in the URL, in the query parameter "token". Browsers need
// this for requests that cannot set headers, such as sendBeacon and EventSource. Only the tokens of browser clients are
// accepted in the URL.
func (g *Guard) AllowQueryToken(guard func(http.Handler) http.Handler) func(http.Handler) http.Handler {
	return func(next http.Handler) http.Handler {
		viaHeader := guard(next)
		viaQuery := guard(problem.Handle(g.Logger, func(error) *problem.Problem { return nil }, func(w http.ResponseWriter, r *http.Request) error {
			if p, _ := PrincipalOf(r.Context()); p.Name != "" && p.Browser == nil {
				return &problem.Problem{
					Kind: Forbidden(), Field: "token",
					Detail: "a token in the URL must be a signed user token or have only the role page, because proxies log URLs: " +
						"replace this token, and send the new token in the Authorization header",
				}
			}
			next.ServeHTTP(w, r)
			return nil
		}))
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.RawQuery == "" || r.URL.Query().Get("token") == "" {
				viaHeader.ServeHTTP(w, r)
				return
			}
			r.Header.Set("Authorization", "Bearer "+r.URL.Query().Get("token"))
			viaQuery.ServeHTTP(w, r)
		})
	}
}
