package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/archive"
	"github.com/xpd-platform/xpd/pgcluster/internal/datadir"
	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
	"github.com/xpd-platform/xpd/pgcluster/internal/postmaster"
	"github.com/xpd-platform/xpd/pgcluster/internal/slots"
)

// maintainer runs periodic checks on a running server, independently of the controller's current command.
type maintainer struct {
	paths        paths
	state        *stateFile
	publisher    *publisher
	orders       *orders
	dialer       *dialer
	userSettings *pgconf.UserSettings
	guard        *pgconf.Guard
	conf         *configuration
	roles        *roles
	postmaster   *postmaster.Postmaster
	archive      *archive.Archive
	server       *server
	adopter      *adopter
	host         *hostCheck
	applications *applicationChecks
	log          *slog.Logger
}

const (
	maintenanceInterval = 2 * time.Second
	rolesInterval       = 10 * time.Second
	sizeInterval        = time.Minute // long, because measuring calls stat on every file of every table
)

// run monitors slowly changing state and reverts manual changes to the settings and roles that xpd manages, until ctx ends. It has
// its own connection, so it blocks neither health probes nor the execution of the controller's commands (orders).
func (mt *maintainer) run(ctx context.Context) {
	var l maintenanceState
	defer func() { l.close(ctx) }()
	for {
		select {
		case <-ctx.Done():
			return
		case <-poll.PaceOf(ctx).Tick(maintenanceInterval):
		}
		mt.guard.Changes.Prune(time.Now())
		mt.conf.revertEdits()
		err := mt.runChecks(ctx, &l)
		if err != nil && ctx.Err() == nil {
			mt.log.DebugContext(ctx, "periodic PostgreSQL checks failed, will retry", "error", err)
		}
	}
}

// maintenanceState is the connection and the state that the maintainer keeps between rounds.
type maintenanceState struct {
	conn             *pgx.Conn
	connServer       *postmaster.Server // the server that conn is connected to
	rolesChecked     time.Time          // when the roles were last checked
	sizeChecked      time.Time          // when the databases were last measured
	promotionChecked time.Time          // when the promotion queries were last tested

	databases map[database]databaseNeeds // the last result of hostCheck for each database
}

func (l *maintenanceState) close(ctx context.Context) {
	if l.conn != nil {
		closeConn(ctx, l.conn)
		l.conn = nil
	}
}

// runChecks runs one round of checks. Expensive checks run only when their interval has passed.
func (mt *maintainer) runChecks(ctx context.Context, l *maintenanceState) error {
	if mt.adopter.isForeign() {
		return mt.adopter.reportForeign(ctx)
	}
	mt.reportBudget()
	s := mt.postmaster.Server()
	if l.conn != nil && (s != l.connServer || l.conn.IsClosed()) {
		l.close(ctx)
	}
	r := mt.publisher.Report()
	if s == nil || !r.Running() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 2*connectTimeout)
	defer cancel()
	if l.conn == nil {
		conn, err := mt.dialer.connect(ctx)
		if err != nil {
			return err
		}
		if s != l.connServer {
			l.databases = map[database]databaseNeeds{}
		}
		l.conn, l.connServer = conn, s
	}
	defer mt.applications.run(ctx, l.conn, r.Role) // runs even if another check fails
	err := errors.Join(endReplacedSessions(ctx, l.conn, r.Role), mt.checkConnections(ctx, l.conn), mt.checkLocks(ctx, l.conn, r.Role),
		mt.checkSettingsAndSlots(ctx, l.conn))
	if err != nil {
		return err
	}
	defer mt.checkHost(ctx, l)
	if err := mt.checkFailoverReadiness(ctx, l, r.Role); err != nil {
		return err
	}
	if time.Since(l.sizeChecked) >= sizeInterval {
		l.sizeChecked = time.Now() // set first, so that a timeout is not retried before the next interval
		if err := mt.measureData(ctx, l.conn); err != nil {
			return err
		}
	}
	if r.Role != pgcluster.RolePrimary {
		l.rolesChecked = time.Time{}
		mt.publisher.publish(func(r *pgcluster.Report) { r.Weak, r.MD5Roles = nil, nil }) // clear the findings from the node's time as primary
		return nil
	}
	if time.Since(l.rolesChecked) < rolesInterval {
		return nil
	}
	l.rolesChecked = time.Now()
	// Revert manual changes to xpd's roles. The result lists the roles and databases whose commits wait for no standby.
	weak, err := mt.guard.UndoRoles(ctx, l.conn, func() bool {
		st := mt.state.get() // the agent must not write WAL before the primary accepts client writes
		return st.Open != 0 && st.Open == st.Led
	})
	if err != nil {
		return err
	}
	mt.publisher.publish(func(r *pgcluster.Report) { r.Weak = weak })
	return mt.reportMD5Roles(ctx, l.conn)
}

