package client

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/xpd-platform/xpd/report/content"
)

// computingKey is the context key for the callback of WithComputing.
type computingKey struct{}

// WithComputing returns a context for reports and other analyses that may take long. The client waits for such a result
// until ctx ends. About every 30 seconds, the client calls onProgress with a Problem whose detail describes the progress.
// The computation continues after ctx has ended, and the same call later returns its result.
func WithComputing(ctx context.Context, onProgress func(*Problem)) context.Context {
	return context.WithValue(ctx, computingKey{}, onProgress)
}

// asComputing returns err as a Problem if err says that the result is still being computed.
func asComputing(err error) (*Problem, bool) {
	p, refused := errors.AsType[*Problem](err)
	return p, refused && p.Type == ProblemComputing
}

// notifyComputing calls the callback of WithComputing if err says that the result is still being computed.
func notifyComputing(ctx context.Context, err error) {
	if p, computing := asComputing(err); computing {
		if onProgress, ok := ctx.Value(computingKey{}).(func(*Problem)); ok {
			onProgress(p)
		}
	}
}

// recomputeReport returns a report that was computed after the call. A node cannot tell a repeated request from another caller's, so
// it may answer with an older computation, or start over if the computation has just finished. recomputeReport therefore checks
// the age of each result, and looks at the stored result before it repeats the request.
func (c *Client) recomputeReport(ctx context.Context, path string, s content.Settings) (content.Report, error) {
	began := time.Now()
	recompute := call{method: http.MethodGet, path: path + "?" + s.Query().Encode(), slow: true, endsAtComputing: true}
	s.Afresh = false
	for {
		r, err := fetch[content.Report](ctx, c, recompute)
		if _, computing := asComputing(err); computing {
			if sleep(ctx, maxBackoff); ctx.Err() != nil {
				return r, errors.Join(ctx.Err(), err)
			}
			r, err = fetchAnalysis[content.Report](ctx, c, path, s.Query())
		}
		// A report without an engine is a final result, or comes from a release that does not store results.
		if age := r.GeneratedAt.Sub(r.Watermark); err != nil || r.Engine == "" || age <= time.Since(began) {
			return r, err
		}
	}
}
