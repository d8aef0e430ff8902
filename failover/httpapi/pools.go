package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/route"
	"github.com/xpd-platform/xpd/pgcluster"
)

// LocalPools controls the connection pools of this node's endpoints.
type LocalPools interface {
	ListPools(ctx context.Context) (wire.EndpointPools, error)
	ChangePools(ctx context.Context, q wire.PoolRequest) error
}

// PoolPeers controls the connection pools of a member, which can be this node.
type PoolPeers interface {
	ListPools(ctx context.Context, id pgcluster.NodeID) (wire.EndpointPools, error)
	ChangePools(ctx context.Context, id pgcluster.NodeID, q wire.PoolRequest) error
}

// Pools holds the dependencies of the routes for pgctl pools.
type Pools struct {
	Local LocalPools // Nil on a node without endpoints.
	Peers PoolPeers
}

const (
	maxPoolPause     = time.Hour
	nodePoolsTimeout = 3 * time.Second // shorter than requestTimeout, so that a hanging node does not fail the whole request
)

var errNoEndpoints = errors.New("the node serves no endpoints")

func (s *server) listPoolRoutes() []route.Route {
	dba := route.Roles(access.RoleDBA)
	return limitRoutes([]route.Route{{
		Pattern: "GET /v1/cluster/pools", ID: "listClusterPools", Summary: "List the connection pools of all nodes' endpoints",
		Access: dba, Handler: route.NoBody(s.listClusterPools),
	}, changeRoute(s, s.changeClusterPools, route.Route{
		Pattern: "POST /v1/cluster/pools", ID: "changeClusterPools", Summary: "Pause, resume, reconnect or refresh the connection pools of all nodes",
		Description: "Nodes that did not confirm the change appear as failures, with status 200. The response does not wait for running transactions.",
		Access:      dba,
	}), {
		Pattern: "GET /v1/node/pools", ID: "listNodePools", Summary: "List this node's connection pools (between nodes)",
		Access: route.Nodes(), Handler: route.NoBody(s.listNodePools),
	}, {
		Pattern: "POST /v1/node/pools", ID: "changeNodePools", Summary: "Change this node's connection pools (between nodes)",
		Access: route.Nodes(), Handler: route.JSON(s.changeNodePools),
	}})
}

func (s *server) listClusterPools(r *route.Request) (wire.EndpointPools, error) {
	nodes := s.listEndpointNodes()
	lists := make([]wire.EndpointPools, len(nodes))
	result := callNodes(r.Context(), nodes, func(ctx context.Context, i int) (err error) {
		lists[i], err = s.Pools.Peers.ListPools(ctx, nodes[i])
		return err
	})
	all := wire.EndpointPools{Pools: []wire.EndpointPool{}, Failures: result.Failures}
	for _, list := range lists {
		all.Pools, all.Pauses = append(all.Pools, list.Pools...), append(all.Pauses, list.Pauses...)
	}
	return all, nil
}

func (s *server) changeClusterPools(a changeRequest[wire.PoolRequest]) (wire.PoolResult, error) {
	if err := checkPoolRequest(a.in); err != nil {
		return wire.PoolResult{}, err
	}
	nodes := s.listEndpointNodes()
	if a.in.Action != wire.PoolRefresh { // A refresh only does sooner what the endpoints do by themselves.
		if len(nodes) == 0 {
			return wire.PoolResult{}, &failover.RefusedError{Reason: "no node serves endpoints, so there are no pools"}
		}
		entry := a.auditEntry(describePoolRequest(a.in), a.in.Reason)
		if _, err := s.Change(a.Context(), func(st failover.State, v failover.View) (failover.State, error) {
			return failover.RecordAudit(st, v, entry), nil
		}); err != nil {
			return wire.PoolResult{}, err
		}
	}
	return callNodes(a.Context(), nodes, func(ctx context.Context, i int) error { return s.Pools.Peers.ChangePools(ctx, nodes[i], a.in) }), nil
}

func checkPoolRequest(q wire.PoolRequest) error {
	pause, maxSeconds := q.Action == wire.PoolPause, int(maxPoolPause.Seconds())
	switch {
	case !slices.Contains([]wire.PoolAction{wire.PoolPause, wire.PoolResume, wire.PoolReconnect, wire.PoolRefresh}, q.Action):
		return invalid("action", fmt.Sprintf("must be pause, resume, reconnect or refresh, but is %.40q", q.Action))
	case pause && len(q.Databases) == 0:
		return invalid("databases", "must name at least one database for a pause")
	case pause && (q.Seconds < 1 || q.Seconds > maxSeconds):
		return invalid("seconds", fmt.Sprintf("must be between 1 and %d, but is %d", maxSeconds, q.Seconds))
	}
	return checkReason(q.Reason)
}

func describePoolRequest(q wire.PoolRequest) string {
	if len(q.Databases) == 0 {
		return fmt.Sprintf("%s all pools", q.Action)
	}
	return fmt.Sprintf("%s the pools of %s", q.Action, strings.Join(q.Databases, ", "))
}

// listEndpointNodes returns the members whose last report has endpoints.
func (s *server) listEndpointNodes() (nodes []pgcluster.NodeID) {
	st, _ := s.State()
	view := s.View()
	for _, m := range st.Members {
		if view.Reports[m.ID].Report.Endpoints != nil {
			nodes = append(nodes, m.ID)
		}
	}
	return nodes
}

// callNodes runs call concurrently for the index of each node.
func callNodes(ctx context.Context, nodes []pgcluster.NodeID, call func(ctx context.Context, i int) error) wire.PoolResult {
	ctx, cancel := context.WithTimeout(ctx, nodePoolsTimeout)
	defer cancel()
	errs := make([]error, len(nodes))
	var wg sync.WaitGroup
	for i := range nodes {
		wg.Go(func() { errs[i] = call(ctx, i) })
	}
	wg.Wait()
	result := wire.PoolResult{Nodes: []pgcluster.NodeID{}}
	for i, id := range nodes {
		if errs[i] == nil {
			result.Nodes = append(result.Nodes, id)
		} else {
			result.Failures = append(result.Failures, wire.PoolFailure{Node: id, Error: explainPoolFailure(errs[i])})
		}
	}
	return result
}

// explainPoolFailure describes the error of a request to a node. The text of an error response starts with its status.
func explainPoolFailure(err error) string {
	text := rootCause(err).Error()
	switch status, _, _ := strings.Cut(text, " "); status {
	case strconv.Itoa(http.StatusNotFound):
		return "the node runs an xpd that is too old for this command"
	case strconv.Itoa(http.StatusConflict):
		_, text, _ = strings.Cut(text, ": ")
	}
	return text
}

func (s *server) listNodePools(r *route.Request) (wire.EndpointPools, error) {
	if s.Pools.Local == nil {
		return wire.EndpointPools{}, refusePools(errNoEndpoints)
	}
	pools, err := s.Pools.Local.ListPools(r.Context())
	return pools, refusePools(err)
}

func (s *server) changeNodePools(r *route.Request, q wire.PoolRequest) (route.None, error) {
	if s.Pools.Local == nil {
		return route.None{}, refusePools(errNoEndpoints)
	}
	return route.None{}, refusePools(s.Pools.Local.ChangePools(r.Context(), q))
}

// refusePools turns an error into a refusal, whose text reaches the operator. It returns nil for nil.
func refusePools(err error) error {
	if err == nil {
		return nil
	}
	return &failover.RefusedError{Reason: err.Error()}
}
