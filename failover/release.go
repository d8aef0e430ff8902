package failover

import (
	"fmt"

	"github.com/xpd-platform/xpd/pgcluster"
)

// ReleasedNode returns the former primary if the cluster has been released, and "" otherwise.
func (s State) ReleasedNode() pgcluster.NodeID {
	if s.Absent[s.Primary.Node].Permanent {
		return s.Primary.Node
	}
	return ""
}

// RefuseIfReleased returns a *RefusedError if the cluster has been released. The released server accepts writes outside the
// cluster, so any change that started a primary would cause split brain.
func RefuseIfReleased(s State) error {
	if id := s.ReleasedNode(); id != "" {
		return &RefusedError{fmt.Sprintf("the cluster ended when %s was released to plain PostgreSQL: to use xpd again, adopt that server into a new cluster", id)}
	}
	return nil
}

// Release ends the cluster, so that the primary id can continue as a plain PostgreSQL server. For Decide, a release is a fence of the
// primary that is never lifted. Each node does its part when it sees ReleasedNode in the state.
func Release(s State, v View, p Policy, id pgcluster.NodeID, reason string) (State, error) {
	if err := RefuseIfReleased(s); err != nil {
		return s, err
	}
	if err := s.requireStable(); err != nil {
		return s, err
	}
	if refusal := findReleaseBlocker(s, v, p, id); refusal != "" {
		return s, &RefusedError{refusal}
	}
	return s.withAbsence(v, id, Absence{Kind: AbsenceFence, Permanent: true, Reason: reason}), nil
}

func findReleaseBlocker(s State, v View, p Policy, id pgcluster.NodeID) string {
	if refusal := s.refuseWithSecondSite("a release"); refusal != "" {
		return refusal
	}
	m, known := s.Member(id)
	r, reachable := v.report(id, p)
	switch {
	case !known || m.Witness:
		return fmt.Sprintf("the cluster has no node %q that runs PostgreSQL", id)
	case id != s.Primary.Node:
		return fmt.Sprintf("%[1]s is a standby, and only the primary is certain to have every commit: release %[2]s, or run pgctl switchover --to %[1]s first",
			id, s.Primary.Node)
	case s.isAbsent(id):
		return fmt.Sprintf("the primary %s is fenced: run %s first", id, s.Absent[id].Ends(id))
	case !reachable || !r.Running():
		return fmt.Sprintf("the primary %s is unreachable or not running: run pgctl why", id)
	case len(r.Pending) > 0:
		return fmt.Sprintf("%s has settings that wait for a restart, and the released server might not start with them: run pgctl restart --all first", id)
	case s.Upgrade.isUnfinished():
		return "a major upgrade is not finished: run pgctl upgrade --finish or pgctl upgrade --undo first"
	case s.Backups != nil && s.Backups.Job != nil:
		return "a backup job is running: wait for the job, or run pgctl backup cancel"
	}
	// An older xpd would take the release for an ordinary fence, which it can lift.
	for _, other := range s.Members {
		if o, seen := v.Reports[other.ID]; !seen {
			return fmt.Sprintf("%[1]s has not reported its version of xpd: start xpd on %[1]s, or run pgctl node remove %[1]s", other.ID)
		} else if !o.Report.Releases {
			return fmt.Sprintf("%s runs a version of xpd without pgctl release: upgrade xpd on that node first", other.ID)
		}
	}
	return ""
}

// ReleaseStatus is the preview or the progress of a release.
type ReleaseStatus struct {
	Node     pgcluster.NodeID          `json:"node"`
	Started  bool                      `json:"started"`           // True once the release is committed. A release cannot be cancelled.
	Refused  string                    `json:"refused,omitempty"` // The reason why the release cannot start.
	Progress pgcluster.ReleaseProgress `json:"progress"`

	Stopping    []pgcluster.NodeID `json:"stopping,omitempty"`    // The standbys that are still stopping.
	Unreachable []pgcluster.NodeID `json:"unreachable,omitempty"` // The nodes that cannot be reached and have not finished their part.
}

// DescribeRelease returns the status of the release of node id.
func DescribeRelease(s State, v View, p Policy, id pgcluster.NodeID) ReleaseStatus {
	out := ReleaseStatus{Node: id, Started: id != "" && s.ReleasedNode() == id}
	if !out.Started {
		_, err := Release(s, v, p, id, "")
		out.Refused = refusalReason(err)
		return out
	}
	out.Progress = v.Reports[id].Report.Release
	for _, m := range s.dataMembers() {
		switch _, reachable := v.report(m.ID, p); {
		case v.Reports[m.ID].Report.Release.Done:
		case !reachable:
			out.Unreachable = append(out.Unreachable, m.ID)
		case m.ID != id:
			out.Stopping = append(out.Stopping, m.ID)
		}
	}
	return out
}
