package notify

import (
	"cmp"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Status is the state of notifications on one node.
//
//openapi:name NotifyStatus
type Status struct {
	Node        pgcluster.NodeID `json:"node"`
	Leads       bool             `json:"leads"`       // The node is the Raft leader.
	Confirmed   bool             `json:"confirmed"`   // The node is in contact with a Raft leader.
	Maintenance bool             `json:"maintenance"` // The node is in maintenance mode.
	Receivers   []Standing       `json:"receivers"`

	Digest string  `json:"digest"`           // The digest of the ledger, which records sent and pending messages.
	Ledger *Ledger `json:"ledger,omitempty"` // The ledger. It is absent if the request had the same digest.
}

// Standing is the delivery status of one receiver on one node.
//
//openapi:name NotifyReceiver
type Standing struct {
	Name    string        `json:"name"`
	Way     Way           `json:"way"`               // The receiver type: webhook, slack, mail, command or heartbeat.
	About   []Topic       `json:"about,omitempty"`   // The topics to which the receiver subscribes.
	Waiting int           `json:"waiting"`           // The number of pending messages.
	SentAgo time.Duration `json:"sent_ago_ns"`       // The time since this node's last delivery to the receiver, or -1 if there was none since the node started.
	Error   string        `json:"error,omitempty"`   // The error of this node's last attempt, or the credentials that are missing.
	Warning string        `json:"warning,omitempty"` // A problem that does not prevent sending.
}

// TestRequest is a request to send a test message.
//
//openapi:inline
type TestRequest struct {
	Receiver string `json:"receiver,omitempty"` // The only receiver to test. The default is all receivers.
}

// TestResponse lists the outcome for each tested receiver.
//
//openapi:inline
type TestResponse struct {
	Tried []Tried `json:"tried"`
}

// Tried is the outcome of a test message.
//
//openapi:name NotifyTried
type Tried struct {
	Node     pgcluster.NodeID `json:"node"`
	Receiver string           `json:"receiver"`
	Way      Way              `json:"way"` // The receiver type: webhook, slack, mail, command or heartbeat.
	Error    string           `json:"error,omitempty"`
	Warning  string           `json:"warning,omitempty"` // A problem that does not prevent sending.
}

const (
	turnTime = 15 * time.Second // how long a node may try to send a message before the next node takes over

	// HeartbeatEvery is the interval between heartbeat messages.
	HeartbeatEvery = time.Minute
)

// Round holds the statuses of the nodes that responded in one round of polling, including the local node.
type Round []Status

// rankNodes returns the nodes that have the named receiver, or any receiver if the name is "". The node with the most
// reliable view of the cluster comes first.
func (r Round) rankNodes(receiver string) []Status {
	out := slices.DeleteFunc(slices.Clone(r), func(s Status) bool {
		return !slices.ContainsFunc(s.Receivers, func(t Standing) bool { return receiver == "" || t.Name == receiver })
	})
	rank := func(s Status) int {
		// The rank is the index of the first condition that holds.
		conditions := []bool{
			s.Leads && s.Confirmed && !s.Maintenance,
			s.Confirmed && !s.Maintenance,
			s.Confirmed,
			!s.Maintenance,
			true,
		}
		return slices.Index(conditions, true)
	}
	slices.SortFunc(out, func(a, b Status) int { return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.Node, b.Node)) })
	return out
}

// Speaks reports whether self is the node that adds the cluster's problems to the ledger. A node in maintenance that
// has lost contact with the Raft leader never does.
func (r Round) Speaks(self pgcluster.NodeID) bool {
	nodes := r.rankNodes("")
	return len(nodes) > 0 && nodes[0].Node == self && (nodes[0].Confirmed || !nodes[0].Maintenance)
}

// Wanting returns the names of the receivers that subscribe to a topic on any node.
func (r Round) Wanting(t Topic) []string {
	var names []string
	for _, s := range r {
		for _, receiver := range s.Receivers {
			if slices.Contains(receiver.About, t) {
				names = append(names, receiver.Name)
			}
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// Sends reports whether self should send a message that has been pending for the duration waited. If the first node
// fails to deliver the message, all nodes take turns, because the first node may be the only one that cannot reach the
// receiver.
func (r Round) Sends(self pgcluster.NodeID, receiver string, waited time.Duration, now time.Time) bool {
	nodes, turn := r.rankNodes(receiver), 0
	if waited >= turnTime && len(nodes) > 0 {
		turn = int(now.Unix() / int64(turnTime.Seconds()) % int64(len(nodes)))
	}
	return len(nodes) > 0 && nodes[turn].Node == self
}

// Beats reports whether node self should send a heartbeat to the receiver now. running is the uptime of self. The first node
// in the ranking sends when a heartbeat is due, and each later node waits a little longer, in case the earlier nodes fail.
func (r Round) Beats(self pgcluster.NodeID, receiver string, running time.Duration) bool {
	const step = 5 * time.Second // the head start of each node over the next node in the ranking
	nodes := r.rankNodes(receiver)
	overdue := running
	for _, s := range nodes {
		for _, t := range s.Receivers {
			if t.Name == receiver && t.SentAgo >= 0 {
				overdue = min(overdue, t.SentAgo-HeartbeatEvery+step)
			}
		}
	}
	rank := slices.IndexFunc(nodes, func(s Status) bool { return s.Node == self })
	return rank >= 0 && overdue >= time.Duration(rank)*step
}
