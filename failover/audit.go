package failover

import (
	"reflect"
	"slices"
	"time"
	"unicode/utf8"
)

// AuditEntry is an entry of the audit trail: one request that an operator made to the cluster.
//
//openapi:inline
type AuditEntry struct {
	At time.Time `json:"at"` // The time of the request, by the Raft leader's clock.

	Asker

	Epoch   uint64 `json:"epoch"`
	Action  string `json:"action"` // The action, with its target and parameters.
	Reason  string `json:"reason,omitempty"`
	Op      uint64 `json:"op,omitempty"`      // The ID of the operation that the request started.
	Refused string `json:"refused,omitempty"` // The reason why the request was refused. Refused requests are never stored in the cluster state.
}

// Limits of the audit trail. The Raft log stores each entry once, and every snapshot contains all entries.
const (
	maxAudit     = 200
	maxAuditText = 240 // Maximum bytes of an action or a reason.
	maxAuditName = 64  // Maximum bytes of each of the other text fields.
)

// WithAudit appends e to the audit trail of next, which is the state that a request produced from s. The change and its
// audit entry are committed in one Raft entry, so neither can exist without the other. If the request changed nothing,
// no entry is added.
func WithAudit(s, next State, v View, e AuditEntry) State {
	if reflect.DeepEqual(s, next) {
		return next
	}
	return appendAudit(s, next, v, e)
}

// RecordAudit appends e to the audit trail, for a request that changes PostgreSQL and not the cluster state.
func RecordAudit(s State, v View, e AuditEntry) State { return appendAudit(s, s, v, e) }

func appendAudit(s, next State, v View, e AuditEntry) State {
	e.At, e.Epoch = v.Wall.UTC().Round(0), s.Primary.Epoch
	if op := next.Op; op != nil && (s.Op == nil || s.Op.ID != op.ID) {
		e.Op = op.ID
	}
	e.Name, e.Operator, e.From = truncate(e.Name, maxAuditName), truncate(e.Operator, maxAuditName), truncate(e.From, maxAuditName)
	e.Action, e.Reason, e.Refused = truncate(e.Action, maxAuditText), truncate(e.Reason, maxAuditText), ""
	retained := next.Audit[max(0, len(next.Audit)+1-maxAudit):]
	next.Audit = append(slices.Clone(retained), e) // Clone, because other states share the existing slice.
	return next
}

// truncate shortens text to at most limit bytes, including an ellipsis. It never splits a UTF-8 character.
func truncate(text string, limit int) string {
	const dots = "…"
	if len(text) <= limit {
		return text
	}
	end := limit - len(dots)
	for end > 0 && !utf8.RuneStart(text[end]) {
		end--
	}
	return text[:end] + dots
}
