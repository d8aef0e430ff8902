package explain

import (
	"fmt"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Upgrade is where a change to another major version of PostgreSQL stands.
type Upgrade struct {
	From, To  int
	Stage     string // empty: there never was one
	Phase     string // of an operation that is under way for it
	Step      string
	Committed bool // that operation goes on whatever happens
	Keeper    pgcluster.NodeID
	WayBack   *pgcluster.WayBack
	Fragile   bool   // a change of primary might end it
	Reason    string // why it was given up, or its undoing was
}

func (u Upgrade) String() string {
	switch u.Stage {
	case "upgrading":
		return fmt.Sprintf("PostgreSQL is being upgraded from %d to %d%s", u.From, u.To, u.progress(u.From))
	case "undoing":
		return fmt.Sprintf("PostgreSQL is being taken back from %d to %d%s", u.To, u.From, u.progress(u.To))
	case "given up":
		return fmt.Sprintf("the upgrade to PostgreSQL %d was given up, and the cluster stays with %d: %s", u.To, u.From, u.Reason)
	case "upgraded":
		return fmt.Sprintf("PostgreSQL was upgraded from %d to %d; %s", u.From, u.To, u.wayBack())
	case "undone":
		return fmt.Sprintf("the upgrade to PostgreSQL %d was undone: the cluster runs %d, with all that was written", u.To, u.From)
	case "finishing":
		return fmt.Sprintf("the upgrade to PostgreSQL %d is being finished%s", u.To, after("; ", u.Step))
	case "finished":
		return fmt.Sprintf("the upgrade to PostgreSQL %d is finished, and %d is not needed any more", u.To, u.From)
	}
	return "this cluster was never upgraded: pgctl upgrade --to VERSION --dry-run says what that would take"
}

func (u Upgrade) progress(back int) string {
	text := after(", in phase ", u.Phase) + after("; ", u.Step)
	if u.Committed {
		return text + ". It goes on whatever fails"
	}
	return fmt.Sprintf("%s. After any failure, or pgctl upgrade --cancel, the cluster stays with %d", text, back)
}

func (u Upgrade) wayBack() string {
	const finish = "pgctl upgrade --finish deletes it"
	const either = "take back a change that is named (docs/upgrade.md), or " + finish
	undone := after(". An undoing was given up: ", u.Reason)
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

// Upgraded is an upgrade that is neither finished nor being undone.
type Upgraded struct {
	Upgrade

	Since time.Time
}

// wayBackStarts is how long the old version may take to follow, before that is a trouble.
const wayBackStarts = 2 * time.Minute

// upgraded tells of a way back that somebody may count on in vain, or has forgotten.
func (x *examination) upgraded() {
	u := x.Upgraded
	if u == nil {
		return
	}
	switch w := u.WayBack; {
	case w != nil && w.Broken != "":
		x.add(CodeWayBack, SeverityWarning, u.Keeper, fmt.Sprintf("there is no way back to PostgreSQL %d: %s", u.From, w.Broken),
			"take back the change that this names, if any; or stay with the new version: pgctl upgrade --finish")
	case w != nil && !w.Follows && x.Now.Sub(u.Since) > wayBackStarts:
		x.add(CodeWayBack, SeverityWarning, u.Keeper, fmt.Sprintf("PostgreSQL %d, the way back, does not follow%s. The primary keeps WAL for it, up to a bound", u.From, after(": ", w.Trouble)),
			"mend that; or stay with the new version: pgctl upgrade --finish")
	default:
		x.add(CodeWayBack, SeverityNotice, u.Keeper, fmt.Sprintf("PostgreSQL %d is kept as the way back, and takes every write a second time", u.From),
			fmt.Sprintf("pgctl upgrade --finish, once you trust %d", u.To))
	}
}

// after returns text behind a prefix, or nothing without text.
func after(prefix, text string) string {
	if text == "" {
		return ""
	}
	return prefix + text
}

// A returns the name of an operation with its article.
func A(kind string) string {
	if strings.IndexAny(kind, "aeiou") == 0 {
		return "an " + kind
	}
	return "a " + kind
}
