package raftstore

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// command is one replicated log entry. The values of Kind are stored and must never be renumbered. The proposer sets
// all times in State, because Apply must give the same result on every node.
type command struct {
	Kind  commandKind    `json:"kind"`
	Base  uint64         `json:"base"` // The index of the state that the proposer started from.
	State failover.State `json:"state"`

	// With kindSaveChange, these lists are omitted from State and sent as deltas, because they are long and change
	// little.
	History listDelta[failover.Event]      `json:"history,omitzero"`
	Epochs  listDelta[failover.Epoch]      `json:"epochs,omitzero"`
	Audit   listDelta[failover.AuditEntry] `json:"audit,omitzero"`

	// Roster is the registry of tokens and console users. It is set only in entries that change it. It therefore adds no
	// cost to a failover, and survives entries from an older leader that does not support it. An older node ignores it
	// like any unknown field.
	Roster *pgcluster.Roster `json:"roster,omitempty"`
	// HBA holds the managed pg_hba.conf rules. Like Roster, it is set only in entries that change it.
	HBA *pgcluster.HBA `json:"hba,omitempty"`
}

type commandKind uint8

const (
	kindSaveState  commandKind = 1 // State is complete. Only older releases wrote this kind.
	kindSaveChange commandKind = 2 // The long lists are sent as deltas.
)

// listDelta is the change to a list that drops elements at the front and appends at the end.
type listDelta[T any] struct {
	Drop int `json:"drop,omitempty"` // The number of elements to drop at the front.
	Keep int `json:"keep,omitempty"` // The number of elements to keep after the dropped elements.
	Add  []T `json:"add,omitempty"`  // The elements to append.
}

// diffList returns the delta that turns before into after.
func diffList[T any](before, after []T) listDelta[T] {
	c := listDelta[T]{Drop: len(before)}
	if len(after) > 0 {
		if i := slices.IndexFunc(before, func(e T) bool { return reflect.DeepEqual(e, after[0]) }); i >= 0 {
			c.Drop = i
		}
	}
	for c.Drop+c.Keep < len(before) && c.Keep < len(after) && reflect.DeepEqual(before[c.Drop+c.Keep], after[c.Keep]) {
		c.Keep++
	}
	c.Add = after[c.Keep:]
	return c
}

// apply returns the result of applying the delta to base, as a new slice.
func (c listDelta[T]) apply(base []T) ([]T, error) {
	if c.Drop < 0 || c.Keep < 0 || c.Drop+c.Keep > len(base) {
		return nil, fmt.Errorf("invalid list delta: cannot keep %d elements from index %d of a list of %d", c.Keep, c.Drop, len(base))
	}
	if c.Keep+len(c.Add) == 0 {
		return nil, nil
	}
	return slices.Concat(base[c.Drop:c.Drop+c.Keep], c.Add), nil
}

// newCommand returns the log entry that replaces base with st.
func newCommand(base versioned, st failover.State) command {
	c := command{
		Kind: kindSaveChange, Base: base.Index,
		History: diffList(base.State.History, st.History),
		Epochs:  diffList(base.State.Epochs, st.Epochs),
		Audit:   diffList(base.State.Audit, st.Audit),
	}
	if st.Roster != base.State.Roster {
		c.Roster = st.Roster
	}
	if st.HBA != base.State.HBA {
		c.HBA = st.HBA
	}
	st.History, st.Epochs, st.Audit = nil, nil, nil
	c.State = st
	return c
}

// fullState reconstructs the complete state from c and the state that c is based on.
func (c command) fullState(base failover.State) (failover.State, error) {
	st := c.State
	st.Roster = cmp.Or(c.Roster, base.Roster)
	st.HBA = cmp.Or(c.HBA, base.HBA)
	if c.Kind == kindSaveState {
		return st, nil
	}
	var errs [3]error
	st.History, errs[0] = c.History.apply(base.History)
	st.Epochs, errs[1] = c.Epochs.apply(base.Epochs)
	st.Audit, errs[2] = c.Audit.apply(base.Audit)
	return st, errors.Join(errs[:]...)
}

// versioned is a state together with the log index that wrote it. Readers share the state, so it is never modified in
// place.
type versioned struct {
	Index uint64         `json:"index"`
	State failover.State `json:"state"`
}

// snapshot is the stored form of a versioned.
type snapshot struct {
	versioned

	Roster *pgcluster.Roster `json:"roster,omitempty"`
	HBA    *pgcluster.HBA    `json:"hba,omitempty"`
}

// fsm holds the last applied state. Create it with newFSM.
type fsm struct {
	mu      sync.Mutex
	cur     versioned
	changed chan struct{} // Closed and replaced whenever cur changes.

	registry atomic.Pointer[pgcluster.Roster] // The token registry of cur, readable without the lock because every request needs it.
}

func newFSM() *fsm { return &fsm{changed: make(chan struct{})} }

// Apply implements raft.FSM. Its response is nil or an error. It panics on an unreadable entry, because a node that
// skips a committed entry diverges permanently.
func (f *fsm) Apply(l *raft.Log) any {
	var c command
	if err := json.Unmarshal(l.Data, &c); err != nil {
		panic(fmt.Sprintf("raftstore: entry %d: %v", l.Index, err))
	}
	switch c.Kind {
	case kindSaveState, kindSaveChange:
		return f.saveState(l.Index, c)
	default:
		panic(fmt.Sprintf("raftstore: entry %d: unknown kind %d", l.Index, c.Kind))
	}
}

// saveState applies c if c is based on the current state. It returns any instead of error, because its result is Raft's
// untyped response.
func (f *fsm) saveState(index uint64, c command) any {
	f.mu.Lock()
	defer f.mu.Unlock()
	if c.Base != f.cur.Index {
		return failover.ErrStale
	}
	st, err := c.fullState(f.cur.State)
	if err != nil {
		panic(fmt.Sprintf("raftstore: entry %d: %v", index, err))
	}
	f.set(versioned{Index: index, State: st})
	return nil
}

// set replaces the state and wakes all waiters. The caller holds f.mu.
func (f *fsm) set(v versioned) {
	f.cur = v
	f.registry.Store(v.State.Roster)
	close(f.changed)
	f.changed = make(chan struct{})
}

func (f *fsm) current() versioned {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.cur
}

// changedAfter returns a channel that is closed once the state's index exceeds index.
func (f *fsm) changedAfter(index uint64) <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.cur.Index > index {
		closed := make(chan struct{})
		close(closed)
		return closed
	}
	return f.changed
}

// Snapshot implements raft.FSM.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) { return f.current(), nil }

// Restore implements raft.FSM.
func (f *fsm) Restore(r io.ReadCloser) error {
	defer r.Close()
	var v snapshot
	if err := json.NewDecoder(r).Decode(&v); err != nil {
		return fmt.Errorf("read snapshot: %w", err)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	v.State.Roster = cmp.Or(v.Roster, f.cur.State.Roster) // A snapshot from an older release has no token registry.
	v.State.HBA = cmp.Or(v.HBA, f.cur.State.HBA)
	f.set(v.versioned)
	return nil
}

// Persist implements raft.FSMSnapshot.
func (v versioned) Persist(sink raft.SnapshotSink) error {
	if err := json.NewEncoder(sink).Encode(snapshot{v, v.State.Roster, v.State.HBA}); err != nil {
		_ = sink.Cancel() // The write error is the more useful one.
		return fmt.Errorf("write snapshot: %w", err)
	}
	return sink.Close()
}

// Release implements raft.FSMSnapshot.
func (versioned) Release() {}
