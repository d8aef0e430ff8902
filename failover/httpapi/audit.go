package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/pgcluster"
)

// commitChange applies the state transition f to the cluster state on the leader, and commits the audit entry e in the same Raft
// entry. If f refuses the change, the refusal is logged and kept in memory.
func (s *server) commitChange(ctx context.Context, e failover.AuditEntry, f rule) (failover.State, error) {
	st, err := s.Change(ctx, func(st failover.State, v failover.View) (failover.State, error) {
		if err := failover.RefuseIfReleased(st); err != nil {
			return st, err
		}
		next, err := f(st, v)
		if err == nil {
			err = failover.CheckSiteChange(st, next)
		}
		if err != nil {
			return next, err
		}
		return failover.WithAudit(st, next, v, e), nil
	})
	// NotYet is a temporary refusal that pgctl retries. It is not recorded, because the retries would evict all other refusals.
	if refused, ok := errors.AsType[*failover.RefusedError](err); ok && refused.Reason != failover.NotYet {
		s.recordRefusal(ctx, e, refused.Reason)
	}
	return st, err
}

// auditEntry returns the audit entry for this request.
func (a changeRequest[T]) auditEntry(action, reason string) failover.AuditEntry {
	return failover.AuditEntry{Asker: a.requester, Action: action, Reason: reason}
}

// recordRefusal logs a refused request and keeps it for the audit log.
func (s *server) recordRefusal(ctx context.Context, e failover.AuditEntry, refusal string) {
	st, _ := s.State()
	e.At, e.Epoch, e.Refused = time.Now().UTC(), st.Primary.Epoch, refusal
	s.refusals.add(e)
	s.Logger.WarnContext(ctx, "change refused", "action", e.Action, "reason", e.Reason, "refused", refusal,
		"name", e.Name, "operator", e.Operator, "from", e.From)
}

// maxRefusals limits the refusals that a node keeps in memory. The node's log has all of them.
const maxRefusals = 100

// refusals holds the latest changes that this node refused. They are not replicated, so that a refused client cannot
// fill the Raft log.
type refusals struct {
	mu      sync.Mutex
	entries []failover.AuditEntry
}

func (r *refusals) add(e failover.AuditEntry) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.entries) == maxRefusals {
		r.entries = slices.Delete(r.entries, 0, 1)
	}
	r.entries = append(r.entries, e)
}

func (r *refusals) list() []failover.AuditEntry {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.entries)
}

// audit serves the audit log: the committed changes, and the requests that this node has refused since it started.
func (s *server) audit(r *http.Request) (wire.ClusterAudit, error) {
	limit, err := uintParam(r, "limit", maxHistory)
	if err != nil {
		return wire.ClusterAudit{}, err
	}
	if limit == 0 {
		limit = defaultHistory
	}
	st, _ := s.State()
	entries := append(s.refusals.list(), st.Audit...)
	slices.SortStableFunc(entries, func(a, b failover.AuditEntry) int { return a.At.Compare(b.At) })
	entries = entries[max(0, len(entries)-int(limit)):]
	if entries == nil {
		entries = []failover.AuditEntry{}
	}
	return wire.ClusterAudit{Entries: entries, SeenBy: s.Self}, nil
}

// actionWithNode appends the preposition and the node to action, unless id is empty.
func actionWithNode(action, preposition string, id pgcluster.NodeID) string {
	if id == "" {
		return action
	}
	return fmt.Sprintf("%s %s %s", action, preposition, id)
}
