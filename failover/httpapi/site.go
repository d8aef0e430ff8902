package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/route"
	"github.com/xpd-platform/xpd/pgcluster"
)

// SiteLink connects the routes to this node's exchange with the other site.
type SiteLink interface {
	// Introduce passes on the nodes of an active site that polls a new standby site.
	Introduce(members []pgcluster.Member)
	// ReportRival passes on the name of a site that this site has removed, and that accepts writes too.
	ReportRival(name string)
	// Changed returns a channel that is closed once this node has a state with an index above after.
	Changed(after uint64) <-chan struct{}
}

func (s *server) listSiteRoutes() []route.Route {
	dba := route.Roles(access.RoleDBA)
	return []route.Route{changeRoute(s, s.addSite, route.Route{
		Pattern: "POST /v1/cluster/site", ID: "addSite", Summary: "Add a standby site",
		Description: "The nodes of the new site must be running with --standby-site.", Access: dba,
	}), changeRoute(s, s.removeSite, route.Route{
		Pattern: "DELETE /v1/cluster/site", ID: "removeSite", Summary: "Remove the standby site", Access: dba, OptionalBody: true,
	}), {
		Pattern: "GET /v1/cluster/site/switchover", ID: "planSiteSwitchover", Summary: "Preview a site switchover",
		Description: dryRunNote, Access: dba, Handler: s.serveSitePlan(failover.PlanSiteSwitchover), Params: []route.Param{forceParam()},
	}, changeRoute(s, s.switchSite, route.Route{
		Pattern: "POST /v1/cluster/site/switchover", ID: "switchSite", Summary: "Swap the roles of the two sites without data loss",
		Description: "Only the active site accepts this request.", Access: dba, OptionalBody: true, Status: http.StatusAccepted, Returns: hasStarted,
	}), {
		Pattern: "GET /v1/cluster/site/promote", ID: "planSitePromotion", Summary: "Preview the forced promotion of this standby site",
		Description: dryRunNote, Access: dba, Handler: s.serveSitePlan(failover.PlanSitePromotion),
	}, changeRoute(s, s.promoteSite, route.Route{
		Pattern: "POST /v1/cluster/site/promote", ID: "promoteSite", Summary: "Promote this standby site, even if acknowledged writes are lost",
		Access: dba, Status: http.StatusAccepted, Returns: hasStarted,
	}), {
		Pattern: "POST /v1/node/site", ID: "getSiteReport", Summary: "Get this site's report (between the nodes of two sites)",
		Access: route.Nodes(), Handler: route.JSON(s.reportSite),
	}}
}

func (s *server) serveSitePlan(plan func(failover.State, failover.View, failover.Policy) failover.SitePlan) route.Handler {
	return serveRedacted(func(r *http.Request) (failover.SitePlan, error) {
		st, _ := s.State()
		return plan(st, s.View(), s.switchoverPolicy(isForced(r))), nil
	})
}

func (s *server) changeSite(ctx context.Context, e failover.AuditEntry, f rule) (wire.SiteAnswer, error) {
	if err := checkReason(e.Reason); err != nil {
		return wire.SiteAnswer{}, err
	}
	st, err := s.commitChange(ctx, e, f)
	return wire.SiteAnswer{Site: failover.DescribeSite(st, s.View(), s.Policy), Operation: st.Op}, err
}

func (s *server) addSite(a changeRequest[wire.AddSiteRequest]) (wire.SiteAnswer, error) {
	m, err := pgcluster.ParseMember(a.in.Member)
	if err != nil {
		return wire.SiteAnswer{}, invalid("member", err.Error())
	}
	if err := pgcluster.CheckSiteName(a.in.Name); err != nil && a.in.Name != "" {
		return wire.SiteAnswer{}, invalid("name", err.Error())
	}
	peer, refusal := s.identifySite(a.Context(), m)
	return s.changeSite(a.Context(), a.auditEntry("add the site of "+m.HTTPAddr(), a.in.Reason), func(st failover.State, v failover.View) (failover.State, error) {
		if refusal != nil {
			return st, refusal
		}
		return failover.AddSite(st, v, s.Policy, a.in.Name, peer)
	})
}

