package main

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

// queryNode calls fetch with a client for m only. It does not retry if m is unreachable.
func queryNode[T any](ctx context.Context, e *env, timeout time.Duration, m client.ClusterMember, fetch func(context.Context, *client.Client) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	c, err := e.nodeClient(m, &http.Client{Transport: noRetryTransport{e.direct.Transport, cancel}})
	if err != nil {
		var zero T
		return zero, err
	}
	return fetch(ctx, c)
}

// noRetryTransport prevents the client's retries by canceling the context after the first transport error.
type noRetryTransport struct {
	base   http.RoundTripper
	cancel func()
}

// RoundTrip sends the request, and cancels the context if the request fails.
func (o noRetryTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := o.base.RoundTrip(r)
	if err != nil {
		o.cancel()
	}
	return resp, err
}

// nodeResult is the response or the error of one member.
type nodeResult[T any] struct {
	value T
	err   error
}

// queryNodes queries all members concurrently, each with the given timeout. The results are in the order of members.
func queryNodes[T any](ctx context.Context, e *env, timeout time.Duration, members []client.ClusterMember, fetch func(context.Context, *client.Client) (T, error)) []nodeResult[T] {
	out := make([]nodeResult[T], len(members))
	var wg sync.WaitGroup
	for i, m := range members {
		wg.Go(func() { out[i].value, out[i].err = queryNode(ctx, e, timeout, m, fetch) })
	}
	wg.Wait()
	return out
}

var errNoResponse = errors.New("no cluster member responded")

// unansweredNode is a node whose request failed, with the reason.
type unansweredNode struct {
	Node  pgcluster.NodeID `json:"node"`
	Error string           `json:"error"`
}

// describeRequestError explains briefly why a node did not respond.
func describeRequestError(err error, timeout time.Duration) string {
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
