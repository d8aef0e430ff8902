package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Cluster is the status of the cluster as the node SeenBy sees it.
//
// Cluster, ClusterMember, ClusterSettings and NodeApplied have the same fields as their counterparts in package wire.
// They are not aliases, because pgctl --json prints the empty fields that the HTTP API omits.
type Cluster struct {
	failover.Status
	Leader    pgcluster.NodeID `json:"leader"`    // empty if unknown
	SeenBy    pgcluster.NodeID `json:"seen_by"`   // the node that responded
	Confirmed bool             `json:"confirmed"` // the node SeenBy is in contact with a Raft leader
	Members   []ClusterMember  `json:"members"`
	// Findings lists the cluster's problems and their remedies, most severe first. Older nodes omit this field and
	// report findings through NodeView.
	Findings []failover.Finding `json:"findings"`

	// PostgresTLS reports that PostgreSQL requires TLS for TCP connections. The existing rules of an adopted server may
	// still allow unencrypted connections for roles other than xpd's.
	PostgresTLS bool `json:"postgres_tls"`

	Voters int `json:"voters,omitempty"` // The number of Raft voters, which can include a node that was just removed.
}

// ClusterMember describes a node's addresses and its role in the cluster.
type ClusterMember struct {
	ID       pgcluster.NodeID `json:"id"`
	HTTP     string           `json:"http"`     // host:port
	Postgres string           `json:"postgres"` // host:port; empty for a witness
	Raft     string           `json:"raft"`     // host:port
	Voter    bool             `json:"voter"`    // votes in Raft

	Witness    bool   `json:"witness"`    // runs no PostgreSQL
	Zone       string `json:"zone"`       // the failure domain, such as an availability zone
	Priority   int    `json:"priority"`   // breaks ties between candidates for promotion; higher wins
	NoFailover bool   `json:"nofailover"` // is never promoted
	NoSync     bool   `json:"nosync"`     // commits never wait for the node
	Leaving    bool   `json:"leaving"`    // is being removed from the cluster

	Delay time.Duration `json:"delay_ns,omitempty"` // configured replay delay of a delayed standby
}

// Cluster returns the cluster status from the first node that responds.
func (c *Client) Cluster(ctx context.Context) (Cluster, error) {
	return fetch[Cluster](ctx, c, call{method: http.MethodGet, path: "/v1/cluster"})
}

// ClusterHistory returns the latest events of the cluster, up to limit, oldest first.
func (c *Client) ClusterHistory(ctx context.Context, limit int) ([]failover.Event, error) {
	out, err := fetch[wire.ClusterHistory](ctx, c, call{method: http.MethodGet, path: "/v1/cluster/history?limit=" + strconv.Itoa(limit)})
	return out.Events, err
}

// Switchover starts a planned move of the primary role to the node to. If to is empty, the most advanced standby is
// chosen.
//
// Like every change to the cluster, a switchover is not idempotent. The client retries only if the request certainly
// had no effect, and returns failover.ErrUncertain if the outcome is unknown. A refusal is a *Problem.
func (c *Client) Switchover(ctx context.Context, to pgcluster.NodeID, reason string) (failover.Operation, error) {
	return c.StartSwitchover(ctx, wire.SwitchoverRequest{To: to, Reason: reason})
}

// StartSwitchover is like Switchover, but accepts all options of the request.
func (c *Client) StartSwitchover(ctx context.Context, in wire.SwitchoverRequest) (failover.Operation, error) {
	var out wire.OperationAnswer
	err := c.sendChange(ctx, "switchover", http.MethodPost, "/v1/cluster/switchover", in, &out)
	return valueOrZero(out.Operation), err
}

// AddMember adds a node to the cluster. The node must already be running and waiting to join. The format of member is
// NAME=HOST[:HTTP[:RAFT[:POSTGRES]]][/TAG]…, as on xpd's command line.
func (c *Client) AddMember(ctx context.Context, member, reason string) (ClusterMember, error) {
	return c.changeMember(ctx, "add a node", http.MethodPost, "/v1/cluster/members", wire.AddMemberRequest{Member: member, Reason: reason})
}

// ChangeMember changes a node's tags, such as zone=b or nosync=false.
func (c *Client) ChangeMember(ctx context.Context, id pgcluster.NodeID, tags []string, reason string) (ClusterMember, error) {
	return c.changeMember(ctx, "change a node", http.MethodPatch, memberPath(id), wire.ChangeMemberRequest{Tags: tags, Reason: reason})
}

// RemoveMember starts to remove a node from the cluster. The removal is complete when Cluster no longer lists the node
// as a member.
func (c *Client) RemoveMember(ctx context.Context, id pgcluster.NodeID, reason string) (ClusterMember, error) {
	return c.changeMember(ctx, "remove a node", http.MethodDelete, memberPath(id), wire.ReasonRequest{Reason: reason})
}

