package client

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/xpd-platform/xpd/internal/certs"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Limits for requests between nodes.
const (
	nodeDialTimeout      = 500 * time.Millisecond
	nodeHandshakeTimeout = time.Second
	maxNodeResponse      = 1 << 20 // bytes
)

// NodeClient sends requests from one node of a cluster to the other nodes. Unlike Client, it addresses each node by
// name and never retries, because the caller can retry with newer information. It is safe for concurrent use.
type NodeClient struct {
	urls   atomic.Pointer[map[pgcluster.NodeID]string] // the base URL of each member
	scheme string
	token  string // the secret that all nodes of the cluster share
	http   *http.Client
}

// NewNodeClient returns a client for the given members. Nodes authenticate each other with the shared token and, if
// trust is not nil, with their certificates. See NodeTransport.
func NewNodeClient(members []pgcluster.Member, token string, trust func() *tls.Config) *NodeClient {
	c := &NodeClient{scheme: "http://", token: token, http: withoutRedirects(&http.Client{Transport: NodeTransport(trust)})}
	if trust != nil {
		c.scheme = "https://"
	}
	c.SetMembers(members)
	return c
}

// NodeTransport returns the transport for requests between nodes. It keeps connections open and bypasses any proxy.
//
// The transport calls trust for every new connection, to get this node's current certificate and trusted authorities. A
// nil trust means plain HTTP. Use [certs.Expect] to specify which node must respond.
func NodeTransport(trust func() *tls.Config) *http.Transport {
	dial := (&net.Dialer{Timeout: nodeDialTimeout, KeepAlive: time.Second}).DialContext
	t := &http.Transport{DialContext: dial, MaxIdleConnsPerHost: 4, IdleConnTimeout: time.Minute}
	if trust == nil {
		return t
	}
	t.DialTLSContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		raw, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		ctx, cancel := context.WithTimeout(ctx, nodeHandshakeTimeout)
		defer cancel()
		conf := trust()
		conf.ServerName, _, _ = net.SplitHostPort(addr) // addr is valid, because the dial succeeded
		c := tls.Client(raw, conf)
		if err := c.HandshakeContext(ctx); err != nil {
			_ = raw.Close() // already closed if the handshake timed out
			return nil, fmt.Errorf("%s: %w", addr, err)
		}
		if err := certs.CheckExpected(ctx, c.ConnectionState()); err != nil {
			_ = raw.Close()
			return nil, err
		}
		return c, nil
	}
	return t
}

// SetMembers replaces the set of nodes that c can address.
func (c *NodeClient) SetMembers(members []pgcluster.Member) {
	urls := make(map[pgcluster.NodeID]string, len(members))
	for _, m := range members {
		urls[m.ID] = c.scheme + m.HTTPAddr()
	}
	c.urls.Store(&urls)
}

// Identity returns the identity that the node id reports, such as its cluster and the members that it knows.
func (c *NodeClient) Identity(ctx context.Context, id pgcluster.NodeID) (pgcluster.Identity, error) {
	url, known := (*c.urls.Load())[id]
	if !known {
		return pgcluster.Identity{}, fmt.Errorf("unknown node %q", id)
	}
	return c.identity(ctx, id, url)
}

// IdentityAt returns the identity of the node at the address of m, which need not be a member.
func (c *NodeClient) IdentityAt(ctx context.Context, m pgcluster.Member) (pgcluster.Identity, error) {
	return c.identity(ctx, m.ID, c.scheme+m.HTTPAddr())
}

func (c *NodeClient) identity(ctx context.Context, id pgcluster.NodeID, url string) (pgcluster.Identity, error) {
	var i pgcluster.Identity
	respBody, err := c.sendTo(ctx, id, pgcluster.IdentityToken(c.token), http.MethodGet, url+"/v1/node/identity", nil)
	if err == nil {
		err = json.Unmarshal(respBody, &i)
	}
	if err != nil {
		return pgcluster.Identity{}, fmt.Errorf("get node identity: %w", err)
	}
	return i, nil
}

