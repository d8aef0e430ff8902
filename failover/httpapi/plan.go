package httpapi

import (
	"fmt"
	"net/http"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/pgcluster"
)

// plan serves the dry run of a failover or switchover. A refusal is part of the response and not an error.
func (s *server) plan(r *http.Request) (wire.ClusterPlan, error) {
	q := r.URL.Query()
	st, _ := s.State()
	v := s.View()
	to := pgcluster.NodeID(q.Get("to"))
	if to != "" {
		if _, err := pgcluster.ParseNodeID(string(to)); err != nil {
			return wire.ClusterPlan{}, invalid("to", err.Error())
		}
	}
	body := wire.ClusterPlan{SeenBy: s.Self, Confirmed: s.group(v).Confirmed}
	switch kind := failover.Kind(q.Get("kind")); kind { //nolint:exhaustive // The other kinds have no dry run here.
	case failover.KindFailover:
		body.Plan = failover.PlanFailover(st, v, s.Policy, to)
	case failover.KindSwitchover:
		body.Plan = failover.PlanSwitchover(st, v, s.switchoverPolicy(isForced(r)), to)
	default:
		return wire.ClusterPlan{}, invalid("kind", fmt.Sprintf("must be failover or switchover, but is %.40q", kind))
	}
	return body, nil
}
