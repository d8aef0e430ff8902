package agent

import (
	"slices"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// confirmWindow is how far back it is looked at how soon standbys confirm.
const confirmWindow = 10 * time.Second

// confirmations finds out how long standbys take to confirm WAL. PostgreSQL's flush_lag stands
// still while a standby says nothing, and is that of one moment. The zero value is ready.
type confirmations struct{ looks []confirmLook } // oldest first

type confirmLook struct {
	at      time.Time
	flushed pgcluster.LSN                      // on this node
	owed    map[pgcluster.NodeID]time.Duration // age of the oldest WAL that a standby had not confirmed
}

// note sets Slow of senders: the median, so that neither a hiccup nor a lucky moment counts.
func (c *confirmations) note(now time.Time, flushed pgcluster.LSN, senders []pgcluster.Sender) {
	// WAL that has become less is that of other data, as after an upgrade was undone.
	c.looks = slices.DeleteFunc(c.looks, func(l confirmLook) bool { return now.Sub(l.at) > confirmWindow || l.flushed > flushed })
	look := confirmLook{now, flushed, map[pgcluster.NodeID]time.Duration{}}
	for _, s := range senders {
		if i := slices.IndexFunc(c.looks, func(l confirmLook) bool { return l.flushed > s.Flushed }); i >= 0 && s.Streaming {
			look.owed[s.Node] = now.Sub(c.looks[i].at)
		}
	}
	c.looks = append(c.looks, look)
	if now.Sub(c.looks[0].at) < confirmWindow/2 {
		return
	}
	owed := make([]time.Duration, len(c.looks))
	for i := range senders {
		s := &senders[i]
		for j, l := range c.looks {
			owed[j] = l.owed[s.Node]
		}
		slices.Sort(owed)
		s.Slow = owed[len(owed)/2]
	}
}