// Report long-polls the status report of the node id. It returns as soon as the report's sequence number, Seq, exceeds
// after. Otherwise it returns the current report after wait, which is limited to one second.
func (c *NodeClient) Report(ctx context.Context, id pgcluster.NodeID, after uint64, wait time.Duration) (pgcluster.Report, error) {
	path := "/v1/node/report?after=" + strconv.FormatUint(after, 10) + "&wait_ms=" + strconv.FormatInt(wait.Milliseconds(), 10)
	respBody, err := c.send(ctx, id, http.MethodGet, path, nil)
	if err != nil {
		return pgcluster.Report{}, fmt.Errorf("get the status report of node %s: %w", id, err)
	}
	var r pgcluster.Report
	if err := json.Unmarshal(respBody, &r); err != nil {
		return pgcluster.Report{}, fmt.Errorf("decode the status report of node %s: %w", id, err)
	}
	if r.Node != id {
		return pgcluster.Report{}, fmt.Errorf("get the status report of node %s: node %q responded at the address of that node", id, r.Node)
	}
	return r, nil
}

// Order sends an order, which is the desired state of a node, to o.Node and returns once the node has accepted the
// order. If the node rejects the order as stale or as meant for another database system, the error wraps
// pgcluster.ErrStaleOrder or pgcluster.ErrWrongSystem.
func (c *NodeClient) Order(ctx context.Context, o pgcluster.Order) error {
	body, err := json.Marshal(o)
	if err != nil {
		return fmt.Errorf("cannot encode the Raft leader's command for node %s: %w", o.Node, err)
	}
	_, err = c.send(ctx, o.Node, http.MethodPost, "/v1/node/orders", body)
	if p, ok := errors.AsType[*Problem](err); ok {
		switch p.Type {
		case "/problems/stale-order":
			err = pgcluster.ErrStaleOrder
		case "/problems/wrong-system":
			err = pgcluster.ErrWrongSystem
		}
	}
	if err != nil {
		return fmt.Errorf("cannot send the Raft leader's command to node %s: %w", o.Node, err)
	}
	return nil
}

func (c *NodeClient) send(ctx context.Context, id pgcluster.NodeID, method, path string, body []byte) ([]byte, error) {
	url, known := (*c.urls.Load())[id]
	if !known {
		return nil, fmt.Errorf("unknown node %q", id)
	}
	return c.sendTo(ctx, id, c.token, method, url+path, body)
}

// sendTo sends a request to the node id at url. With TLS, a new connection is verified before the token is sent, so
// that no other node receives the token. The response's certificate is checked too, because a pooled connection may
// lead to another node that has taken over the address.
func (c *NodeClient) sendTo(ctx context.Context, id pgcluster.NodeID, token, method, url string, body []byte) ([]byte, error) {
	req, err := http.NewRequestWithContext(certs.Expect(ctx, id), method, url, bytes.NewReader(body))
	if err != nil {
		return nil, fmt.Errorf("create request: %w", err)
	}
	req.Header.Set("Authorization", "Bearer "+token)
	if body != nil {
		req.Header.Set("Content-Type", "application/json")
		// A nil value is not sent, but lets net/http retry the request on a connection that was closed while idle.
		// Orders describe a desired state, so a duplicate changes nothing.
		req.Header["Idempotency-Key"] = nil
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if certNode, _ := certs.NodeOf(resp.TLS); resp.TLS != nil && certNode != id {
		return nil, fmt.Errorf("the server at the address of node %s presented the certificate of node %s", id, certNode)
	}
	respBody, err := io.ReadAll(io.LimitReader(resp.Body, maxNodeResponse))
	if err != nil {
		return nil, fmt.Errorf("read response: %w", err)
	}
	if resp.StatusCode/100 != 2 {
		return nil, newProblem(resp, respBody)
	}
	return respBody, nil
}
