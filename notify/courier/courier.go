// Package courier delivers the notifications that package notify produces. A Courier runs on every node, and needs
// neither a Raft leader nor PostgreSQL.
//
// The package's API is for xpd's own use and may change: see docs/reference/compatibility.md.
package courier

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/xpd-platform/xpd/internal/atomicfile"
	"github.com/xpd-platform/xpd/internal/panics"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/notify"
	"github.com/xpd-platform/xpd/pgcluster"
)

const (
	roundInterval = time.Second     // the interval between rounds, in each of which a node polls the status of all other nodes
	peerTimeout   = 2 * time.Second // a slower node is excluded from the round
)

// Options configures a Courier. All fields are required except Receivers and Warn.
type Options struct {
	Self      pgcluster.NodeID
	Cluster   string // the cluster's display name
	Receivers []notify.Receiver
	File      string // the file that persists the ledger, the record of sent and pending messages, across restarts

	// Sight returns a snapshot of the cluster and the IDs of the other nodes. The result ok is false while this node is
	// not a member.
	Sight func() (s notify.Sight, others []pgcluster.NodeID, ok bool)
	// Ask fetches the status of another node. The status omits the ledger if the ledger has the given digest.
	Ask func(ctx context.Context, node pgcluster.NodeID, digest string) (notify.Status, error)
	// Send makes one delivery attempt. Check returns an error if an attempt cannot succeed, without sending anything.
	Send  func(ctx context.Context, r notify.Receiver, m notify.Message) error
	Check func(r notify.Receiver) error
	// Warn returns a problem with a receiver that does not prevent sending, or "".
	Warn func(r notify.Receiver) string

	Logger *slog.Logger
}

// Courier dispatches notifications on one node, in coordination with the other nodes.
type Courier struct {
	o       Options
	senders []*sender
	dirty   chan struct{} // signals that the ledger must be saved

	mu       sync.Mutex
	ledger   notify.Ledger
	digest   string       // a hash of the ledger, with which nodes detect that their copies differ
	snapshot notify.Sight // this node's latest view of the cluster
	round    notify.Round // the nodes' statuses from the latest poll; empty before the first
}

// New returns a Courier, and loads its ledger from Options.File.
func New(o Options) *Courier {
	c := &Courier{o: o, dirty: make(chan struct{}, 1)}
	for _, r := range o.Receivers {
		c.senders = append(c.senders, &sender{c: c, Receiver: r})
	}
	if len(o.Receivers) == 0 {
		return c
	}
	var saved notify.Ledger
	text, err := os.ReadFile(o.File)
	if err == nil {
		err = json.Unmarshal(text, &saved)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		o.Logger.Warn("could not load the record of sent notifications, so this node will fetch it from the other nodes", "file", o.File, "error", err)
		saved = notify.Ledger{}
	}
	c.updateLedger(func(notify.Ledger) notify.Ledger { return saved.Merge(notify.Ledger{Since: time.Now().UTC()}) })
	return c
}

// Run watches the cluster and delivers notifications until ctx ends. On a node without receivers, it deletes the saved ledger
// and only waits.
func (c *Courier) Run(ctx context.Context) error {
	if len(c.senders) == 0 {
		_ = os.Remove(c.o.File) // otherwise, receivers that are added later would get events from the meantime
		<-ctx.Done()
		return nil
	}
	var wg sync.WaitGroup
	wg.Go(func() { panics.Loop(ctx, "the record of notifications", c.persistLedger) })
	for _, sn := range c.senders {
		wg.Go(func() { panics.Loop(ctx, "the notification receiver "+sn.Name, sn.run) })
	}
	panics.Loop(ctx, "notifications", c.watchCluster)
	wg.Wait()
	return nil
}

// watchCluster queues the notifications that become due, until ctx ends.
func (c *Courier) watchCluster(ctx context.Context) {
	var watch notify.Watch
	poll.Every(ctx, roundInterval, 0, func(ctx context.Context) {
		round, snapshot := c.syncWithPeers(ctx)
		if len(round) == 0 {
			watch = notify.Watch{}
			return
		}
		if due := watch.See(snapshot, c.currentLedger(), time.Now()); round.Speaks(c.o.Self) {
			for _, m := range due {
				c.Tell(m)
			}
		}
	})
}

// Tell queues m for delivery, unless it is a duplicate, and returns without waiting. It returns false if m could not be
// recorded because this node has not synchronized with the cluster yet. A node without receivers drops m and returns true.
func (c *Courier) Tell(m notify.Message) bool {
	c.mu.Lock()
	round := c.round
	c.mu.Unlock()
	if len(round) == 0 { // the messages that other nodes have sent are not known yet
		return len(c.senders) == 0
	}
	m.Cluster, m.SeenBy = c.o.Cluster, c.o.Self
	c.updateLedger(func(l notify.Ledger) notify.Ledger { return l.Add(m, round.Wanting(m.Topic())) })
	return true
}

