package httpapi

import (
	"encoding/json"
	"fmt"
	"net/http"
	"runtime/debug"

	"golang.org/x/sync/errgroup"

	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/internal/route"
)

const (
	maxRequests = 1000 // the maximum number of requests in a batch
	// batchConcurrency is the number of requests of a batch that run concurrently, and so can share a commit.
	batchConcurrency = 250
)

// batchInput is the request body that the API documents as wire.BatchRequest. Each request is decoded separately.
type batchInput struct {
	Requests []json.RawMessage `json:"requests"`
}

// batchResponse has one result for each request.
//
//openapi:name BatchResponse
type batchResponse struct {
	Results []batchResult `json:"results"` // In the order of the requests.
}

// batchResult is the result of one request. The field answer holds the response, or the field problem holds the error.
//
//openapi:name BatchResult
type batchResult struct {
	Answer  *wire.TreatmentsResponse `json:"answer,omitempty"`
	Problem *problem.Problem         `json:"problem,omitempty"`
}

// getTreatmentsBatch handles each request of a batch independently. If all requests fail with a server error, the whole
// batch fails, so that the client retries on another node.
func (s *server) getTreatmentsBatch(r *route.Request) (batchResponse, error) {
	var req batchInput
	if err := r.Decode(&req); err != nil {
		return batchResponse{}, err
	}
	if n := len(req.Requests); n == 0 || n > maxRequests {
		return batchResponse{}, invalid("requests", "must have 1 to %d entries, but has %d", maxRequests, n)
	}
	results := make([]batchResult, len(req.Requests))
	errs := make([]error, len(req.Requests))
	var g errgroup.Group
	g.SetLimit(batchConcurrency)
	for i, text := range req.Requests {
		g.Go(func() error {
			defer func() {
				if cause := recover(); cause != nil { // A panic in this goroutine would end the process.
					errs[i] = fmt.Errorf("panic: %v\n%s", cause, debug.Stack())
				}
			}()
			var input treatmentsInput
			if errs[i] = problem.Unmarshal(text, &input); errs[i] == nil {
				results[i].Answer, errs[i] = s.resolveTreatments(r.Context(), input, false)
			}
			return nil
		})
	}
	_ = g.Wait() // The errors are in errs.
	failed := 0
	for i, err := range errs {
		if err == nil {
			continue
		}
		p := problem.FromError(s.Logger, problem.Classify, r.Request, err)
		if p.Kind.Status >= http.StatusInternalServerError {
			failed++
		}
		if p.Field != "" {
			p.Field = fmt.Sprintf("requests[%d].%s", i, p.Field)
		}
		results[i].Problem = p
	}
	if failed == len(errs) {
		return batchResponse{}, results[0].Problem
	}
	return batchResponse{results}, nil
}
