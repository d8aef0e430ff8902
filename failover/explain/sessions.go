package explain

import (
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster"
)

// longLock is how long sessions other than xpd's may wait for a lock before it is reported.
const longLock = 10 * time.Second

// Locked is a primary on which sessions wait for a lock.
type Locked struct {
	Node  pgcluster.NodeID
	Queue pgcluster.LockQueue
}

func (f Locked) String() string {
	q := f.Queue
	holder := "a prepared transaction"
	if q.PID != 0 {
		holder = fmt.Sprintf("session %d of %s", q.PID, q.User)
	}
	if q.Program != "" {
		holder += " (" + q.Program + ")"
	}
	if q.State != "" {
		holder += ", which is " + q.State + ","
	}
	return fmt.Sprintf("%s holds a lock that has blocked %s in database %s on %s for %s",
		holder, words.CountNoun(int64(q.Waiting), "session"), q.Database, f.Node, Lasted(q.For.Truncate(time.Second)))
}

func (f Locked) remedy() string { return MendLock(f.Node, f.Queue.PID) }

// MendLock returns the remedy for locks that session pid holds, or that a prepared transaction holds if pid is 0.
func MendLock(id pgcluster.NodeID, pid int) string {
	if pid == 0 {
		return fmt.Sprintf("find the transaction in pg_prepared_xacts on %s, check with its transaction manager, then run COMMIT PREPARED or ROLLBACK PREPARED", id)
	}
	return fmt.Sprintf("make the client end its transaction, or terminate the session in psql on %s: SELECT pg_terminate_backend(%d)", id, pid)
}

// checkLocks reports long lock waits, except the wait that is already reported as blocking writes.
func (ck *checker) checkLocks(r pgcluster.Report) {
	for _, q := range r.Locks {
		f := Locked{r.Node, q}
		if blocking, ok := ck.Obstacle.(Locked); q.For >= longLock && (!ok || blocking != f) {
			ck.add(CodeLock, finding.SeverityWarning, r.Node, f.String(), f.remedy())
		}
	}
}

// LostSlotTold is how long findings report a lost logical replication slot, unless the slot is recreated.
const LostSlotTold = 7 * 24 * time.Hour

// LostSlot is a logical slot that a new primary did not have.
type LostSlot struct {
	Name  string    `json:"name"`
	Epoch uint64    `json:"epoch"` // The new primary's epoch.
	At    time.Time `json:"at"`
}

func (ck *checker) checkLostSlots() {
	for _, s := range ck.LostSlots {
		ck.add(CodeSlotLost, finding.SeverityWarning, "",
			fmt.Sprintf("logical slot %s was lost when the primary changed (epoch %d, at %s): the slot's consumer cannot continue, and misses all later changes",
				s.Name, s.Epoch, Time(s.At)),
			"recreate the slot with the same name on the primary, and resynchronize the consumer from a copy of the data; "+
				"if the slot has no consumer, this warning ends after a week")
	}
}