// syncWithPeers polls the other nodes and merges their ledgers. It returns the statuses of the nodes that responded,
// and the current snapshot. The round is empty if this node is not a member.
func (c *Courier) syncWithPeers(ctx context.Context) (notify.Round, notify.Sight) {
	snapshot, others, member := c.o.Sight()
	c.mu.Lock()
	c.snapshot = snapshot
	digest := c.digest
	c.mu.Unlock()
	var round notify.Round
	if member {
		round = append(c.pollPeers(ctx, others, digest), c.Status(""))
	}
	if ctx.Err() != nil {
		round = nil // otherwise a node that is shutting down would conclude that it is alone
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.round = round
	return round, snapshot
}

// pollPeers returns the statuses of the other nodes that respond in time, and merges their ledgers into this node's ledger.
// digest identifies this node's ledger, so that nodes with the same ledger need not send it.
func (c *Courier) pollPeers(ctx context.Context, others []pgcluster.NodeID, digest string) notify.Round {
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	responses := make(chan notify.Status, len(others))
	var wg sync.WaitGroup
	for _, id := range others {
		wg.Go(func() {
			if s, err := c.o.Ask(ctx, id, digest); err == nil && s.Node == id {
				responses <- s
			}
		})
	}
	wg.Wait()
	close(responses)
	var round notify.Round
	for s := range responses {
		if round = append(round, s); s.Ledger != nil {
			c.updateLedger(func(l notify.Ledger) notify.Ledger { return l.Merge(*s.Ledger) })
		}
	}
	return round
}

func (c *Courier) currentLedger() notify.Ledger {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.ledger
}

// updateLedger replaces the ledger with the result of f. If the ledger has changed, it updates the digest and requests a save.
func (c *Courier) updateLedger(f func(notify.Ledger) notify.Ledger) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ledger = f(c.ledger)
	text, _ := json.Marshal(c.ledger) //nolint:errchkjson,nolintlint // the ledger has only strings, numbers and valid times
	if digest := fmt.Sprintf("%.12x", sha256.Sum256(text)); digest != c.digest {
		c.digest = digest
		select {
		case c.dirty <- struct{}{}:
		default:
		}
	}
}

// persistLedger saves the ledger after each change. It runs in its own goroutine, so that a full or hanging disk does
// not block the notification about that disk.
func (c *Courier) persistLedger(ctx context.Context) {
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-c.dirty:
		}
		text, err := json.Marshal(c.currentLedger())
		if err == nil {
			err = atomicfile.Replace(c.o.File, text, 0o600)
		}
		if err != nil {
			c.o.Logger.WarnContext(ctx, "could not save the record of sent notifications, so they may be sent again after a restart", "error", err)
		}
	}
}

// Status returns this node's status. The status includes the ledger unless digest matches the ledger's digest.
func (c *Courier) Status(digest string) notify.Status {
	c.mu.Lock()
	ledger, snapshot := c.ledger, c.snapshot
	s := notify.Status{Node: c.o.Self, Leads: snapshot.Leads, Confirmed: snapshot.Confirmed, Digest: c.digest, Receivers: []notify.Standing{}}
	c.mu.Unlock()
	for _, id := range snapshot.Maintenance {
		s.Maintenance = s.Maintenance || id == c.o.Self
	}
	if digest != s.Digest {
		s.Ledger = &ledger
	}
	for _, sn := range c.senders {
		s.Receivers = append(s.Receivers, sn.status(ledger))
	}
	return s
}

// Test sends a test message from this node to the named receiver, or to all receivers if the name is "", and waits for
// the results.
func (c *Courier) Test(ctx context.Context, receiver string) []notify.Tried {
	var chosen []*sender
	for _, sn := range c.senders {
		if receiver == "" || sn.Name == receiver {
			chosen = append(chosen, sn)
		}
	}
	results := make([]notify.Tried, len(chosen))
	var wg sync.WaitGroup
	for i, sn := range chosen {
		wg.Go(func() {
			results[i] = notify.Tried{Node: c.o.Self, Receiver: sn.Name, Way: sn.Way, Warning: sn.findWarning()}
			m := sn.transientMessage(notify.KindTest, "this is a test: messages from "+string(c.o.Self)+" reach "+sn.Name)
			if err := panics.Catch(ctx, "the notification receiver "+sn.Name, func() error { return sn.send(ctx, m) }); err != nil {
				results[i].Error = err.Error()
			}
		})
	}
	wg.Wait()
	return results
}
