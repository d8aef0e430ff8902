package explain

import (
	"fmt"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/pgcluster"
)

// The codes of the findings about a second site.
const (
	CodeSiteUnreachable finding.Code = "XPD-D112" // The other site is unreachable.
	CodeSiteLag         finding.Code = "XPD-D113" // The standby site does not stream, or lags.
	CodeSiteUnready     finding.Code = "XPD-D114" // A takeover would be blocked, or would lack something.
	CodeSiteUnfenced    finding.Code = "XPD-D115" // The former active site may still accept writes.
	CodeForeignTimeline finding.Code = "XPD-D116" // Another site has archived a later timeline.
)

const maxSiteLag = 30 * time.Second

// SiteStatus is the state of the replication between two sites, as seen from one of them.
type SiteStatus struct {
	Name string `json:"name"`
	Role string `json:"role" jsonschema:"enum=active,enum=standby"`
	Term uint64 `json:"term"` // Increases whenever the active role moves. It is 0 until a new standby site is added.

	Peer      string        `json:"peer,omitempty"` // The name of the other site.
	PeerNodes []SiteAddress `json:"peer_nodes,omitempty"`
	Reachable bool          `json:"reachable"`       // True if the responding node reaches the other site.
	Silent    time.Duration `json:"silent_ns"`       // The time since the last contact with the other site.
	Error     string        `json:"error,omitempty"` // The reason why the other site is unreachable.

	Primary   pgcluster.NodeID `json:"primary,omitempty"` // The primary, which is in the active site.
	Open      bool             `json:"open"`              // True if the primary accepts this site's writes.
	Relay     pgcluster.NodeID `json:"relay,omitempty"`   // The node of the standby site that streams from the primary.
	Streaming bool             `json:"streaming"`
	Lag       time.Duration    `json:"lag_ns"`    // The replay lag of the standby site, or -1 if unknown.
	LagBytes  int64            `json:"lag_bytes"` // The WAL that the standby site has not received, or -1 if unknown.

	Blockers   []string `json:"blockers,omitempty"`    // The reasons why the standby site cannot take over in a switchover.
	Missing    []string `json:"missing,omitempty"`     // What the standby site would lack after a takeover.
	HandedOver bool     `json:"handed_over,omitempty"` // True if this site has given up the active role, and waits for the other site.
	Removed    bool     `json:"removed,omitempty"`     // True if the other site has removed this site.
	Unfenced   bool     `json:"unfenced,omitempty"`    // True if the other site may still accept writes after a forced promotion.
}

// SiteAddress is a node of the other site.
//
//openapi:inline
type SiteAddress struct {
	ID   pgcluster.NodeID `json:"id"`
	HTTP string           `json:"http"`
}

// IsStandby reports whether the status comes from the standby site. The receiver may be nil.
func (s *SiteStatus) IsStandby() bool { return s != nil && s.Role == "standby" }

// UnpairedCluster is the response to a site's poll from a node whose cluster has never had a second site.
const UnpairedCluster = "this node belongs to a cluster without a second site"

// isPeerReplaced reports whether a cluster other than the paired site responds at that site's address. A cluster that has
// generated its own credentials fails the TLS handshake.
func (s *SiteStatus) isPeerReplaced() bool {
	return !s.Reachable && !s.Streaming && (strings.Contains(s.Error, UnpairedCluster) || strings.Contains(s.Error, "certificate signed by unknown authority"))
}

// describeReplacedPeer explains a status for which isPeerReplaced is true.
func (s *SiteStatus) describeReplacedPeer() (problem, remedy string) {
	problem = fmt.Sprintf("a different cluster responds at the address of site %s", s.Peer)
	if !strings.Contains(s.Error, UnpairedCluster) {
		problem += ", or that site has another certificate authority"
	}
	if s.IsStandby() {
		return problem, "if that site was restored or created again, this site may have newer data: to keep that data, stop the other cluster and run pgctl site promote here"
	}
	return problem, "if that site was created again, run pgctl site remove, and add the site again"
}

// NoActiveSite means that a standby site has no primary to which it can forward writes.
type NoActiveSite struct{ Site SiteStatus }

func (f NoActiveSite) String() string {
	problem, _ := f.describe()
	return problem
}

func (f NoActiveSite) describe() (problem, remedy string) {
	switch s := f.Site; {
	case s.Term == 0:
		return fmt.Sprintf("the standby site %s has not been added to an active site", s.Name), "run pgctl site add in the active site"
	case s.Removed:
		return fmt.Sprintf("the active site %s has removed this site", s.Peer), "stop xpd in this site; to add the site again, start its nodes with empty directories"
	case !s.Reachable && s.Streaming:
		return fmt.Sprintf("xpd in the active site %s is unreachable, but its primary is running and still sends WAL", s.Peer),
			"check that xpd runs in that site, that its HTTP port is reachable, and that both sites have the same secret"
	case s.isPeerReplaced():
		return s.describeReplacedPeer()
	case !s.Reachable && s.HandedOver:
		return fmt.Sprintf("this site has handed the active role to site %s, which is unreachable", s.Peer),
			fmt.Sprintf("restore the link, and the switchover finishes automatically; only if site %s is lost, run pgctl site promote here", s.Peer)
	case !s.Reachable:
		return fmt.Sprintf("the active site %s is unreachable", s.Peer),
			fmt.Sprintf("restore the link; only if site %s is lost, run pgctl site promote here", s.Peer)
	default:
		return fmt.Sprintf("site %s has no primary that accepts writes", s.Peer), "run pgctl why in site " + s.Peer
	}
}

