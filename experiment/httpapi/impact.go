package httpapi

import (
	"context"
	"fmt"
	"strconv"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/impact"
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/route"
)

// Impacts reports how changes affect feature flags, and decides change requests. ApproveRequest and RejectRequest return
// experiment.ErrNotFound for an unknown ID.
type Impacts interface {
	ListImpacts(ctx context.Context, flag string) ([]experiment.ImpactRecord, error)
	Usage(ctx context.Context) (experiment.TargetUsage, error)
	ListRequests(ctx context.Context) ([]experiment.ChangeRequest, error)
	ApproveRequest(ctx context.Context, id int64) error
	RejectRequest(ctx context.Context, id int64) error
}

func (s *server) listImpactRoutes() []route.Route {
	approvers, id := route.Roles(access.RoleExperimenter, access.RoleOwner), route.Path("id", "The ID of the change request.")
	return withDeadline(listTimeout, withNote(s.Logger, []route.Route{{
		Pattern: "GET /v1/flags/{key}/impacts", ID: "listFlagImpacts", Summary: "List the changes of the values that a flag serves",
		Description: "The list includes changes through experiments, segments and domains.",
		Access:      route.Experiments(), Handler: route.NoBody(withKey(s.listImpacts)),
	}, {
		Pattern: "GET /v1/usage", ID: "getUsage", Summary: "List the definitions that depend on each segment and each domain",
		Access: route.Experiments(), Handler: route.NoBody(func(r *route.Request) (experiment.TargetUsage, error) { return s.Impacts.Usage(r.Context()) }),
	}, {
		Pattern: "GET /v1/change-requests", ID: "listChangeRequests", Summary: "List the pending and the latest closed change requests",
		Access: route.Experiments(), Handler: route.NoBody(s.listChangeRequests),
	}, {
		Pattern: "POST /v1/change-requests/{id}/approve", ID: "approveChangeRequest", Summary: "Approve and apply another user's change request",
		Access: approvers, Handler: route.NoBody(withRequestID(s.approveChangeRequest)), Params: changeParams(id),
	}, {
		Pattern: "POST /v1/change-requests/{id}/reject", ID: "rejectChangeRequest", Summary: "Reject or withdraw a change request",
		Access: approvers, Handler: route.NoBody(withRequestID(s.rejectChangeRequest)), Params: changeParams(id),
	}}))
}

func (s *server) listImpacts(r *route.Request, key string) (wire.FlagImpacts, error) {
	records, err := s.Impacts.ListImpacts(r.Context(), key)
	return wire.FlagImpacts{Impacts: append([]experiment.ImpactRecord{}, records...)}, err
}

func (s *server) listChangeRequests(r *route.Request) (wire.ChangeRequests, error) {
	requests, err := s.Impacts.ListRequests(r.Context())
	return wire.ChangeRequests{Requests: requests}, err
}

func (s *server) approveChangeRequest(r *route.Request, id int64) (wire.AppliedChange, error) {
	err := s.Impacts.ApproveRequest(r.Context(), id)
	return wire.AppliedChange{Impact: impactOf(r.Context())}, err
}

func (s *server) rejectChangeRequest(r *route.Request, id int64) (route.None, error) {
	return route.None{}, s.Impacts.RejectRequest(r.Context(), id)
}

// withRequestID passes the path parameter id to serve.
func withRequestID[Out any](serve func(*route.Request, int64) (Out, error)) func(*route.Request) (Out, error) {
	return func(r *route.Request) (out Out, _ error) {
		id, err := strconv.ParseInt(r.Param("id"), 10, 64)
		if err != nil {
			return out, experiment.ErrNotFound
		}
		return serve(r, id)
	}
}

// impactOf returns the impact of the change that the store has made in ctx, or nil if the change affects no flag and needs no approval.
func impactOf(ctx context.Context) *experiment.Impact {
	if i := experiment.NoteOf(ctx).Impact; i != nil && (len(i.Flags)+len(i.Canceled) > 0 || i.ApprovalDomain != "") {
		return i
	}
	return nil
}

// warnAboutImpact returns the warnings for a change of an experiment, a segment or a domain. With namesFlags, they also name the
// affected flags, of which the author of a segment or a domain may not know.
func warnAboutImpact(ctx context.Context, namesFlags bool) (out warnings) {
	i := impactOf(ctx)
	if i == nil {
		return nil
	}
	if i.ApprovalDomain != "" {
		out.add(fmt.Sprintf("approval: the domain %s guards an affected flag, so the change takes effect only after a colleague approves it", i.ApprovalDomain))
	}
	for _, flag := range i.Unguarded {
		out.add("flags: later changes of the flag " + flag + " no longer need approval")
	}
	for _, f := range i.Flags {
		if namesFlags {
			out.add(fmt.Sprintf("flags: the value of the flag %s changes, for example %s", f.Flag, f.Moves[0].Describe()))
		}
		for _, rule := range f.Overridden {
			out.add(fmt.Sprintf("flags: the experiment overrides %s of the flag %s: to exclude these units, move that rule above the experiment", rule, f.Flag))
		}
		for _, value := range f.Reached {
			out.add(fmt.Sprintf("flags: units that leave the experiment get %s of the flag %s", value, f.Flag))
		}
		for _, step := range f.BiasingSteps {
			out.add(fmt.Sprintf("flags: above the experiment in the flag %s, %s, which will bias the result: "+
				"remove the step, or move the experiment above that rule", f.Flag, step))
		}
	}
	return append(out, warnAboutCanceledReviews(i)...)
}

func warnAboutCanceledReviews(i *experiment.Impact) (out warnings) {
	for _, r := range i.Canceled {
		out.add("approval: the change cancels " + r.Describe())
	}
	return out
}

// warnAboutFlagImpact names the experiments whose results the change of a flag biases, and the reviews that the change cancels.
func warnAboutFlagImpact(i *experiment.Impact) (out warnings) {
	for _, f := range i.Flags {
		for _, key := range f.Biases {
			out.add("experiments: the change biases " + key + ", because " + impact.BiasReason)
		}
	}
	return append(out, warnAboutCanceledReviews(i)...)
}
