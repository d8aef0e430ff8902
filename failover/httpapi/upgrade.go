package httpapi

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/wire"
)

// UpgradeSource serves the data that other nodes need from this node during a major upgrade.
type UpgradeSource interface {
	// AnswerPeer streams the named resource. The ID of an upgrade selects the new version's catalogs, and "way-back" selects a
	// connection to the old version's server, for a rollback.
	AnswerPeer(ctx context.Context, resource string, in io.Reader, out io.Writer) error
}

// upgrades serves the routes of major upgrades.
type upgrades struct{ s *server }

func (u upgrades) status(*http.Request) (failover.UpgradeStatus, error) {
	st, _ := u.s.State()
	return failover.DescribeUpgrade(st, u.s.View(), u.s.Policy), nil
}

func (u upgrades) servePeer(w http.ResponseWriter, r *http.Request) error {
	return serveDuplex(u.s, w, r, func(in io.Reader, out io.Writer) error {
		return u.s.Upgrades.AnswerPeer(r.Context(), r.URL.Query().Get("what"), in, out)
	})
}

// change commits the state transition f with the audit entry e, and returns the resulting upgrade status.
func (u upgrades) change(ctx context.Context, e failover.AuditEntry, f rule) (failover.UpgradeStatus, error) {
	if err := checkReason(e.Reason); err != nil {
		return failover.UpgradeStatus{}, err
	}
	st, err := u.s.commitChange(ctx, e, f)
	return failover.DescribeUpgrade(st, u.s.View(), u.s.Policy), err
}

func (u upgrades) begin(a changeRequest[wire.UpgradeRequest]) (failover.UpgradeStatus, error) {
	return u.change(a.Context(), a.auditEntry(fmt.Sprint("upgrade to PostgreSQL ", a.in.To), a.in.Reason), func(st failover.State, v failover.View) (failover.State, error) {
		return failover.BeginUpgrade(st, v, u.s.Policy, a.in.To, time.Duration(a.in.MaxPause)*time.Second, a.historyReason(a.in.Reason))
	})
}

func (u upgrades) cancel(a changeRequest[wire.ReasonRequest]) (failover.UpgradeStatus, error) {
	return u.change(a.Context(), a.auditEntry("cancel the upgrade or its undoing", a.in.Reason), func(st failover.State, v failover.View) (failover.State, error) {
		return failover.CancelUpgrade(st, v, u.s.Policy, a.historyReason(a.in.Reason))
	})
}

func (u upgrades) finish(a changeRequest[wire.ReasonRequest]) (failover.UpgradeStatus, error) {
	return u.change(a.Context(), a.auditEntry("finish the upgrade", a.in.Reason), func(st failover.State, v failover.View) (failover.State, error) {
		return failover.FinishUpgrade(st, v, u.s.Policy, a.historyReason(a.in.Reason))
	})
}

func (u upgrades) undo(a changeRequest[wire.UndoRequest]) (failover.UpgradeStatus, error) {
	return u.change(a.Context(), a.auditEntry("undo the upgrade", a.in.Reason), func(st failover.State, v failover.View) (failover.State, error) {
		return failover.UndoUpgrade(st, v, u.s.Policy, time.Duration(a.in.MaxPause)*time.Second, a.historyReason(a.in.Reason))
	})
}