// TakingOver means that a site has become active and has not chosen its primary yet.
type TakingOver struct {
	From   string
	Floor  pgcluster.Position // The end of the other site's WAL, unless Forced is true.
	Forced bool
}

func (f TakingOver) String() string {
	if f.Forced {
		return fmt.Sprintf("this site is taking over from site %s, and is looking for the node with the most WAL; "+
			"if no node in service has usable data, return a node to service or run pgctl site promote in site %[1]s", f.From)
	}
	return fmt.Sprintf("this site is taking over from site %s, and needs a node with the WAL up to %s; if all such nodes are lost, run pgctl site promote in site %[1]s", f.From, f.Floor)
}

// WarnAboutRivalSite returns the finding for two active sites, one of which removed the other before it learned of its promotion.
func WarnAboutRivalSite(name string) finding.Finding {
	return finding.Finding{
		Code: CodeSiteUnfenced, Severity: finding.SeverityCritical,
		Problem: fmt.Sprintf("site %s accepts writes too, because a site was both removed and promoted; neither site stops by itself", name),
		Do:      "choose the site whose data to keep, and stop xpd and PostgreSQL on the other site's hosts",
	}
}

// checkSites reports problems with the second site.
func (ck *checker) checkSites() {
	if t := ck.ForeignTimeline; t != 0 {
		ck.add(CodeForeignTimeline, finding.SeverityCritical, "",
			fmt.Sprintf("another site was promoted and has archived timeline %d, which a restore from the recovery bundle would follow", t),
			"if that site is in use, restore the link so that this site stops; if that site was discarded, choose a new repository with pgctl backup set")
	}
	s := ck.Site
	if s != nil && s.Removed && !s.IsStandby() {
		ck.findings = append(ck.findings, WarnAboutRivalSite(s.Peer))
	}
	if s == nil || s.Term == 0 || s.Removed {
		return
	}
	standby := s.Peer
	if s.IsStandby() {
		standby = s.Name
	}
	if s.Unfenced {
		ck.add(CodeSiteUnfenced, finding.SeverityCritical, "", fmt.Sprintf("site %s has not confirmed the promotion of this site, and may still accept writes, of which only those to xpd can be recovered", s.Peer),
			fmt.Sprintf("keep clients away from site %s, or restore the link; if that site will never return, run pgctl site remove", s.Peer))
	}
	switch {
	case s.isPeerReplaced():
		problem, remedy := s.describeReplacedPeer()
		ck.add(CodeSiteUnreachable, finding.SeverityWarning, "", problem, remedy)
	case !s.Reachable:
		problem := fmt.Sprintf("site %s has been unreachable for %s", s.Peer, Lasted(s.Silent))
		if s.Error != "" {
			problem += ": " + s.Error
		}
		ck.add(CodeSiteUnreachable, finding.SeverityWarning, "", problem,
			"check the link between the sites, and that both sites have the same secret and certificate authority; "+
				"meanwhile, kill switches and revocations of tokens do not reach the standby site")
	case !s.Streaming && s.Open:
		ck.add(CodeSiteLag, finding.SeverityWarning, "", fmt.Sprintf("the standby site %s is not streaming from the primary", standby),
			fmt.Sprintf("run pgctl status in site %s to see whether its relay is cloning or catching up; "+
				"otherwise, pg/log/postgres.log on the relay shows why it cannot connect to %s", standby, s.Primary))
	case s.Streaming && s.Lag > maxSiteLag:
		ck.add(CodeSiteLag, finding.SeverityWarning, "", fmt.Sprintf("the standby site %s lags by %s", standby, Lasted(s.Lag)),
			"check the bandwidth between the sites; on the relay, check the disks, long queries and pg_is_wal_replay_paused()")
	}
	for _, problem := range s.Blockers {
		ck.add(CodeSiteUnready, finding.SeverityWarning, "", fmt.Sprintf("site %s is not ready to take over: %s", standby, problem),
			fmt.Sprintf("run pgctl status in site %s to see the state of its nodes", standby))
	}
	for _, problem := range s.Missing {
		ck.add(CodeSiteUnready, finding.SeverityWarning, "", fmt.Sprintf("site %s is not ready to take over: %s", standby, problem),
			fmt.Sprintf("fix this in site %s; xpd does not copy the files, flags and packages of hosts", standby))
	}
}

// SiteLoss describes what the forced promotion of a standby site may lose.
type SiteLoss struct {
	Site       string // The active site.
	Reachable  bool
	Has        pgcluster.Position // The end of the standby site's WAL.
	LastCommit time.Time          // Zero if unknown.
	Now        time.Time
	Bytes      int64 // The WAL that is known to be missing.
}

// Warnings returns one line about the lost writes and one line about the fencing.
func (l SiteLoss) Warnings() []string {
	since := "WAL position " + l.Has.String()
	if l.Has.LSN == 0 {
		since = "a WAL position that is unknown while this site's PostgreSQL is stopped"
	}
	if !l.LastCommit.IsZero() {
		since = fmt.Sprintf("%s (%s ago, %s)", Time(l.LastCommit), Lasted(max(0, l.Now.Sub(l.LastCommit))), since)
	}
	loss := fmt.Sprintf("writes that site %s acknowledged after %s may be lost", l.Site, since)
	if l.Bytes > 0 {
		loss += fmt.Sprintf("; at least %d bytes of WAL have not arrived", l.Bytes)
	}
	if l.Reachable {
		return []string{loss, fmt.Sprintf("site %s is reachable, so xpd first stops its primary; pgctl site switchover would guarantee that no write is lost", l.Site)}
	}
	return []string{loss, fmt.Sprintf("site %s is unreachable and cannot be fenced: it may still accept writes until its first contact with this site, and those writes are lost too", l.Site)}
}
