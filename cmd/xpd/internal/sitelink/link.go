// Package sitelink connects a node to the other site: it polls that site's reports, and forwards requests to the active site.
// Package failover decides what the reports mean.
package sitelink

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/pgcluster"
)

const (
	longPoll   = 500 * time.Millisecond
	shortPoll  = 20 * time.Millisecond   // while writes wait for news from the other site
	urgentFor  = 30 * time.Second        // limits the short polls during a lasting outage
	pollGrace  = 1500 * time.Millisecond // a poll times out this long after its duration
	retryDelay = 200 * time.Millisecond
	// maxReportSkew is the time after which a node's report no longer competes with the newer reports of other nodes.
	maxReportSkew = time.Second
)

// Log provides this site's replicated state.
type Log interface {
	State() (s failover.State, index uint64)
	Changed(after uint64) <-chan struct{}
}

// Options configures a Link. All fields are required.
type Options struct {
	Log
	Poll     func(ctx context.Context, m pgcluster.Member, in wire.SitePoll) (failover.SiteReport, error)
	OnReport func(ctx context.Context) // called after each report, possibly concurrently
	Logger   *slog.Logger
}

// Link holds one node's knowledge of the other site. It is safe for concurrent use.
type Link struct {
	Options
	introduced chan []pgcluster.Member

	mu         sync.Mutex
	reports    map[pgcluster.NodeID]observation // a nil report means that all attempts have failed
	checked    bool                             // one node has responded, or an attempt has failed for every node
	term       uint64
	lossBefore pgcluster.Timeline
	lastError  string
	rival      string // see ReportRival
	rivalAt    time.Time
}

type observation struct {
	report *failover.SiteReport
	at     time.Time
}

// New returns a Link that does nothing until Run.
func New(o Options) *Link {
	return &Link{Options: o, introduced: make(chan []pgcluster.Member, 1), reports: map[pgcluster.NodeID]observation{}}
}

// Introduce tells a new standby site which nodes to poll.
func (l *Link) Introduce(members []pgcluster.Member) {
	select {
	case l.introduced <- members:
	default: // The active site repeats the introduction with each poll.
	}
}

// ReportRival records that a removed site was promoted. Such a site cannot stop this site, so an operator must choose.
func (l *Link) ReportRival(name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rival, l.rivalAt = name, time.Now()
}

// Findings returns a critical finding while a rival site keeps polling this node.
func (l *Link) Findings() []finding.Finding {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.rivalAt) >= failover.SiteSilence {
		return nil
	}
	return []finding.Finding{explain.WarnAboutRivalSite(l.rival)}
}

// Run polls every node of the other site until ctx ends.
func (l *Link) Run(ctx context.Context) error {
	for members := []pgcluster.Member(nil); ctx.Err() == nil; {
		polling, stop := context.WithCancel(ctx)
		var pollers sync.WaitGroup
		for _, m := range members {
			count := len(members)
			pollers.Go(func() { l.pollNode(polling, m, count) })
		}
		members = l.awaitOtherMembers(ctx, members)
		stop()
		pollers.Wait()
	}
	return nil
}

// awaitOtherMembers returns the nodes of the other site once they differ from known, or nil when ctx ends.
func (l *Link) awaitOtherMembers(ctx context.Context, known []pgcluster.Member) []pgcluster.Member {
	for members := known; ; {
		s, index := l.State()
		if s.SystemID != "" {
			members = s.PeerMembers()
		}
		if !slices.Equal(members, known) {
			return members
		}
		select {
		case <-ctx.Done():
			return nil
		case <-l.Changed(index):
		case members = <-l.introduced:
		}
	}
}

// pollNode keeps the report of m, one of count nodes, up to date until ctx ends.
func (l *Link) pollNode(ctx context.Context, m pgcluster.Member, count int) {
	var last failover.SiteReport
	changedAt := time.Now()
	for failing := false; ctx.Err() == nil; {
		s, _ := l.State()
		wait := longPoll
		if !last.Source.Open && time.Since(changedAt) < urgentFor {
			wait = shortPoll
		}
		bounded, cancel := context.WithTimeout(ctx, wait+pollGrace)
		r, err := l.Poll(bounded, m, newPoll(s, last, wait))
		cancel()
		if ctx.Err() != nil {
			return
		}
		if failing != (err != nil) {
			failing = !failing
			l.Logger.InfoContext(ctx, "reachability of a node in the other site changed", "node", m.ID, "reachable", !failing, "error", err)
		}
		if err != nil {
			last = failover.SiteReport{}
			l.recordFailure(m.ID, count, err)
			select {
			case <-ctx.Done():
			case <-time.After(retryDelay):
			}
			continue
		}
		if r.Index != last.Index {
			changedAt = time.Now()
		}
		r.Shared = cmp.Or(r.Shared, last.Shared)
		last = r
		l.recordReport(m.ID, &r, s)
		l.OnReport(ctx)
	}
}

// newPoll returns the request that follows the report last, from a node with the state s.
func newPoll(s failover.State, last failover.SiteReport, wait time.Duration) wire.SitePoll {
	in := wire.SitePoll{After: last.Index, WaitMS: int(wait.Milliseconds())}
	if s.Site != nil && last.Term == 0 {
		in.To, in.Members = s.Site.Peer.Name, s.Members
	}
	if s.Site != nil && s.Site.Unfenced {
		in.Unfenced = s.Site.Name
	}
	return in
}

func (l *Link) recordFailure(id pgcluster.NodeID, count int, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, known := l.reports[id]; !known {
		l.reports[id] = observation{}
	}
	l.lastError, l.checked = err.Error(), l.checked || len(l.reports) >= count
}

func (l *Link) recordReport(id pgcluster.NodeID, r *failover.SiteReport, s failover.State) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.reports[id] = observation{r, time.Now()}
	l.checked, l.lastError = true, ""
	if term := r.ActiveTerm(s); term > 0 {
		l.term, l.lossBefore = max(l.term, term), max(l.lossBefore, r.LossBefore)
	}
}

// Term returns the highest term in which this node has seen the other site active.
func (l *Link) Term() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.term
}

// Describe adds this node's knowledge about the other site to the node's report.
func (l *Link) Describe(site *pgcluster.NodeSite) {
	site.Connected = l.IsConnected()
	l.mu.Lock()
	defer l.mu.Unlock()
	site.Term, site.LossBefore = l.term, l.lossBefore
}

// View returns the observation of the other site, with times that count from origin.
func (l *Link) View(origin time.Time) failover.SiteView {
	l.mu.Lock()
	defer l.mu.Unlock()
	var newest time.Time
	for _, o := range l.reports {
		if o.at.After(newest) {
			newest = o.at
		}
	}
	v := failover.SiteView{Error: l.lastError, Unchecked: !l.checked}
	for _, o := range l.reports {
		if o.report == nil || newest.Sub(o.at) > maxReportSkew {
			continue
		}
		if at := o.at.Sub(origin); v.Report == nil || cmp.Or(o.report.Compare(v.Report), cmp.Compare(at, v.At)) > 0 {
			v.Report, v.At = o.report, at
		}
	}
	return v
}

// IsConnected reports whether a node of the other site has responded recently.
func (l *Link) IsConnected() bool {
	v := l.View(time.Now())
	return v.Report != nil && v.At > -failover.SiteSilence
}

// reaches reports whether node id of the other site has responded recently.
func (l *Link) reaches(id pgcluster.NodeID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Since(l.reports[id].at) < failover.SiteSilence
}
