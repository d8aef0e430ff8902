package httpapi

import (
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/pgcluster"
)

// absenceOf returns the maintenance, fence or reclone that keeps node id out of service, if the state has one.
func absenceOf(st failover.State, id pgcluster.NodeID) wire.AbsenceAnswer {
	out := wire.AbsenceAnswer{Node: id}
	if a, ok := st.Absent[id]; ok {
		out.Absent = &a
	}
	return out
}

func (s *server) beginMaintenance(a changeRequest[wire.PauseRequest]) (wire.AbsenceAnswer, error) {
	id := memberID(a.Request)
	if a.in.Seconds < 1 || a.in.Seconds > maxPauseSeconds {
		return wire.AbsenceAnswer{}, invalid("seconds", fmt.Sprintf("must be a number from 1 to %d, but is %d", maxPauseSeconds, a.in.Seconds))
	}
	duration := time.Duration(a.in.Seconds) * time.Second
	return s.changeAbsence(a.Request, a.requester, a.in.Reason, fmt.Sprintf("maintenance of %s for %s", id, duration),
		func(st failover.State, v failover.View) (failover.State, error) {
			until := v.Wall.Add(duration) // Use the leader's clock, which also ends the maintenance.
			return failover.SetMaintenance(st, v, s.Policy, id, until, a.historyReason(a.in.Reason))
		})
}

func (s *server) endMaintenance(a changeRequest[wire.ReasonRequest]) (wire.AbsenceAnswer, error) {
	id := memberID(a.Request)
	return s.changeAbsence(a.Request, a.requester, a.in.Reason, fmt.Sprintf("end of the maintenance of %s", id),
		func(st failover.State, v failover.View) (failover.State, error) {
			return failover.EndMaintenance(st, v, s.Policy, id, a.historyReason(a.in.Reason))
		})
}

func (s *server) fence(a changeRequest[wire.ReasonRequest]) (wire.AbsenceAnswer, error) {
	id := memberID(a.Request)
	return s.changeAbsence(a.Request, a.requester, a.in.Reason, fmt.Sprintf("fence %s", id),
		func(st failover.State, v failover.View) (failover.State, error) {
			return failover.Fence(st, v, s.Policy, id, a.historyReason(a.in.Reason))
		})
}

func (s *server) unfence(a changeRequest[wire.ReasonRequest]) (wire.AbsenceAnswer, error) {
	id := memberID(a.Request)
	return s.changeAbsence(a.Request, a.requester, a.in.Reason, fmt.Sprintf("unfence %s", id),
		func(st failover.State, v failover.View) (failover.State, error) {
			return failover.Unfence(st, v, s.Policy, id, a.historyReason(a.in.Reason))
		})
}

func (s *server) reclone(a changeRequest[wire.RecloneRequest]) (wire.AbsenceAnswer, error) {
	id, action := memberID(a.Request), "reclone "
	if a.in.Discard {
		action = "reclone, and discard the data of, "
	}
	return s.changeAbsence(a.Request, a.requester, a.in.Reason, action+string(id),
		func(st failover.State, v failover.View) (failover.State, error) {
			return failover.Reclone(st, v, s.Policy, id, a.in.Discard, a.historyReason(a.in.Reason))
		})
}

func (s *server) cancelReclone(a changeRequest[wire.ReasonRequest]) (wire.AbsenceAnswer, error) {
	id := memberID(a.Request)
	return s.changeAbsence(a.Request, a.requester, a.in.Reason, fmt.Sprintf("cancel the reclone of %s", id),
		func(st failover.State, v failover.View) (failover.State, error) {
			return failover.CancelReclone(st, v, s.Policy, id, a.historyReason(a.in.Reason))
		})
}

// changeAbsence applies f, which starts or ends the maintenance, fence or reclone of the node in the request's path. The audit log
// records requester, the requester's reason, and action, which describes the change.
func (s *server) changeAbsence(r *http.Request, requester failover.Asker, reason, action string, f rule) (wire.AbsenceAnswer, error) {
	if err := checkReason(reason); err != nil {
		return wire.AbsenceAnswer{}, err
	}
	st, err := s.commitChange(r.Context(), failover.AuditEntry{Asker: requester, Action: action, Reason: reason}, f)
	return absenceOf(st, memberID(r)), err
}

// planReclone serves the dry run of a reclone. A refusal is part of the response and not an error.
func (s *server) planReclone(r *http.Request) (wire.ReclonePlan, error) {
	discard := false
	if raw := r.URL.Query().Get("discard"); raw != "" {
		var err error
		if discard, err = strconv.ParseBool(raw); err != nil {
			return wire.ReclonePlan{}, invalid("discard", fmt.Sprintf("must be true or false, but is %.40q", raw))
		}
	}
	st, _ := s.State()
	v := s.View()
	return wire.ReclonePlan{
		ReclonePlan: failover.PlanReclone(st, v, s.Policy, memberID(r), discard), SeenBy: s.Self, Confirmed: s.group(v).Confirmed,
	}, nil
}
