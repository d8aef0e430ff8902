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

// pageMaxAge is for how many seconds a browser need not ask again whether it may.
const pageMaxAge = 7200

// pages lets scripts of pages from origins ask for treatments and report, and read what
// they are answered. All else stays closed to browsers.
func pages(origins []string) func(http.Handler) http.Handler {
	return func(next http.Handler) http.Handler {
		if len(origins) == 0 {
			return next
		}
		shared := cors.Handler(cors.Options{
			AllowedOrigins: origins,
			AllowedMethods: []string{http.MethodPost, http.MethodGet},
			AllowedHeaders: []string{"*"}, // each library for tracing adds its own
			ExposedHeaders: []string{"Retry-After", "ETag"},
			MaxAge:         pageMaxAge,
		})(next)
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			path := routedPath(r)
			if slices.Contains([]string{"/v1/treatments", "/v1/exposures", "/v1/events"}, path) || strings.HasPrefix(path, "/ofrep/") || recommends(path) {
				shared.ServeHTTP(w, r)
				return
			}
			next.ServeHTTP(w, r)
		})
	}
}

// recommends is false of the history of a unit that is called recommendations.
func recommends(path string) bool {
	return strings.HasPrefix(path, "/v1/units/") && strings.HasSuffix(path, "/recommendations") && strings.Count(path, "/") == 5
}

// checkSigned refuses a signed page that names other units than its own.
func checkSigned(ctx context.Context, units ...experiment.Unit) error {
	page := access.PageOf(ctx)
	for i, u := range units {
		if page.SpeaksFor(u.Type, u.ID) {
			continue
		}
		field := "unit"
		if i > 0 {
			field = fmt.Sprintf("units[%d]", i-1)
		}
		return &problem.Problem{Kind: access.Forbidden(), Field: field, Detail: "is not signed for this page: have the shop's server sign it"}
	}
	return nil
}

func senderOf(ctx context.Context) experiment.Sender {
	switch page := access.PageOf(ctx); {
	case page == nil:
		return experiment.SenderServer
	case page.Signed():
		return experiment.SenderSignedPage
	}
	return experiment.SenderUnsignedPage
}

// weightOf counts each event once, and again for each full kilobyte: the limits of pages are
// there for the disk.
func weightOf(events []json.RawMessage) (n int) {
	for _, e := range events {
		n += 1 + len(e)/1024
	}
	return n
}
