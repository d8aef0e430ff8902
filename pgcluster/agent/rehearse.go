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

// rehearse asks a standby what a promotion will, once for each session that orders use: in a
// session, a question takes several times as long the first time. It changes nothing.
func (sv *server) rehearse(ctx context.Context) error {
	conn, err := sv.work.admin(ctx)
	if err != nil || conn == sv.rehearsed {
		return err
	}
	if err := sv.askAhead(ctx, conn); err != nil {
		return err
	}
	sv.rehearsed = conn
	return nil
}

// askAhead asks all that a promotion asks.
func (sv *server) askAhead(ctx context.Context, conn *pgx.Conn) error {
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
	if err := slots.Rehearse(ctx, conn); err != nil {
		return err
	}
	if _, err := sv.guard.Find(ctx, conn); err != nil {
		return err
	}
	return nil
}

// lookAhead reports what would make a change of primary fail at this node although all
// seems well: roles of a primary that nobody could follow or serve with and that cannot be
// set right, or a standby that refuses what a promotion asks in a new session.
func (ct *caretaker) lookAhead(ctx context.Context, l *lookout, role pgcluster.Role) error {
	var unready string
	switch {
	case ct.orders.leadsByOrder():
		err := ct.roles.mend(ctx, l.conn)
		if failed, is := errors.AsType[*roleRepairError](err); is {
			unready = failed.Error()
		} else if err != nil {
			return err
		}
	case role == pgcluster.RoleStandby && time.Since(l.ahead) < rolesInterval:
		return nil
	case role == pgcluster.RoleStandby:
		l.ahead = time.Now()
		err := ct.tryAhead(ctx)
		if refusal, is := errors.AsType[*pgconn.PgError](err); is && lasting(refusal.Code) {
			unready = "its promotion would fail: " + err.Error()
		} else if err != nil {
			return err
		}
	}
	ct.publisher.publish(func(r *pgcluster.Report) {
		if r.Unready = nil; unready != "" {
			r.Unready = []string{unready}
		}
	})
	return nil
}

func (ct *caretaker) tryAhead(ctx context.Context) error {
	conn, err := ct.dialer.connect(ctx)
	if err != nil {
		return err
	}
	defer closeConn(ctx, conn)
	return ct.server.askAhead(ctx, conn)
}

// lasting reports whether a server will say the same next time: it does not start or end,
// and replay did not get into the way.
func lasting(code string) bool {
	return !pgerrcode.IsOperatorIntervention(code) && !pgerrcode.IsTransactionRollback(code)
}
