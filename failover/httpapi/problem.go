package httpapi

import (
	"context"
	"errors"
	"net/http"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/internal/route"
	"github.com/xpd-platform/xpd/pgcluster"
)

// kind is a problem type that these routes add to those of package problem. Package client recognizes some of them by
// their type URI.
type kind uint8

const (
	kindRefused     kind = iota + 1 // The cluster state does not allow the request.
	kindStaleOrder                  // The node has already accepted a newer order (a command from the leader).
	kindWrongSystem                 // The node's data belongs to another cluster.
	kindOrderFailed                 // The node could not accept the order for another reason.
	kindNoLeader                    // No Raft leader is available, and nothing was changed.
	kindUncertain                   // The change may or may not have been committed.
	kindUnavailable                 // The node cannot respond now.
	kindEnd                         // Not a kind. It marks the end of the list for tests.
)

func (k kind) describe() problem.Kind {
	var d problem.Kind
	switch k {
	case kindRefused:
		d.Slug, d.Title, d.Status = "refused", "The cluster state does not allow the request", http.StatusConflict
	case kindStaleOrder:
		d.Slug, d.Title, d.Status = "stale-order", "The node has already accepted a newer command from the Raft leader", http.StatusConflict
	case kindWrongSystem:
		d.Slug, d.Title, d.Status = "wrong-system", "The node's data belongs to another cluster", http.StatusConflict
	case kindOrderFailed:
		d.Slug, d.Title, d.Status = "order-failed", "The node could not accept the Raft leader's command", http.StatusInternalServerError
	case kindNoLeader:
		d.Slug, d.Title, d.Status = "no-leader", "No Raft leader is available", http.StatusServiceUnavailable
	case kindUncertain:
		d.Slug, d.Title, d.Status = "uncertain", "The outcome of the request is unknown", http.StatusGatewayTimeout
	case kindUnavailable:
		d.Slug, d.Title, d.Status = "unavailable", "The node did not respond in time", http.StatusServiceUnavailable
	case kindEnd:
		return problem.Internal()
	}
	return d
}

func (k kind) problem(detail string) *problem.Problem {
	return &problem.Problem{Kind: k.describe(), Detail: detail}
}

func invalid(field, detail string) *problem.Problem {
	return &problem.Problem{Kind: problem.Invalid(), Detail: detail, Field: field}
}

// classify maps errors to HTTP problems. It returns nil for an unknown error.
func classify(err error) *problem.Problem {
	if e, ok := errors.AsType[*failover.RefusedError](err); ok {
		return kindRefused.problem(e.Reason)
	}
	switch {
	case errors.Is(err, failover.ErrNotLeader):
		return kindNoLeader.problem("nothing was changed; try again")
	case errors.Is(err, failover.ErrUncertain):
		return kindUncertain.problem("check the cluster status before you retry")
	case errors.Is(err, pgcluster.ErrStaleOrder):
		return kindStaleOrder.problem(err.Error())
	case errors.Is(err, pgcluster.ErrWrongSystem):
		return kindWrongSystem.problem(err.Error())
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return kindUnavailable.problem("the request can be retried safely")
	}
	return nil
}

// handler writes a response, or returns an error before it has written anything.
type handler func(http.ResponseWriter, *http.Request) error

func (s *server) handle(h handler) http.HandlerFunc { return problem.Handle(s.Logger, classify, h) }

// clusterProblem is an error in the format of RFC 9457.
//
//openapi:name ClusterProblem
type clusterProblem struct {
	Type   string `json:"type" jsonschema:"required"`
	Title  string `json:"title" jsonschema:"required"`
	Status int    `json:"status" jsonschema:"required"`
	Detail string `json:"detail,omitempty"`
	Field  string `json:"field,omitempty"` // The invalid field or parameter.
}

// describeErrors documents the error response of the cluster's routes.
func describeErrors() *route.Response {
	return &route.Response{
		Component: "ClusterRefusal", Description: "The request failed or was refused.",
		Content: route.Content{"application/problem+json": clusterProblem{}},
		Headers: []route.Param{route.Header[int]("Retry-After", "The number of seconds to wait. It is sent with status 429 and 503.")},
	}
}
