package httpapi

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/go-chi/cors"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/problem"
)

// corsMaxAge is the number of seconds for which a browser may cache a preflight response.
const corsMaxAge = 7200

// allowBrowsers enables CORS for the given origins on the routes for treatments, exposures, events, OFREP and
// recommendations. All other routes stay closed to cross-origin scripts.
func allowBrowsers(origins []string) func(http.Handler) http.Handler {
	return func(next http.Handler) http.Handler {
		if len(origins) == 0 {
			return next
		}
		withCORS := cors.Handler(cors.Options{
			AllowedOrigins: origins,
			AllowedMethods: []string{http.MethodPost, http.MethodGet},
			AllowedHeaders: []string{"*"}, // tracing libraries add their own headers
			ExposedHeaders: []string{"Retry-After", "ETag"},
			MaxAge:         corsMaxAge,
		})(next)
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			path := routedPath(r)
			if slices.Contains([]string{"/v1/treatments", "/v1/exposures", "/v1/events"}, path) || strings.HasPrefix(path, "/ofrep/") || isRecommendationsPath(path) {
				withCORS.ServeHTTP(w, r)
				return
			}
			next.ServeHTTP(w, r)
		})
	}
}

// isRecommendationsPath reports whether path requests a unit's recommendations. It is false for the history of a unit
// whose ID is "recommendations".
func isRecommendationsPath(path string) bool {
	return strings.HasPrefix(path, "/v1/units/") && strings.HasSuffix(path, "/recommendations") && strings.Count(path, "/") == 5
}

// checkSigned rejects a browser request for units that its signed user token does not cover.
func checkSigned(ctx context.Context, units ...experiment.Unit) error {
	browser := access.BrowserClientOf(ctx)
	for i, u := range units {
		if browser.MayActFor(u.Type, u.ID) {
			continue
		}
		field := "unit"
		if i > 0 {
			field = fmt.Sprintf("units[%d]", i-1)
		}
		return &problem.Problem{
			Kind: access.Forbidden(), Field: field,
			Detail: "is not covered by the browser's signed user token: have your server sign a token for this unit",
		}
	}
	return nil
}

// senderOf returns who sent the request: a server, or a browser client (a "page") with or without a signed user token.
func senderOf(ctx context.Context) experiment.Sender {
	switch browser := access.BrowserClientOf(ctx); {
	case browser == nil:
		return experiment.SenderServer
	case browser.Signed():
		return experiment.SenderSignedPage
	}
	return experiment.SenderUnsignedPage
}

// rateLimitWeight counts each event once, plus once per full kilobyte, because the rate limits for browsers exist to
// protect the disk.
func rateLimitWeight(events []json.RawMessage) (n int) {
	for _, e := range events {
		n += 1 + len(e)/1024
	}
	return n
}
