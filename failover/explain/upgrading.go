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
	Stage     string // Empty if there has been no upgrade.
	Phase     string // The phase of the running operation, if any.
	Step      string
	Committed bool // True if the operation has passed its point of no return.
	Keeper    pgcluster.NodeID
	WayBack   *pgcluster.WayBack
	Fragile   bool   // True if a change of primary could make a rollback impossible.
	Reason    string // The reason why the upgrade or the rollback was aborted.
}

func (u Upgrade) String() string {
	switch u.Stage {
	case "upgrading":
		return fmt.Sprintf("PostgreSQL is being upgraded from %d to %d%s", u.From, u.To, u.describeProgress(u.From))
	case "undoing":
		return fmt.Sprintf("PostgreSQL is being taken back from %d to %d%s", u.To, u.From, u.describeProgress(u.To))
	case "given up":
		return fmt.Sprintf("the upgrade to PostgreSQL %d was given up, and the cluster stays with %d: %s", u.To, u.From, u.Reason)
	case "upgraded":
		return fmt.Sprintf("PostgreSQL was upgraded from %d to %d; %s", u.From, u.To, u.describeRollback())
	case "undone":
		return fmt.Sprintf("the upgrade to PostgreSQL %d was undone: the cluster runs %d, with all that was written", u.To, u.From)
	case "finishing":
		return fmt.Sprintf("the upgrade to PostgreSQL %d is being finished%s", u.To, withPrefix("; ", u.Step))
	case "finished":
		return fmt.Sprintf("the upgrade to PostgreSQL %d is finished, and %d is not needed any more", u.To, u.From)
	}
	return "this cluster was never upgraded: pgctl upgrade --to VERSION --dry-run says what that would take"
}

func (u Upgrade) describeProgress(back int) string {
	text := withPrefix(", in phase ", u.Phase) + withPrefix("; ", u.Step)
	if u.Committed {
		return text + ". It goes on whatever fails"
	}
	return fmt.Sprintf("%s. After any failure, or pgctl upgrade --cancel, the cluster stays with %d", text, back)
}

func (u Upgrade) describeRollback() string {
	const finish = "pgctl upgrade --finish deletes it"
	const either = "see \"Rolling back\" in docs/operations/major-upgrade.md for the remedy, or " + finish
	undone := withPrefix(". An undoing was given up: ", u.Reason)
	if u.Fragile {
		undone += ". Not every standby has its slots yet: a failover now may end the way back"
	}
	switch w := u.WayBack; {
	case w == nil:
		return fmt.Sprintf("%s is starting %d as the way back: pgctl upgrade --undo goes back to it, %s%s", u.Keeper, u.From, finish, undone)
	case w.Broken != "" && strings.Contains(u.Reason, w.Broken):
		return fmt.Sprintf("%d on %s is no way back as it is: %s%s", u.From, u.Keeper, either, undone)
	case w.Broken != "":
		return fmt.Sprintf("%d on %s is no way back as it is (%s): %s%s", u.From, u.Keeper, w.Broken, either, undone)
	case !w.Follows:
		return fmt.Sprintf("%d on %s, the way back, does not follow now (%s): %s%s", u.From, u.Keeper, w.Trouble, finish, undone)
	}
	return fmt.Sprintf("%d follows on %s: pgctl upgrade --undo goes back to it, %s%s", u.From, u.Keeper, finish, undone)
}

// Upgraded is an upgrade that runs the new version and still keeps the old version for a rollback.
type Upgraded struct {
	Upgrade

	Since time.Time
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
		ck.add(CodeWayBack, finding.SeverityWarning, u.Keeper, fmt.Sprintf("there is no way back to PostgreSQL %d: %s", u.From, w.Broken),
			"see \"Rolling back\" in docs/operations/major-upgrade.md for the remedy; or stay with the new version: pgctl upgrade --finish")
	case w != nil && !w.Follows && ck.Now.Sub(u.Since) > rollbackStartGrace:
		ck.add(CodeWayBack, finding.SeverityWarning, u.Keeper, fmt.Sprintf("PostgreSQL %d, the way back, does not follow%s. The primary keeps WAL for it, up to a bound", u.From, withPrefix(": ", w.Trouble)),
			"mend that; or stay with the new version: pgctl upgrade --finish")
	default:
		ck.add(CodeWayBack, finding.SeverityNotice, u.Keeper, fmt.Sprintf("PostgreSQL %d is kept as the way back, and takes every write a second time", u.From),
			fmt.Sprintf("pgctl upgrade --finish, once you trust %d", u.To))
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
