package notify

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"
)

// The limits of a ledger, the record of sent and pending messages. They count entries instead of time, so that all nodes prune alike.
const (
	maxFullEntries = 100  // the newest entries, which are kept in full; older entries are no longer sent
	maxSubjects    = 1000 // older entries, at most one per subject, which keep only the fields that prevent duplicate messages

	// Stale is the age at which an undelivered message is no longer sent.
	Stale = 24 * time.Hour
)

// Entry is a message, as a webhook receives it, with its delivery state.
//
//openapi:name NotifyEntry
type Entry struct {
	Message

	No   int      `json:"no"`             // The sequence number of the entry among the entries with the same subject, starting at 1.
	Seq  uint64   `json:"seq"`            // The sequence number of the entry among all entries known to the node that wrote it.
	To   []string `json:"to,omitempty"`   // The receivers to which the message is addressed.
	Sent []string `json:"sent,omitempty"` // The receivers that have received the message.
}

// Waits reports whether e is still pending for a receiver.
func (e Entry) Waits(receiver string, now time.Time) bool {
	return slices.Contains(e.To, receiver) && !slices.Contains(e.Sent, receiver) && now.Sub(e.At) < Stale
}

// Ledger records sent and pending messages. Its methods do not modify their arguments.
//
//openapi:inline
type Ledger struct {
	Since   time.Time `json:"since"`             // When the first receiver was configured. Earlier events are not reported.
	Entries []Entry   `json:"entries,omitempty"` // The entries, oldest first.
}

// Last returns the latest entry of a subject, the key of the condition that a message reports. It returns false if there is none.
func (l Ledger) Last(subject string) (Entry, bool) {
	var last Entry
	for _, e := range l.Entries {
		if e.Subject == subject && e.No > last.No {
			last = e
		}
	}
	return last, last.No > 0
}

// Add returns l with m queued for the receivers to. The messages of a subject alternate between firing and resolved
// (Over), so Add ignores a message that does not change the subject's state.
func (l Ledger) Add(m Message, to []string) Ledger {
	last, known := l.Last(m.Subject)
	if known && last.Over == m.Over || !known && m.Over {
		return l
	}
	e := Entry{Message: m, No: last.No + 1, Seq: 1, To: to}
	if n := len(l.Entries); n > 0 {
		e.Seq = l.Entries[n-1].Seq + 1
	}
	// The ID is deterministic, so two nodes that add the same message give it the same ID.
	e.ID = fmt.Sprintf("msg_%.12x", sha256.Sum256(fmt.Appendf(nil, "%d %s %d", l.Since.UnixNano(), m.Subject, e.No)))
	e.Summary, e.Do, e.At = toSingleLine(m.Summary), toSingleLine(m.Do), m.At.UTC().Truncate(time.Millisecond)
	return l.Merge(Ledger{Entries: []Entry{e}})
}

// Next returns the oldest entry that is pending for a receiver, and whether there is such an entry.
func (l Ledger) Next(receiver string, now time.Time) (Entry, bool) {
	i := slices.IndexFunc(l.Entries, func(e Entry) bool { return e.Waits(receiver, now) })
	if i < 0 {
		return Entry{}, false
	}
	return l.Entries[i], true
}

// Delivered returns l with e marked as delivered to a receiver.
func (l Ledger) Delivered(e Entry, receiver string) Ledger {
	e.Sent = []string{receiver}
	return l.Merge(Ledger{Entries: []Entry{e}})
}

// Merge returns the union of both ledgers, pruned to the size limits.
func (l Ledger) Merge(o Ledger) Ledger {
	out := Ledger{Since: l.Since}
	if l.Since.IsZero() || !o.Since.IsZero() && o.Since.Before(l.Since) {
		out.Since = o.Since
	}
	type identity struct {
		subject string
		no      int
	}
	entries, indexOf := slices.Concat(l.Entries, o.Entries), map[identity]int{}
	slices.SortStableFunc(entries, func(a, b Entry) int {
		return cmp.Or(cmp.Compare(a.Seq, b.Seq), cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.No, b.No), cmp.Compare(a.SeenBy, b.SeenBy))
	})
	for _, e := range entries {
		if i, duplicate := indexOf[identity{e.Subject, e.No}]; duplicate {
			out.Entries[i].Sent = slices.Compact(slices.Sorted(slices.Values(slices.Concat(out.Entries[i].Sent, e.Sent))))
			continue
		}
		indexOf[identity{e.Subject, e.No}] = len(out.Entries)
		out.Entries = append(out.Entries, e)
	}
	out.Entries = prune(out.Entries)
	return out
}

// prune reduces old entries to the fields that prevent duplicate messages, and keeps only the latest old entry of each
// subject. It drops old entries about flags, which are not raised again and would displace the subjects that are.
func prune(entries []Entry) []Entry {
	old := max(0, len(entries)-maxFullEntries)
	latest := map[string]int{}
	for _, e := range entries {
		latest[e.Subject] = max(latest[e.Subject], e.No)
	}
	var reduced []Entry
	for _, e := range entries[:old] {
		if e.No == latest[e.Subject] && e.Topic() != TopicFlags {
			e.ID, e.Cluster, e.Summary, e.Do, e.To, e.Sent = "", "", "", "", nil, nil
			reduced = append(reduced, e)
		}
	}
	return append(reduced[max(0, len(reduced)-maxSubjects):], entries[old:]...)
}
