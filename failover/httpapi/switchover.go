package httpapi

import (
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/wire"
)

func (s *server) switchover(a changeRequest[wire.SwitchoverRequest]) (wire.OperationAnswer, error) {
	if err := checkReason(a.in.Reason); err != nil {
		return wire.OperationAnswer{}, err
	}
	st, err := s.commitChange(a.Context(), a.auditEntry(actionWithNode("switchover", "to", a.in.To), a.in.Reason), func(st failover.State, v failover.View) (failover.State, error) {
		return failover.Switchover(st, v, s.Policy, a.in.To, a.historyReason(a.in.Reason))
	})
	return wire.OperationAnswer{Operation: st.Op}, err
}
