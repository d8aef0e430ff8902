package httpapi

import (
	"net/http"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/route"
)

func (s *server) listReleaseRoutes() []route.Route {
	dba := route.Roles(access.RoleDBA)
	return []route.Route{{
		Pattern: "GET /v1/cluster/members/{id}/release", ID: "getRelease", Summary: "Preview a release, or get its progress",
		Description: dryRunNote, Access: dba, Handler: serveRedacted(s.describeRelease),
	}, changeRoute(s, s.beginRelease, route.Route{
		Pattern: "POST /v1/cluster/members/{id}/release", ID: "releaseNode", Summary: "End the cluster and turn the primary into plain PostgreSQL",
		Description: "The request is refused (409) for a standby. A release cannot be undone, and the cluster refuses all later changes.",
		Access:      dba, OptionalBody: true, Status: http.StatusAccepted, Returns: hasStarted,
	})}
}

func (s *server) describeRelease(r *http.Request) (failover.ReleaseStatus, error) {
	st, _ := s.State()
	return failover.DescribeRelease(st, s.View(), s.Policy, memberID(r)), nil
}

func (s *server) beginRelease(a changeRequest[wire.ReasonRequest]) (wire.AbsenceAnswer, error) {
	id := memberID(a.Request)
	return s.changeAbsence(a.Request, a.requester, a.in.Reason, "release "+string(id),
		func(st failover.State, v failover.View) (failover.State, error) {
			return failover.Release(st, v, s.Policy, id, a.historyReason(a.in.Reason))
		})
}
