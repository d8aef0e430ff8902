package httpapi

import (
	"context"
	"fmt"
	"net/http"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// ImpactSource is the part of the agent that previews the effect of a switchover on applications.
type ImpactSource interface {
	SwitchoverImpact(ctx context.Context) (pgcluster.SwitchoverImpact, error)
}

// switchoverImpact serves the primary's unlogged tables and long transactions, queried live.
func (s *server) switchoverImpact(r *http.Request) (pgcluster.SwitchoverImpact, error) {
	switch st, _ := s.State(); {
	case st.Primary.Access != failover.AccessOpen:
		return pgcluster.SwitchoverImpact{}, &failover.RefusedError{Reason: "no primary accepts clients: run pgctl why"}
	case st.Primary.Node != s.Self || s.Impact == nil:
		return pgcluster.SwitchoverImpact{}, &failover.RefusedError{Reason: fmt.Sprintf("%s is not the primary: send the request to %s", s.Self, st.Primary.Node)}
	}
	impact, err := s.Impact.SwitchoverImpact(r.Context())
	if err != nil {
		return impact, kindUnavailable.problem("PostgreSQL on " + string(s.Self) + " does not respond: " + err.Error())
	}
	return impact, nil
}
