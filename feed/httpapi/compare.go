package httpapi

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/go-chi/chi/v5"

	"github.com/xpd-platform/xpd/feed/wire"
	"github.com/xpd-platform/xpd/internal/problem"
)

const (
	compareTimeout     = time.Hour
	defaultDifferences = 100
	keepAliveInterval  = 10 * time.Second
)

// compare sends the status at once, because a comparison can take longer than clients and proxies wait for a silent connection.
// A later failure is therefore part of the body.
func (s server) compare(w http.ResponseWriter, r *http.Request) error {
	var in wire.FeedComparisonRequest
	if r.ContentLength != 0 {
		if err := problem.Decode(w, r, maxBody, &in); err != nil {
			return err
		}
	}
	if in.Limit < 0 || in.Limit > wire.MaxFeedDifferences {
		return problem.WrapInvalid(fmt.Errorf("limit: must be from 1 to %d", wire.MaxFeedDifferences))
	}
	f, err := s.store.ReadOrderFeed(r.Context(), chi.URLParam(r, "key"))
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	stop := keepAlive(r.Context(), w)
	defer stop()
	result, err := s.store.CompareOrders(r.Context(), f, cmp.Or(in.Limit, defaultDifferences))
	stop()
	if err != nil {
		result = wire.FeedComparison{Error: err.Error()}
	}
	_ = json.NewEncoder(w).Encode(result) //nolint:errchkjson // An error means that the connection is closed.
	return nil
}

// keepAlive writes white space, which may precede a JSON value, until stop is called.
func keepAlive(ctx context.Context, w http.ResponseWriter) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		ticker, c := time.NewTicker(keepAliveInterval), http.NewResponseController(w)
		defer ticker.Stop()
		for ctx.Err() == nil { // These calls fail only on a closed connection, which also ends the request.
			_ = c.SetWriteDeadline(time.Now().Add(keepAliveInterval + timeout))
			_, _ = io.WriteString(w, "\n")
			_ = c.Flush()
			select {
			case <-ctx.Done():
			case <-ticker.C:
			}
		}
	})
	return func() { cancel(); wg.Wait() }
}