// ShrinkToSingleNode is like RemoveMember, but also puts the remaining one or two nodes into single-node mode, which has
// no synchronous replication and no automatic failover.
func (c *Client) ShrinkToSingleNode(ctx context.Context, id pgcluster.NodeID, reason string) (ClusterMember, error) {
	return c.changeMember(ctx, "remove a node", http.MethodDelete, memberPath(id), wire.RemoveMemberRequest{Reason: reason, SingleNode: true})
}

func memberPath(id pgcluster.NodeID) string {
	return "/v1/cluster/members/" + url.PathEscape(string(id))
}

func (c *Client) changeMember(ctx context.Context, action, method, path string, in any) (ClusterMember, error) {
	var out wire.MemberAnswer
	err := c.sendChange(ctx, action, method, path, in, &out)
	return ClusterMember(out.Member), err
}

func valueOrZero[T any](p *T) (value T) {
	if p != nil {
		value = *p
	}
	return value
}

// Operator sets the name under which the cluster's history records this client's changes. It must be called before c is
// used.
func (c *Client) Operator(name string) { c.operator = name }

// sendChange sends a cluster change to the nodes in turn until a node accepts or refuses it. It retries only after attempts
// that certainly had no effect. The action names the change in errors.
func (c *Client) sendChange(ctx context.Context, action, method, path string, in, out any) error {
	q := call{method: method, path: path, operator: c.operator}
	body, err := json.Marshal(in)
	if err != nil {
		return fmt.Errorf("%s: encode request: %w", action, err)
	}
	var lastErr error // the last error response, which is more informative than a connection error
	for i, misconfiguredInARow := 0, 0; ; i++ {
		respBody, err := c.sendAfterProbe(ctx, c.urls[i%len(c.urls)], q, body)
		if err == nil {
			if err := json.Unmarshal(respBody, out); err != nil {
				return fmt.Errorf("%s: decode response: %w: %w", action, failover.ErrUncertain, err)
			}
			return nil
		}
		if !isSafeToRetry(err) {
			return fmt.Errorf("%s: %w", action, markUncertain(err))
		}
		if _, responded := errors.AsType[*Problem](err); responded || lastErr == nil {
			lastErr = err
		}
		if misconfiguredInARow++; !isMisconfigured(err) {
			misconfiguredInARow = 0
		}
		if misconfiguredInARow == len(c.urls) {
			return fmt.Errorf("%s: %w", action, err)
		}
		if i%len(c.urls) == len(c.urls)-1 {
			sleep(ctx, changeRetryDelay)
		}
		if err := checkTimeLeft(ctx, i+1 >= len(c.urls)); err != nil {
			return fmt.Errorf("%s: %w; last error: %w", action, err, lastErr)
		}
	}
}

// sendAfterProbe sends a change to a node. If the client has several nodes, it first checks that this node responds,
// because the outcome of a change that is sent to a hung node would be unknown.
func (c *Client) sendAfterProbe(ctx context.Context, base string, q call, body []byte) ([]byte, error) {
	if len(c.urls) > 1 {
		if err := c.probe(ctx, base); err != nil {
			return nil, err
		}
	}
	return c.send(ctx, base, q, body)
}

const (
	changeRetryDelay = 200 * time.Millisecond // wait after a round in which no node accepted a change
	maxResponseTime  = time.Second            // how long a healthy node may take to respond
)

// checkTimeLeft returns an error if ctx has ended. Once every node has been tried (triedAll), it also returns an error
// if ctx may end before another attempt gets a response, because the outcome of that attempt would be unknown.
func checkTimeLeft(ctx context.Context, triedAll bool) error {
	if end, bounded := ctx.Deadline(); triedAll && bounded && time.Until(end) < maxResponseTime {
		return context.DeadlineExceeded
	}
	return ctx.Err()
}

// isSafeToRetry reports whether err proves that a change had no effect and that another attempt may succeed. That is
// the case if the request never reached the node, or if the node knows no leader or was removed.
func isSafeToRetry(err error) bool {
	if p, ok := errors.AsType[*Problem](err); ok {
		return p.Type == ProblemNoLeader || p.Type == ProblemRemoved
	}
	if _, ok := errors.AsType[*unresponsiveError](err); ok {
		return true
	}
	e, ok := errors.AsType[*net.OpError](err)
	return ok && e.Op == "dial" || isMisconfigured(err)
}

// markUncertain wraps err in failover.ErrUncertain unless err is a definite refusal by a node.
func markUncertain(err error) error {
	if p, ok := errors.AsType[*Problem](err); ok && p.Status/100 != 5 {
		return err
	}
	return fmt.Errorf("%w: %w", failover.ErrUncertain, err)
}
