package command

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"syscall"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/pgcluster"
)

// QueryNode calls fetch with a client for m only. It does not retry if m is unreachable.
func QueryNode[T any](ctx context.Context, e *Env, timeout time.Duration, m client.ClusterMember, fetch func(context.Context, *client.Client) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	c, err := e.NodeClient(m, &http.Client{Transport: NoRetryTransport{e.Direct.Transport, cancel}})
	if err != nil {
		var zero T
		return zero, err
	}
	return fetch(ctx, c)
}

// NoRetryTransport prevents the client's retries by canceling the context after the first transport error.
type NoRetryTransport struct {
	Base   http.RoundTripper
	Cancel func()
}

// RoundTrip sends the request, and cancels the context if the request fails.
func (o NoRetryTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := o.Base.RoundTrip(r)
	if err != nil {
		o.Cancel()
	}
	return resp, err
}

// NodeResult is the response or the error of one member.
type NodeResult[T any] struct {
	Value T
	Err   error
}

// QueryNodes queries all members concurrently, each with the given timeout. The results are in the order of members.
func QueryNodes[T any](ctx context.Context, e *Env, timeout time.Duration, members []client.ClusterMember, fetch func(context.Context, *client.Client) (T, error)) []NodeResult[T] {
	out := make([]NodeResult[T], len(members))
	var wg sync.WaitGroup
	for i, m := range members {
		wg.Go(func() { out[i].Value, out[i].Err = QueryNode(ctx, e, timeout, m, fetch) })
	}
	wg.Wait()
	return out
}

// ErrNoResponse means that the requests to all members failed.
var ErrNoResponse = errors.New("no cluster member responded")

// UnansweredNode is a node whose request failed, with the reason.
type UnansweredNode struct {
	Node  pgcluster.NodeID `json:"node"`
	Error string           `json:"error"`
}

// DescribeRequestError explains briefly why a node did not respond.
func DescribeRequestError(err error, timeout time.Duration) string {
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return "connection refused: xpd is not running on the node"
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Sprintf("no response within %s", timeout)
	}
	if e, ok := errors.AsType[net.Error](err); ok && e.Timeout() {
		return "timed out: the node hangs or is unreachable"
	}
	return err.Error()
}
