package agent

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/slots"
)

// warmUp runs the queries of a promotion on a standby, once per connection of sv.work (the session that will promote the
// standby), because a query is several times slower on its first run in a session. It changes nothing.
func (sv *server) warmUp(ctx context.Context) error {
	conn, err := sv.work.connection(ctx)
	if err != nil || conn == sv.warmedUp {
		return err
	}
	if err := sv.runPromotionQueries(ctx, conn); err != nil {
		return err
	}
	sv.warmedUp = conn
	return nil
}

// runPromotionQueries runs the read-only queries that a promotion runs.
func (sv *server) runPromotionQueries(ctx context.Context, conn *pgx.Conn) error {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	if _, _, err := sv.guard.Role(ctx, conn); err != nil {
		return err
	}
	if err := sv.roles.verify(ctx, conn); err != nil {
		return err
	}
	if _, err := sv.observer.observe(ctx, conn); err != nil {
		return err
	}
	if err := slots.DryRun(ctx, conn); err != nil {
		return err
	}
	if _, err := sv.guard.Find(ctx, conn); err != nil {
		return err
	}
	return nil
}

// checkFailoverReadiness reports hidden problems that would make a change of primary fail on this node. On a primary,
// these are broken roles that cannot be repaired. On a standby, they are promotion queries that fail in a new session.
func (mt *maintainer) checkFailoverReadiness(ctx context.Context, l *maintenanceState, role pgcluster.Role) error {
	var unready string
	switch {
	case mt.orders.isOrderedPrimary():
		err := mt.roles.repair(ctx, l.conn)
		if failed, ok := errors.AsType[*roleRepairError](err); ok {
			unready = failed.Error()
		} else if err != nil {
			return err
		}
	case role == pgcluster.RoleStandby && time.Since(l.promotionChecked) < rolesInterval:
		return nil
	case role == pgcluster.RoleStandby:
		l.promotionChecked = time.Now()
		err := mt.testPromotionQueries(ctx)
		if pgErr, ok := errors.AsType[*pgconn.PgError](err); ok && isPersistentError(pgErr.Code) {
			unready = "promoting this standby would fail: " + err.Error()
		} else if err != nil {
			return err
		}
	}
	mt.publisher.publish(func(r *pgcluster.Report) {
		if r.Unready = nil; unready != "" {
			r.Unready = []string{unready}
		}
	})
	return nil
}

func (mt *maintainer) testPromotionQueries(ctx context.Context) error {
	conn, err := mt.dialer.connect(ctx)
	if err != nil {
		return err
	}
	defer closeConn(ctx, conn)
	return mt.server.runPromotionQueries(ctx, conn)
}

// isPersistentError reports whether an error with this SQLSTATE will recur, that is, whether it is not caused by a
// startup, a shutdown or a recovery conflict.
func isPersistentError(code string) bool {
	return !pgerrcode.IsOperatorIntervention(code) && !pgerrcode.IsTransactionRollback(code)
}
