package httpapi

import (
	"net/http"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/internal/route"
)

func (s *server) switchover(a changeRequest[wire.SwitchoverRequest]) (wire.OperationAnswer, error) {
	if err := checkReason(a.in.Reason); err != nil {
		return wire.OperationAnswer{}, err
	}
	action := actionWithNode(markForced("switchover", a.in.Force), "to", a.in.To)
	st, err := s.commitChange(a.Context(), a.auditEntry(action, a.in.Reason), func(st failover.State, v failover.View) (failover.State, error) {
		return failover.Switchover(st, v, s.switchoverPolicy(a.in.Force), a.in.To, a.historyReason(a.in.Reason))
	})
	return wire.OperationAnswer{Operation: st.Op}, err
}

func (s *server) switchoverPolicy(force bool) failover.Policy {
	p := s.Policy
	p.ForceSwitchover = force
	return p
}

// markForced returns the action for the audit log.
func markForced(action string, force bool) string {
	if force {
		return "forced " + action
	}
	return action
}

// forceParam declares the query parameter of the dry runs that isForced reads.
func forceParam() route.Param {
	return route.Query[bool]("force", "If true, preview a switchover that accepts a full disk or a lack of WAL archiving.")
}

func isForced(r *http.Request) bool { return r.URL.Query().Get("force") == "true" }
