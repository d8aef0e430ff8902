package httpapi

import (
	"context"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/route"
)

// ApprovalInbox lists the experiments that wait for approval, and stores rejections. The approver is the principal of the
// context. These methods are not in Reviews, because a released interface cannot gain methods.
type ApprovalInbox interface {
	PendingApprovals(ctx context.Context) ([]experiment.PendingApproval, error)
	Reject(ctx context.Context, key string, version int64, comment string) (experiment.Review, error)
}

func (s *server) listInboxRoutes() []route.Route {
	return withDeadline(s.Timeout, []route.Route{{
		Pattern: "GET /v1/pending-approvals", ID: "listPendingApprovals", Summary: "List the experiments that are waiting for approval",
		Access: route.Experiments(), Handler: route.NoBody(s.listPendingApprovals),
	}, {
		Pattern: "PUT /v1/experiments/{key}/rejection", ID: "rejectExperiment", Summary: "Reject the current version of an experiment",
		Description: "The version cannot go live until the same approver approves it. A new version is reviewed on its own.",
		Access:      route.Experiments(), Handler: route.Decoding[wire.RejectionRequest](withKey(s.reject)), Params: []route.Param{requiredIfMatchParam()},
	}})
}

func (s *server) listPendingApprovals(r *route.Request) (wire.PendingApprovals, error) {
	pending, err := s.ApprovalInbox.PendingApprovals(r.Context())
	return wire.PendingApprovals{Pending: pending}, err
}

func (s *server) reject(r *route.Request, key string) (experiment.Review, error) {
	version, err := parseIfMatch(r.Request)
	if err != nil {
		return experiment.Review{}, err
	}
	if version == 0 {
		return experiment.Review{}, kindIfMatchMissing.problem("set If-Match to the ETag of the version that you have reviewed and want to reject")
	}
	var in wire.RejectionRequest
	if err := r.Decode(&in); err != nil {
		return experiment.Review{}, err
	}
	return s.ApprovalInbox.Reject(r.Context(), key, version, strings.TrimSpace(in.Comment))
}
