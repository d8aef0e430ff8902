package explain

import (
	"fmt"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Upgrade describes the progress of a major version upgrade.
type Upgrade struct {
	From, To  int
	Stage     string             // "upgrading", "upgraded", "given up", "undoing", "undone", "finishing", "finished", or "" without an upgrade.
	Phase     string             // The phase of the running operation, if any.
	Step      string             // The step that the upgrade is waiting for, if any.
	Committed bool               // True if the operation has passed its point of no return.
	Keeper    pgcluster.NodeID   // The node that keeps the old version for a rollback.
	WayBack   *pgcluster.WayBack // The status of rollback replication, which keeps the old version up to date. It is nil while that starts.
	Fragile   bool               // True if a change of primary could make a rollback impossible.
	Reason    string             // The reason why the upgrade or the rollback was aborted.
}

func (u Upgrade) String() string {
	switch u.Stage {
	case "upgrading":
		return fmt.Sprintf("PostgreSQL is being upgraded from %d to %d%s", u.From, u.To, u.describeProgress(u.From))
	case "undoing":
		return fmt.Sprintf("PostgreSQL is being rolled back from %d to %d%s", u.To, u.From, u.describeProgress(u.To))
	case "given up":
		return fmt.Sprintf("the upgrade to PostgreSQL %d was aborted, and the cluster stays on %d: %s", u.To, u.From, u.Reason)
	case "upgraded":
		return fmt.Sprintf("PostgreSQL was upgraded from %d to %d; %s", u.From, u.To, u.describeRollback())
	case "undone":
		return fmt.Sprintf("the upgrade to PostgreSQL %d was rolled back: the cluster runs %d, including the writes made since the upgrade", u.To, u.From)
	case "finishing":
		return fmt.Sprintf("the upgrade to PostgreSQL %d is being finished%s", u.To, withPrefix("; ", u.Step))
	case "finished":
		return fmt.Sprintf("the upgrade to PostgreSQL %d is finished, and PostgreSQL %d is no longer needed", u.To, u.From)
	}
	return "this cluster was never upgraded: pgctl upgrade --to VERSION --dry-run shows what an upgrade requires"
}

// describeProgress describes the running operation. fallbackVersion is the major version that the cluster keeps if the
// operation fails.
func (u Upgrade) describeProgress(fallbackVersion int) string {
	text := withPrefix(", in phase ", u.Phase) + withPrefix("; ", u.Step)
	if u.Committed {
		return text + ". The operation is past its point of no return, and continues after any failure"
	}
	return fmt.Sprintf("%s. After any failure, or pgctl upgrade --cancel, the cluster stays on %d", text, fallbackVersion)
}

// describeRollback describes whether a rollback is possible, and what the operator can do next.
func (u Upgrade) describeRollback() string {
	const (
		finish         = "pgctl upgrade --finish deletes the old version"
		undoOrFinish   = "pgctl upgrade --undo rolls back, and " + finish
		repairOrFinish = "see \"Rolling back\" in docs/operations/major-upgrade.md for the remedy; " + finish
	)
	notes := withPrefix(". A rollback was aborted: ", u.Reason)
	if u.Fragile {
		notes += ". Some standbys do not have the rollback's replication slots yet, so a failover now may make a rollback impossible"
	}
	switch w := u.WayBack; {
	case w == nil:
		return fmt.Sprintf("%s is starting PostgreSQL %d for a possible rollback: %s%s", u.Keeper, u.From, undoOrFinish, notes)
	case w.Broken != "" && strings.Contains(u.Reason, w.Broken): // The notes already give the reason.
		return fmt.Sprintf("a rollback to PostgreSQL %d on %s is currently not possible: %s%s", u.From, u.Keeper, repairOrFinish, notes)
	case w.Broken != "":
		return fmt.Sprintf("a rollback to PostgreSQL %d on %s is currently not possible (%s): %s%s", u.From, u.Keeper, w.Broken, repairOrFinish, notes)
	case !w.Follows:
		return fmt.Sprintf("rollback replication to PostgreSQL %d on %s is interrupted (%s): %s%s", u.From, u.Keeper, w.Trouble, finish, notes)
	}
	return fmt.Sprintf("rollback replication keeps PostgreSQL %d on %s up to date: %s%s", u.From, u.Keeper, undoOrFinish, notes)
}

// Upgraded is an upgrade that runs the new version and still keeps the old version for a rollback.
type Upgraded struct {
	Upgrade

	Since time.Time // When the upgrade entered its current stage.
}

// rollbackStartGrace is how long rollback replication may take to start before it causes a warning.
const rollbackStartGrace = 2 * time.Minute

// checkUpgrade warns if rollback replication is broken or stopped, and otherwise reminds the operator to finish the
// upgrade.
func (ck *checker) checkUpgrade() {
	u := ck.Upgraded
	if u == nil {
		return
	}
	switch w := u.WayBack; {
	case w != nil && w.Broken != "":
		ck.add(CodeWayBack, finding.SeverityWarning, u.Keeper, fmt.Sprintf("a rollback to PostgreSQL %d is not possible: %s", u.From, w.Broken),
			"see \"Rolling back\" in docs/operations/major-upgrade.md for the remedy; or run pgctl upgrade --finish to stay on the new version")
	case w != nil && !w.Follows && ck.Now.Sub(u.Since) > rollbackStartGrace:
		ck.add(CodeWayBack, finding.SeverityWarning, u.Keeper,
			fmt.Sprintf("rollback replication to PostgreSQL %d is interrupted%s. The primary retains WAL for the rollback, up to a limit",
				u.From, withPrefix(": ", w.Trouble)),
			"fix the cause of the interruption; or run pgctl upgrade --finish to stay on the new version")
	default:
		ck.add(CodeWayBack, finding.SeverityNotice, u.Keeper,
			fmt.Sprintf("PostgreSQL %d is kept for a possible rollback, so every write is applied a second time", u.From),
			fmt.Sprintf("run pgctl upgrade --finish once you trust PostgreSQL %d", u.To))
	}
}

// withPrefix returns prefix followed by text, or "" if text is empty.
func withPrefix(prefix, text string) string {
	if text == "" {
		return ""
	}
	return prefix + text
}

// A returns the kind of an operation with the indefinite article "a" or "an".
func A(kind string) string {
	if strings.IndexAny(kind, "aeiou") == 0 {
		return "an " + kind
	}
	return "a " + kind
}
