package httpapi

import (
	"context"
	"net/http"

	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/errand"
)

// timed tells a service that asks for it where the time of its request went. Pages are not told:
// it shows whether a unit was known.
func timed(w http.ResponseWriter, r *http.Request) (_ context.Context, tell func()) {
	if r.Header.Get(errand.TimingHeader) == "" || access.PageOf(r.Context()) != nil {
		return r.Context(), func() {}
	}
	ctx, watch := errand.Timed(r.Context())
	return ctx, func() { w.Header().Set("Server-Timing", watch.Read().String()) }
}
