package daemon

import (
	"context"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/controller"
	clusterapi "github.com/xpd-platform/xpd/failover/httpapi"
	"github.com/xpd-platform/xpd/feed/loader"
	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/notify/courier"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pipeline/outbox"
)

// reportingAgent is the agent as other nodes see it: its reports also describe the rest of the
// daemon. Raft must be open before the first report.
type reportingAgent struct {
	nodeAgent

	daemon *daemon
}

func (d *daemon) newReportingAgent() reportingAgent { return reportingAgent{d.agent, d} }

// Changed waits for the agent's next status report and adds the state of the daemon's other components.
func (a reportingAgent) Changed(ctx context.Context, after uint64) pgcluster.Report {
	r, d := a.daemon.awaitReport(ctx, a.nodeAgent, after), a.daemon
	r.LeaseLeft = d.lease.Left()
	// Touch returns how long this node has had contact with a Raft leader, and the length of the outage before that contact.
	r.LeaderFor, r.Leaderless = d.raft.Touch()
	// Folder is the ID of the node's directory.
	r.Folder, r.Requests = d.verifiedDirID(), d.requestStats.recent(time.Now())
	// These flags announce the features of this release: arbitrary member names (AnyName), tokens in the cluster state (Roster),
	// trials of PostgreSQL settings (Tries), and major upgrades.
	r.AnyName, r.Roster, r.Tries, r.Upgrades = true, true, true, true
	r.Releases, r.StoresResults, r.RecoversWrites = true, true, true
	d.describeSite(&r.Site)
	latencies := d.requestStats.lastSecond(time.Now())
	r.Latencies, r.Jobs = latencies.Trim(), d.throttle.Status().Jobs
	r.Backups, r.LatestErasure = d.backups.status(), d.erasures.Latest()
	finding.AddToReport(&r, slices.Concat(
		d.dispatcher.Findings(), d.tasks.Findings(), d.panics.Findings(), d.erasures.Findings(), d.warnAboutWrites(), d.warnAboutAddresses(),
		d.sites.link.Findings(), d.lostWrites.Findings()))
	// Release 0.3 ignores findings (diagnosed problems), and reads only these lists of failing notification
	// receivers (Untold), sinks and feeds.
	r.Untold, r.Sinks, r.Feeds = d.dispatcher.Failing(), d.sinks.Troubles(), d.feeds.Troubles()
	if d.endpoints != nil {
		r.Endpoints = d.endpoints.Status()
		finding.AddToReport(&r, d.endpoints.Findings())
	}
	if d.pools.Exhausted() {
		r.Pool = new(d.pools.Use())
	}
	if d.certs != nil {
		r.UnusedTLS, r.CertificateEnds = d.certs.RejectionReason(), d.certs.NotAfter()
	}
	state, _ := d.raft.State()
	view := d.controller.View()
	r.ManagesHBA = true
	finding.AddToReport(&r, clusterapi.WarnAboutIgnoredHBA(state, view))
	// Unheard lists the peers whose xpd is unreachable, and Unreached the peers whose PostgreSQL is unreachable.
	for _, p := range failover.Peers(d.Node, state, view, d.pools.Lost()) {
		if !p.Hears() && p.Heard >= 0 { // A peer that never responded may not have been queried yet.
			r.Unheard = append(r.Unheard, p.Node)
		}
		if !p.Reaches() {
			r.Unreached = append(r.Unreached, p.Node)
		}
	}
	return r
}

// mixedReleaseNodes reads the reports of other nodes, which may still run release 0.3.
type mixedReleaseNodes struct{ controller.Nodes }

// Report converts the lists that release 0.3 sends instead of findings.
func (n mixedReleaseNodes) Report(ctx context.Context, id pgcluster.NodeID, after uint64, wait time.Duration) (pgcluster.Report, error) {
	r, err := n.Nodes.Report(ctx, id, after, wait)
	if len(r.Findings) == 0 {
		finding.AddToReport(&r, slices.Concat(courier.WarnAboutReceivers(r.Untold), outbox.WarnAboutSinks(r.Sinks), loader.WarnAboutFeeds(r.Feeds)))
	}
	return r, err
}
