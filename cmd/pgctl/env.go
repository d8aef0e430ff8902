package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/clientflags"
)

// Timeouts. --timeout overrides the first group, which limits commands. The second group limits a request to one node.
const (
	readTimeout       = 5 * time.Second
	changeTimeout     = 15 * time.Second // for a change that only needs a Raft commit
	switchoverTimeout = time.Minute
	nodeTimeout       = 10 * time.Minute // for a node to join, which may copy all data first
	recloneTimeout    = 24 * time.Hour   // for a reclone, backup or restore that the operator watches

	requestTimeout  = 2 * time.Second        // detects a hung node; nodes serve reads from memory
	fallbackTimeout = 700 * time.Millisecond // for other nodes that may have a more current view
)

// env holds the API clients, streams and global options that commands use.
type env struct {
	conn    *clientflags.Connection
	direct  *http.Client   // for requests to a specific node; see nodeClient
	reader  *client.Client // for reads; soon tries the next node if a node hangs
	writer  *client.Client // for changes and slow requests; has no per-node timeout
	timeout time.Duration  // --timeout; 0 selects the command's default
	in      io.Reader
	out     io.Writer
	err     io.Writer
	json    bool // --json

	operator string // --operator
	caFile   string // --ca
}

// withTimeout limits ctx to --timeout or, if that flag is not set, to defaultTimeout.
func (e *env) withTimeout(ctx context.Context, defaultTimeout time.Duration) (context.Context, context.CancelFunc) {
	if e.timeout > 0 {
		defaultTimeout = e.timeout
	}
	return context.WithTimeout(ctx, defaultTimeout)
}

// preferConfirmedServer returns the --server nodes, starting with the first node that is in contact with the Raft leader. A
// node that is cut off or has a full disk still responds, but would never show the progress of a change.
func preferConfirmedServer(ctx context.Context, conn *clientflags.Connection, transport http.RoundTripper) []string {
	if len(conn.Servers) < 2 {
		return conn.Servers
	}
	ctx, cancel := context.WithTimeout(ctx, fallbackTimeout)
	defer cancel()
	for i, server := range conn.Servers {
		attempt, stop := context.WithCancel(ctx)
		var cluster client.Cluster
		if c, err := conn.Client([]string{server}, &http.Client{Transport: noRetryTransport{transport, stop}}); err == nil {
			cluster, _ = c.Cluster(attempt) // The command itself reports errors.
		}
		if stop(); cluster.Confirmed {
			return slices.Concat(conn.Servers[i:], conn.Servers[:i])
		}
	}
	return conn.Servers
}

// fetchCluster returns the cluster status, preferably from a node that is in contact with the Raft leader. It queries
// the --server nodes first. If the responding node has no such contact, fetchCluster tries the other members. If no
// member has, it returns the first status, whose Confirmed is false.
func (e *env) fetchCluster(ctx context.Context) (client.Cluster, error) {
	first, err := e.reader.Cluster(ctx)
	if err != nil {
		return client.Cluster{}, e.explainReadError(err)
	}
	if first.Confirmed {
		return first, nil
	}
	for _, m := range first.Members {
		if m.ID == first.SeenBy {
			continue
		}
		if other, err := e.fetchClusterFrom(ctx, m); err == nil && other.Confirmed {
			return other, nil
		}
	}
	return first, nil
}

func (e *env) fetchClusterFrom(ctx context.Context, m client.ClusterMember) (client.Cluster, error) {
	cl, err := e.nodeClient(m, e.direct)
	if err != nil {
		return client.Cluster{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, fallbackTimeout)
	defer cancel()
	return cl.Cluster(ctx)
}

// nodeClient returns a client that sends requests through hc to m only.
func (e *env) nodeClient(m client.ClusterMember, hc *http.Client) (*client.Client, error) {
	return e.conn.Client([]string{e.conn.URL(m.HTTP)}, hc)
}

// explainReadError adds advice and an exit code to the error of a failed read request.
func (e *env) explainReadError(err error) error {
	servers := strings.Join(e.conn.Servers, ", ")
	p, responded := errors.AsType[*client.Problem](err)
	explained := e.conn.Explain(err)
	_, denied := errors.AsType[*clientflags.AccessError](explained)
	switch {
	case denied:
		return exitError{exitUnknown, explained}
	case responded && p.Type != "" && !errors.Is(err, context.DeadlineExceeded):
		return err // xpd's own error message needs no advice.
	case responded:
		return exitError{exitUnknown, fmt.Errorf("the server at %s responded, but not as an xpd node: %w\nUse --server to give the address of an xpd node", servers, err)}
	}
	return exitError{exitUnknown, fmt.Errorf("no xpd node responded at %s: %w\nStart xpd there, or use --server to try other nodes", servers, err)}
}

// tokenEnv is the environment variable that holds the token if no token file is given.
const tokenEnv = "PGCTL_TOKEN" //nolint:gosec // the name of a variable, not a token

// withServers returns a copy of e that sends its requests to urls.
func (e *env) withServers(urls []string) (*env, error) {
	out, conn := *e, *e.conn
	conn.Servers, out.conn = urls, &conn
	var err error
	if out.reader, err = conn.Client(urls, &http.Client{Transport: e.direct.Transport, Timeout: requestTimeout}); err != nil {
		return nil, err
	}
	if out.writer, err = conn.Client(urls, e.direct); err != nil {
		return nil, err
	}
	out.writer.Operator(e.operator)
	return &out, nil
}
