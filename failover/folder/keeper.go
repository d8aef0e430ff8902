package folder

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

const (
	askWithin = 700 * time.Millisecond
	askAgain  = 300 * time.Millisecond
)

// Raft is this node's part of the group, which it is kept out of until Enter.
type Raft interface {
	State() (failover.State, uint64)
	Changed(after uint64) <-chan struct{}
	// Enter lets the node in; the first members make the group. It votes for nobody before
	// Trust.
	Enter(first bool) error
	Trust()
}

// Options says whose folder it is, and whom to ask. All are needed but Join and Replaced.
type Options struct {
	Dir      string
	Self     pgcluster.Member
	Members  []pgcluster.Member // at the cluster's first start
	Join     bool
	Replaced string // id of a folder that is lost for good, as people say

	Ask    func(ctx context.Context, m pgcluster.Member) (pgcluster.Identity, error)
	Logger *slog.Logger
}

// Keeper lets a node into its cluster if its folder is the right one.
type Keeper struct {
	o     Options
	name  string // never changes; "" if there was no room to write it
	mark  mark   // of Run alone
	told  bool   // that it waits
	taken atomic.Bool
	known atomic.Bool // the cluster knows it
}

// Open reads whose folder it is, before anything else is written there. It fails if it is
// another node's.
func Open(o Options) (*Keeper, error) {
	m, err := readMark(o.Dir, o.Self.ID)
	if err != nil {
		return nil, err
	}
	k := &Keeper{o: o, name: m.ID, mark: m}
	k.known.Store(!m.New)
	return k, nil
}

// Taken reports whether nothing speaks against the folder. Until then the node pledges
// nothing and reports to nobody.
func (k *Keeper) Taken() bool { return k.taken.Load() }

// Name returns the folder's name once it is taken, "" before.
func (k *Keeper) Name() string { return k.nameIf(&k.taken) }

// Known returns the folder's name if it has been part of a cluster, "" if it is new.
func (k *Keeper) Known() string { return k.nameIf(&k.known) }

func (k *Keeper) nameIf(b *atomic.Bool) string {
	if !b.Load() {
		return ""
	}
	return k.name
}

// Run lets the node in and sees that its folder stays the one that the cluster knows. It
// returns an error if it is not, and else when ctx ends.
func (k *Keeper) Run(ctx context.Context, r Raft) error {
	s, _ := r.State()
	if k.mark.Cluster == "" && !k.mark.New {
		k.mark.Cluster = s.Cluster()
	}
	if k.o.Join && k.mark.New { // whom to ask it learns from whoever adds it
		if err := r.Enter(false); err != nil {
			return err
		}
	}
	for {
		s, index := r.State()
		changed := r.Changed(index)
		if err := k.look(ctx, s, index, r); err != nil {
			return err
		}
		var again <-chan time.Time
		if !k.taken.Load() {
			again = time.After(askAgain)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-again:
		}
	}
}

// look does what can be done now.
func (k *Keeper) look(ctx context.Context, s failover.State, index uint64, r Raft) error {
	if k.taken.Load() {
		return k.compare(ctx, s, index, r)
	}
	v, err := k.question().judge(k.ask(ctx, k.others(s)))
	if err != nil || v == verdictWait || ctx.Err() != nil {
		if err == nil && v == verdictWait && !k.told {
			k.told = true
			k.o.Logger.InfoContext(ctx, "the folder is new: the other nodes must say whether this one had another before", "folder", k.o.Dir)
		}
		return err
	}
	if v != verdictReplaces {
		r.Trust()
	}
	k.taken.Store(true)
	return r.Enter(v == verdictFirst)
}

// compare goes by what the cluster knows, as far as that has reached this node.
func (k *Keeper) compare(ctx context.Context, s failover.State, index uint64, r Raft) error {
	known := s.Folders[k.mark.Node]
	if known != k.name || known == "" {
		if q := k.question(); !k.mark.New && q.outdated(known, index) {
			return q.refuse(known)
		}
		return nil
	}
	r.Trust()
	if !k.mark.New && k.mark.Cluster == s.Cluster() && k.mark.Since > 0 {
		return nil
	}
	next := k.mark
	next.New, next.Cluster, next.Since = false, s.Cluster(), index
	if err := next.write(k.o.Dir); err != nil { // the next change of the state is another chance
		k.o.Logger.WarnContext(ctx, "not recorded that the cluster knows this folder", "error", err)
		return nil
	}
	k.mark = next
	k.known.Store(true)
	return nil
}

func (k *Keeper) question() question {
	return question{mark: k.mark, dir: k.o.Dir, voters: len(k.o.Members), join: k.o.Join, replaced: k.o.Replaced}
}

// others returns whom to ask: the members that this folder knows, if it knows this node
// where it is, and those of the command line.
func (k *Keeper) others(s failover.State) []pgcluster.Member {
	var all []pgcluster.Member
	seen := map[string]bool{k.o.Self.HTTPAddr(): true}
	add := func(members []pgcluster.Member) {
		for _, m := range members {
			if !seen[m.HTTPAddr()] {
				seen[m.HTTPAddr()] = true
				all = append(all, m)
			}
		}
	}
	if m, known := s.Member(k.o.Self.ID); known && m.HTTPAddr() == k.o.Self.HTTPAddr() {
		add(s.Members)
	}
	add(k.o.Members)
	return all
}

// ask returns what those say who answer in time. One that knows this folder is enough.
func (k *Keeper) ask(ctx context.Context, others []pgcluster.Member) []pgcluster.Identity {
	ctx, cancel := context.WithTimeout(ctx, askWithin)
	defer cancel()
	var asking sync.WaitGroup
	answers := make(chan pgcluster.Identity, len(others))
	for _, m := range others {
		asking.Go(func() {
			who, err := k.o.Ask(ctx, m)
			if err != nil {
				k.o.Logger.DebugContext(ctx, "does not say who it is", "node", m.ID, "error", err)
				return
			}
			answers <- who
			if who.Folders[k.mark.Node] == k.name {
				cancel()
			}
		})
	}
	asking.Wait()
	close(answers)
	var all []pgcluster.Identity
	for a := range answers {
		all = append(all, a)
	}
	return all
}
