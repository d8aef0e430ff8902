package command

import (
	"cmp"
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
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
)

// Timeouts. --timeout overrides the first group, which limits commands. The second group limits a request to one node.
const (
	ReadTimeout       = 5 * time.Second
	ChangeTimeout     = 15 * time.Second // for a change that only needs a Raft commit
	SwitchoverTimeout = time.Minute
	NodeTimeout       = 10 * time.Minute // for a node to join, which may copy all data first
	RecloneTimeout    = 24 * time.Hour   // for a reclone, backup or restore that the operator watches

	RequestTimeout  = 2 * time.Second        // detects a hung node; nodes serve reads from memory
	FallbackTimeout = 700 * time.Millisecond // for other nodes that may have a more current view
)

// Env holds the API clients, streams and global options that commands use.
type Env struct {
	Conn    *clientflags.Connection
	Direct  *http.Client   // for requests to a specific node; see NodeClient
	Reader  *client.Client // for reads; soon tries the next node if a node hangs
	Writer  *client.Client // for changes and slow requests; has no per-node timeout
	Timeout time.Duration  // --timeout; 0 selects the command's default
	In      io.Reader
	Out     io.Writer
	Err     io.Writer
	JSON    bool // --json

	Operator string // --operator
	CAFile   string // --ca

	Changes      *ChangeTransport // the transport of all clients
	hasNotedSite bool
}

// WithTimeout limits ctx to --timeout or, if that flag is not set, to defaultTimeout.
func (e *Env) WithTimeout(ctx context.Context, defaultTimeout time.Duration) (context.Context, context.CancelFunc) {
	if e.Timeout > 0 {
		defaultTimeout = e.Timeout
	}
	return context.WithTimeout(ctx, defaultTimeout)
}

// PreferConfirmedServer returns the --server nodes, starting with the first node that is in contact with the Raft leader. A
// node that is cut off or has a full disk still responds, but would never show the progress of a change.
func PreferConfirmedServer(ctx context.Context, conn *clientflags.Connection, transport http.RoundTripper) []string {
	if len(conn.Servers) < 2 {
		return conn.Servers
	}
	ctx, cancel := context.WithTimeout(ctx, FallbackTimeout)
	defer cancel()
	for i, server := range conn.Servers {
		if cluster, _ := fetchClusterOnce(ctx, conn, transport, server); cluster.Confirmed { // The command itself reports errors.
			return slices.Concat(conn.Servers[i:], conn.Servers[:i])
		}
	}
	return conn.Servers
}

func fetchClusterOnce(ctx context.Context, conn *clientflags.Connection, transport http.RoundTripper, server string) (client.Cluster, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	c, err := conn.Client([]string{server}, &http.Client{Transport: NoRetryTransport{transport, cancel}})
	if err != nil {
		return client.Cluster{}, err
	}
	return c.Cluster(ctx)
}

// PeekAtCluster returns the status from the first --server node that responds promptly, or false if none does.
func (e *Env) PeekAtCluster(ctx context.Context) (client.Cluster, bool) {
	ctx, cancel := context.WithTimeout(ctx, min(FallbackTimeout, cmp.Or(e.Timeout, FallbackTimeout)))
	defer cancel()
	for _, server := range e.Conn.Servers {
		if cluster, err := fetchClusterOnce(ctx, e.Conn, e.Direct.Transport, server); err == nil {
			return cluster, true
		}
	}
	return client.Cluster{}, false
}

// FetchCluster returns the cluster status, preferably from a node that is in contact with the Raft leader. It queries
// the --server nodes first. If the responding node has no such contact, FetchCluster tries the other members. If no
// member has, it returns the first status, whose Confirmed is false.
func (e *Env) FetchCluster(ctx context.Context) (client.Cluster, error) {
	first, err := e.Reader.Cluster(ctx)
	if err != nil {
		return client.Cluster{}, e.ExplainReadError(err)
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

func (e *Env) fetchClusterFrom(ctx context.Context, m client.ClusterMember) (client.Cluster, error) {
	cl, err := e.NodeClient(m, e.Direct)
	if err != nil {
		return client.Cluster{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, FallbackTimeout)
	defer cancel()
	return cl.Cluster(ctx)
}

// NodeClient returns a client that sends requests through hc to m only.
func (e *Env) NodeClient(m client.ClusterMember, hc *http.Client) (*client.Client, error) {
	return e.Conn.Client([]string{e.Conn.URL(m.HTTP)}, hc)
}

// ExplainReadError adds advice and an exit code to the error of a failed read request.
func (e *Env) ExplainReadError(err error) error {
	servers := strings.Join(e.Conn.Servers, ", ")
	p, responded := errors.AsType[*client.Problem](err)
	explained := e.Conn.Explain(err)
	_, denied := errors.AsType[*clientflags.AccessError](explained)
	switch {
	case errors.Is(err, context.Canceled) && e.Changes != nil && !e.Changes.HasSent():
		return exitcode.Error{Code: exitcode.Unknown, Err: errors.New("interrupted, and nothing was changed")}
	case errors.Is(err, context.Canceled):
		return exitcode.Error{Code: exitcode.Unknown, Err: errors.New("interrupted: run pgctl status to see the state of the cluster")}
	case denied:
		return exitcode.Error{Code: exitcode.Unknown, Err: explained}
	case responded && p.Type != "" && !errors.Is(err, context.DeadlineExceeded):
		return err // xpd's own error message needs no advice.
	case responded:
		return exitcode.Error{Code: exitcode.Unknown, Err: fmt.Errorf("the server at %s responded, but not as an xpd node: %w\nUse --server to give the address of an xpd node", servers, err)}
	}
	return exitcode.Error{Code: exitcode.Unknown, Err: fmt.Errorf("no xpd node responded at %s: %w\nStart xpd there, or use --server to try other nodes", servers, err)}
}

// TokenEnv is the environment variable that holds the token if no token file is given.
const TokenEnv = "PGCTL_TOKEN" //nolint:gosec // the name of a variable, not a token

// WithServers returns a copy of e that sends its requests to urls.
func (e *Env) WithServers(urls []string) (*Env, error) {
	out, conn := *e, *e.Conn
	conn.Servers, out.Conn = urls, &conn
	var err error
	if out.Reader, err = conn.Client(urls, &http.Client{Transport: e.Direct.Transport, Timeout: RequestTimeout}); err != nil {
		return nil, err
	}
	if out.Writer, err = conn.Client(urls, e.Direct); err != nil {
		return nil, err
	}
	out.Writer.Operator(e.Operator)
	return &out, nil
}