// identifySite asks m for its site. As for a new member, only the leader contacts the address, and only if a site can be added.
func (s *server) identifySite(ctx context.Context, m pgcluster.Member) (failover.PeerSite, error) {
	st, _ := s.State()
	if s.Leader() != s.Self {
		return failover.PeerSite{}, failover.ErrNotLeader
	}
	if err := failover.CheckAddSite(st, s.View(), s.Policy); err != nil {
		return failover.PeerSite{}, err
	}
	identity, err := s.Identify(ctx, m)
	members, _ := pgcluster.ParseMembers(identity.SiteMembers) // The list is empty unless the site is new.
	var refusal string
	switch self, _ := st.Member(s.Self); {
	case err != nil:
		refusal = fmt.Sprintf("no xpd with this cluster's secret and certificate authority responds as %s at %s: %s (%v)",
			m.ID, m.HTTPAddr(), wire.StartSiteAdvice, rootCause(err))
	case identity.Node != m.ID:
		refusal = fmt.Sprintf("the node at %s is %s, not %s", m.HTTPAddr(), identity.Node, m.ID)
	case identity.Cluster != "":
		refusal = fmt.Sprintf("%s already belongs to a cluster: start the nodes of the new site with --standby-site and empty directories", m.ID)
	case len(members) == 0:
		refusal = fmt.Sprintf("%s has not formed a standby site yet: %s", m.ID, wire.StartSiteAdvice)
	case self.IsLoopback() != members[0].IsLoopback():
		refusal = "only one of the sites has loopback addresses, which the other site cannot reach: put the hosts' network addresses in --cluster"
	default:
		return failover.PeerSite{Name: identity.NewSite, Members: members}, nil
	}
	return failover.PeerSite{}, &failover.RefusedError{Reason: refusal}
}

func (s *server) removeSite(a changeRequest[wire.ReasonRequest]) (wire.SiteAnswer, error) {
	return s.changeSite(a.Context(), a.auditEntry("remove the standby site", a.in.Reason), func(st failover.State, v failover.View) (failover.State, error) {
		return failover.RemoveSite(st, v, s.Policy, a.historyReason(a.in.Reason))
	})
}

func (s *server) switchSite(a changeRequest[wire.SwitchSiteRequest]) (wire.SiteAnswer, error) {
	action := markForced("site switchover", a.in.Force)
	return s.changeSite(a.Context(), a.auditEntry(action, a.in.Reason), func(st failover.State, v failover.View) (failover.State, error) {
		return failover.SwitchSite(st, v, s.switchoverPolicy(a.in.Force), a.historyReason(a.in.Reason))
	})
}

func (s *server) promoteSite(a changeRequest[wire.PromoteSiteRequest]) (wire.SiteAnswer, error) {
	policy, err := s.replayPolicy(a.in.MaxReplay)
	if err != nil {
		return wire.SiteAnswer{}, err
	}
	return s.changeSite(a.Context(), a.auditEntry("promote this site", a.in.Reason), func(st failover.State, v failover.View) (failover.State, error) {
		if st.Site != nil && st.Site.Name != a.in.Site {
			return st, &failover.RefusedError{Reason: fmt.Sprintf("the request is for site %.40q, but this is site %s", a.in.Site, st.Site.Name)}
		}
		return failover.PromoteSite(st, v, policy, a.historyReason(a.in.Reason))
	})
}

// reportSite serves the long poll of a node of the other site.
func (s *server) reportSite(r *route.Request, in wire.SitePoll) (failover.SiteReport, error) {
	st, _ := s.State()
	if st.Site == nil && st.SystemID != "" {
		return failover.SiteReport{}, kindUnavailable.problem(explain.UnpairedCluster)
	}
	if st.Site == nil || s.SiteLink == nil {
		return failover.SiteReport{}, kindUnavailable.problem("this node has no cluster state with a second site")
	}
	if in.Unfenced != "" && in.Unfenced != st.Site.Peer.Name {
		s.SiteLink.ReportRival(in.Unfenced)
	}
	if st.Site.Term == 0 && in.To == st.Site.Name {
		s.SiteLink.Introduce(in.Members)
	}
	select {
	case <-r.Context().Done():
	case <-s.SiteLink.Changed(in.After):
	case <-time.After(min(time.Duration(in.WaitMS)*time.Millisecond, maxWait)):
	}
	st, index := s.State()
	out := failover.ReportSite(st, index, s.View(), s.Policy, s.Lease.Left() > 0)
	if index == in.After {
		out.Shared = nil
	}
	return out, nil
}