// checkSettingsAndSlots reverts ALTER SYSTEM on agent-owned settings, and saves the last known good settings. It publishes the
// settings that need a restart, the replication slots and the status of the archiver.
func (mt *maintainer) checkSettingsAndSlots(ctx context.Context, conn *pgx.Conn) error {
	if err := mt.guard.Undo(ctx, conn); err != nil {
		return err
	}
	// The server responds, so save its settings as the last known good settings.
	if knownGood, err := mt.userSettings.ReadLastGood(ctx, conn); err != nil {
		return err
	} else if knownGood != nil {
		if _, err := mt.state.save(func(s *savedState) { s.Proven = knownGood }); err != nil {
			return err
		}
	}
	pending, err := pgconf.FindPending(ctx, conn)
	if err != nil {
		return err
	}
	// List logical slots only on a primary. A standby's slots are copies or leftovers.
	openEpoch := mt.publisher.Report().Open
	logical, err := queryStrings(ctx, conn, "SELECT slot_name::text FROM pg_replication_slots WHERE slot_type = 'logical' AND NOT temporary AND NOT pg_is_in_recovery() "+
		"AND NOT starts_with(slot_name, '"+rollbackSlotPrefix+"') ORDER BY slot_name")
	if err != nil {
		return fmt.Errorf("list logical replication slots: %w", err)
	}
	holding, err := slots.ListExcessiveRetention(ctx, conn)
	if err != nil {
		return err
	}
	archiver, err := mt.archive.ReadStatus(ctx, conn)
	if err != nil {
		return err
	}
	mt.publisher.publish(func(r *pgcluster.Report) {
		r.LogicalSlots, r.LogicalSlotsIn, r.Slots, r.Archive = logical, openEpoch, holding, archiver
		pending.Report(r)
	})
	return nil
}

// checkHost checks the host's dependencies. It runs last, so that a slow database does not delay the other checks.
func (mt *maintainer) checkHost(ctx context.Context, l *maintenanceState) {
	if err := errors.Join(mt.host.checkVersion(l.conn), mt.host.checkDatabases(ctx, l.conn, l.databases), mt.reportDefaultLocales(ctx, l.conn)); err != nil {
		mt.log.DebugContext(ctx, "cannot check the host's PostgreSQL version, locales and libraries, will retry", "error", err)
	}
}

const sizeSQL = "SELECT sum(pg_database_size(oid))::int8 FROM pg_database"

// measureData publishes the size of the data that a clone would copy to the data disk.
func (mt *maintainer) measureData(ctx context.Context, conn *pgx.Conn) error {
	var size int64
	if err := conn.QueryRow(ctx, sizeSQL).Scan(&size); err != nil {
		return fmt.Errorf("cannot measure the size of the databases: %w", err)
	}
	spaces, err := datadir.Tablespaces(ctx, conn)
	if err != nil {
		return fmt.Errorf("cannot measure the size of the databases: %w", err)
	}
	for _, t := range spaces {
		if deviceOf(t.From) != deviceOf(mt.paths.data) {
			size -= int64(t.Bytes) //nolint:gosec // PostgreSQL counts in int64
		}
	}
	mt.publisher.publish(func(r *pgcluster.Report) { r.DataBytes = uint64(max(0, size)) })
	return nil
}

// queryStrings runs a query that returns one text column.
func queryStrings(ctx context.Context, conn *pgx.Conn, sql string) ([]string, error) {
	rows, err := conn.Query(ctx, sql)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowTo[string])
}
