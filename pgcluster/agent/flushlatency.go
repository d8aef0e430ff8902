package agent

import (
	"slices"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// confirmWindow is the period over which the standbys' flush latency is measured.
const confirmWindow = 10 * time.Second

// flushLatency measures how long standbys take to confirm WAL. PostgreSQL's flush_lag is unsuitable, because it is a
// single sample and freezes while a standby does not respond. The zero value is ready to use.
type flushLatency struct {
	samples []flushSample // oldest first
	stalls  map[pgcluster.NodeID]flushStall
}

// flushStall records since when a standby has had WAL to confirm without confirming any.
type flushStall struct {
	since     time.Time
	confirmed pgcluster.LSN
}

type flushSample struct {
	at          time.Time
	flushed     pgcluster.LSN                      // this node's flush position
	unconfirmed map[pgcluster.NodeID]time.Duration // per standby, the age of the oldest unconfirmed WAL
}

// record adds a sample, and sets each sender's Slow field to its median latency in the window. The median ignores outliers.
// Slow stays unset until the samples cover half of the window.
func (c *flushLatency) record(now time.Time, flushed pgcluster.LSN, senders []pgcluster.Sender) {
	c.addStallsToLag(now, flushed, senders)
	// A flush position that moved backwards means that the data was replaced, for example by a rollback.
	c.samples = slices.DeleteFunc(c.samples, func(l flushSample) bool { return now.Sub(l.at) > confirmWindow || l.flushed > flushed })
	latest := flushSample{now, flushed, map[pgcluster.NodeID]time.Duration{}}
	for _, s := range senders {
		if i := slices.IndexFunc(c.samples, func(l flushSample) bool { return l.flushed > s.Flushed }); i >= 0 && s.Streaming {
			latest.unconfirmed[s.Node] = now.Sub(c.samples[i].at)
		}
	}
	c.samples = append(c.samples, latest)
	if now.Sub(c.samples[0].at) < confirmWindow/2 {
		return
	}
	ages := make([]time.Duration, len(c.samples))
	for i := range senders {
		s := &senders[i]
		for j, l := range c.samples {
			ages[j] = l.unconfirmed[s.Node]
		}
		slices.Sort(ages)
		s.Slow = ages[len(ages)/2]
	}
}

// addStallsToLag raises each sender's ReplayLag to the duration of its stall, because replay_lag freezes as flush_lag does.
func (c *flushLatency) addStallsToLag(now time.Time, flushed pgcluster.LSN, senders []pgcluster.Sender) {
	stalls := map[pgcluster.NodeID]flushStall{}
	for i, s := range senders {
		if !s.Streaming || s.Flushed >= flushed {
			continue
		}
		stall, ok := c.stalls[s.Node]
		if !ok || stall.confirmed != s.Flushed {
			stall = flushStall{now, s.Flushed}
		}
		stalls[s.Node], senders[i].ReplayLag = stall, max(s.ReplayLag, now.Sub(stall.since))
	}
	c.stalls = stalls
}
