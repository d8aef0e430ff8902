package httpapi

import (
	"context"
	"net/http"

	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/dbtrace"
)

// startServerTiming measures a request if the client asks for it, and returns a function that sets the Server-Timing
// header. Browsers never get the header, because it reveals whether a unit was known.
func startServerTiming(w http.ResponseWriter, r *http.Request) (_ context.Context, setHeader func()) {
	if r.Header.Get(dbtrace.TimingHeader) == "" || access.BrowserClientOf(r.Context()) != nil {
		return r.Context(), func() {}
	}
	ctx, watch := dbtrace.WithStopwatch(r.Context())
	return ctx, func() { w.Header().Set("Server-Timing", watch.Read().String()) }
}
