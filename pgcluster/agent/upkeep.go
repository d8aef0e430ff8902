package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/archive"
	"github.com/xpd-platform/xpd/pgcluster/internal/datadir"
	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
	"github.com/xpd-platform/xpd/pgcluster/internal/postmaster"
	"github.com/xpd-platform/xpd/pgcluster/internal/slots"
)

// caretaker does the routine checks of a running server, whatever the order is.
type caretaker struct {
	paths      paths
	state      *stateFile
	publisher  *publisher
	orders     *orders
	dialer     *dialer
	choices    *pgconf.Choices
	guard      *pgconf.Guard
	conf       *configuration
	roles      *roles
	postmaster *postmaster.Postmaster
	archive    *archive.Archive
	server     *server
	takeover   *takeover
	host       *hostCheck
	log        *slog.Logger
}

const (
	upkeepInterval = 2 * time.Second
	rolesInterval  = 10 * time.Second
	sizeInterval   = time.Minute // looks at every file of every table
)

// lookAfter watches over what changes rarely, and undoes what nobody may change,
// until ctx ends. It has its own connection and holds up neither probes nor orders.
func (ct *caretaker) lookAfter(ctx context.Context) {
	var l lookout
	defer func() { l.close(ctx) }()
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(upkeepInterval):
		}
		ct.guard.Changes.Forget(time.Now())
		ct.conf.undoEdits()
		err := ct.look(ctx, &l)
		if err != nil && ctx.Err() == nil {
			ct.log.DebugContext(ctx, "settings not looked at, will retry", "error", err)
		}
	}
}

// lookout is the connection of lookAfter, and what it remembers.
type lookout struct {
	conn  *pgx.Conn
	of    *postmaster.Server
	roles time.Time // when roles were looked at
	sized time.Time // when the databases were measured
	ahead time.Time // when a promotion was last rehearsed

	databases map[database]databaseNeeds
}

func (l *lookout) close(ctx context.Context) {
	if l.conn != nil {
		closeConn(ctx, l.conn)
		l.conn = nil
	}
}

func (ct *caretaker) look(ctx context.Context, l *lookout) error {
	if ct.takeover.foreign() {
		return ct.takeover.lookAtForeign(ctx)
	}
	s := ct.postmaster.Server()
	if l.conn != nil && (s != l.of || l.conn.IsClosed()) {
		l.close(ctx)
	}
	r := ct.publisher.Report()
	if s == nil || !r.Running() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 2*connectTimeout)
	defer cancel()
	if l.conn == nil {
		conn, err := ct.dialer.connect(ctx)
		if err != nil {
			return err
		}
		if s != l.of {
			l.databases = map[database]databaseNeeds{}
		}
		l.conn, l.of = conn, s
	}
	if err := errors.Join(ct.checkConnections(ctx, l.conn), ct.checkLocks(ctx, l.conn, r.Role), ct.lookOver(ctx, l.conn)); err != nil {
		return err
	}
	defer ct.lookAtHost(ctx, l)
	if err := ct.lookAhead(ctx, l, r.Role); err != nil {
		return err
	}
	if time.Since(l.sized) >= sizeInterval {
		l.sized = time.Now() // once for each interval, even if it takes too long
		if err := ct.measure(ctx, l.conn); err != nil {
			return err
		}
	}
	if r.Role != pgcluster.RolePrimary {
		l.roles = time.Time{}
		ct.publisher.publish(func(r *pgcluster.Report) { r.Weak = nil }) // that was another time
		return nil
	}
	if time.Since(l.roles) < rolesInterval {
		return nil
	}
	l.roles = time.Now()
	weak, err := ct.guard.UndoRoles(ctx, l.conn, func() bool {
		st := ct.state.get() // before clients may write, the node's WAL is not ours to add to
		return st.Open != 0 && st.Open == st.Led
	})
	if err == nil {
		ct.publisher.publish(func(r *pgcluster.Report) { r.Weak = weak })
	}
	return err
}

// lookOver looks at the settings and slots of a server that answers.
func (ct *caretaker) lookOver(ctx context.Context, conn *pgx.Conn) error {
	if err := ct.guard.Undo(ctx, conn); err != nil {
		return err
	}
	if served, err := ct.choices.Prove(ctx, conn); err != nil {
		return err
	} else if served != nil {
		if _, err := ct.state.save(func(s *saved) { s.Proven = served }); err != nil {
			return err
		}
	}
	pending, err := pgconf.FindPending(ctx, conn)
	if err != nil {
		return err
	}
	// Those of a standby are copies, or leftovers.
	open := ct.publisher.Report().Open
	logical, err := names(ctx, conn, "SELECT slot_name::text FROM pg_replication_slots WHERE slot_type = 'logical' AND NOT temporary AND NOT pg_is_in_recovery() "+
		"AND NOT starts_with(slot_name, '"+wayBackSlots+"') ORDER BY slot_name")
	if err != nil {
		return fmt.Errorf("look for logical slots: %w", err)
	}
	holding, err := slots.Holding(ctx, conn)
	if err != nil {
		return err
	}
	archiver, err := ct.archive.Look(ctx, conn)
	if err != nil {
		return err
	}
	ct.publisher.publish(func(r *pgcluster.Report) {
		r.LogicalSlots, r.LogicalSlotsIn, r.Slots, r.Archive = logical, open, holding, archiver
		pending.Report(r)
	})
	return nil
}

// lookAtHost comes last: a database that keeps it waiting must not hold up the other checks.
func (ct *caretaker) lookAtHost(ctx context.Context, l *lookout) {
	if err := errors.Join(ct.host.checkVersion(l.conn), ct.host.checkDatabases(ctx, l.conn, l.databases)); err != nil {
		ct.log.DebugContext(ctx, "host not checked, will retry", "error", err)
	}
}

const sizeSQL = "SELECT sum(pg_database_size(oid))::int8 FROM pg_database"

// measure reports how much there is to clone, on the disk of the data.
func (ct *caretaker) measure(ctx context.Context, conn *pgx.Conn) error {
	var size int64
	if err := conn.QueryRow(ctx, sizeSQL).Scan(&size); err != nil {
		return fmt.Errorf("measure the databases: %w", err)
	}
	spaces, err := datadir.Tablespaces(ctx, conn)
	if err != nil {
		return fmt.Errorf("measure the databases: %w", err)
	}
	for _, t := range spaces {
		if device(t.From) != device(ct.paths.data) {
			size -= int64(t.Bytes) //nolint:gosec // PostgreSQL counts in int64
		}
	}
	ct.publisher.publish(func(r *pgcluster.Report) { r.DataBytes = uint64(max(0, size)) })
	return nil
}

// names returns a column of text.
func names(ctx context.Context, conn *pgx.Conn, sql string) ([]string, error) {
	rows, err := conn.Query(ctx, sql)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowTo[string])
}
