package leases

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/poll"
)

// An SDK whose token was revoked can neither renew its lease nor release it, so the lease would
// block edits until it expires. The node that accepted the last renewal therefore watches that
// renewal's token, and ends the lease. If that node restarts first, the lease simply expires.

const (
	checkTokensEvery = time.Second
	// revocationGrace lets a connected SDK notice the refusal and stop enrolling before an edit can
	// pass. It also lets the SDK renew at another node if only this node's token file lacks the token.
	revocationGrace = 5 * time.Second
)

// leaseTokens holds, by lease ID, the last renewal that this node accepted.
type leaseTokens struct {
	mu       sync.Mutex
	renewals map[[16]byte]*watchedRenewal
}

type watchedRenewal struct {
	no           int64 // the renewal's sequence number within its lease
	expires      time.Time
	tokenValid   func() bool
	invalidSince time.Time // when tokenValid began to return false, or zero; used only by endRevoked
}

// WatchToken ends the lease when tokenValid has returned false for a few seconds, unless a renewal
// later than r has been accepted by any node.
func (m *Manager) WatchToken(id [16]byte, r experiment.Renewal, tokenValid func() bool) {
	t := &m.tokens
	t.mu.Lock()
	defer t.mu.Unlock()
	switch last := t.renewals[id]; {
	case r.End:
		delete(t.renewals, id)
	case last == nil || last.no <= r.No:
		t.renewals[id] = &watchedRenewal{no: r.No, expires: time.Now().Add(time.Duration(r.Seconds * float64(time.Second))), tokenValid: tokenValid}
	}
}

// watchTokens ends the leases of revoked tokens until ctx ends.
func (m *Manager) watchTokens(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case now := <-poll.Tick(checkTokensEvery):
			if err := m.endRevoked(ctx, now); err != nil && ctx.Err() == nil {
				m.log.WarnContext(ctx, "cannot end the SDK lease of a revoked token; retrying", "error", err)
			}
		}
	}
}

const endRevokedLeaseSQL = `UPDATE lease SET holds = '{}', ends_at = least(ends_at, clock_timestamp()) WHERE id = $1 AND no = $2`

// endRevoked ends the leases whose token has been invalid for revocationGrace, and stops watching expired renewals.
func (m *Manager) endRevoked(ctx context.Context, now time.Time) error {
	t := &m.tokens
	t.mu.Lock()
	maps.DeleteFunc(t.renewals, func(_ [16]byte, r *watchedRenewal) bool { return now.After(r.expires) })
	renewals := maps.Clone(t.renewals)
	t.mu.Unlock()
	for id, r := range renewals {
		switch {
		case r.tokenValid():
			r.invalidSince = time.Time{}
		case r.invalidSince.IsZero():
			r.invalidSince = now
		case now.Sub(r.invalidSince) >= revocationGrace:
			err := m.db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
				_, err := c.Exec(ctx, endRevokedLeaseSQL, id, r.no)
				return err
			})
			if err != nil {
				return err
			}
			r.expires = time.Time{} // the next check forgets the renewal
		}
	}
	return nil
}
