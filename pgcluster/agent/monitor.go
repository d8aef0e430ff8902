package agent

import (
	"context"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/postmaster"
)

const heartbeatInterval = 500 * time.Millisecond

// monitor runs background health checks on a running server: whether it accepts connections, accepts writes, and
// flushes WAL to disk.
type monitor struct {
	dialer     *dialer
	publisher  *publisher
	postmaster *postmaster.Postmaster
	log        *slog.Logger
}

// heartbeat periodically writes a little WAL on a primary, so that standbys can tell that an idle primary is alive. The
// message is non-transactional: it uses no transaction ID and waits for neither the disk nor a standby, and the WAL
// writer flushes it shortly afterwards. The loop has its own connection, so that probes continue if a heartbeat hangs.
func (m *monitor) heartbeat(ctx context.Context) {
	var conn *pgx.Conn
	var connServer *postmaster.Server
	defer func() {
		if conn != nil {
			closeConn(ctx, conn)
		}
	}()
	for {
		select {
		case <-ctx.Done():
			return
		case <-poll.PaceOf(ctx).Tick(heartbeatInterval):
		}
		s := m.postmaster.Server()
		if conn != nil && (s != connServer || conn.IsClosed()) {
			closeConn(ctx, conn)
			conn = nil
		}
		r := m.publisher.Report()
		if s == nil || !r.Running() || s.Stopping() || m.publisher.isOnlyMember() { // The only member has no standby to inform.
			m.publisher.health.heartbeats.stopTracking()
			continue
		}
		if conn == nil { // connect to a standby too, because a new connection right after a promotion would delay clients
			connServer = s
			conn, _ = m.dialer.connect(ctx)
		}
		if conn == nil || r.Role != pgcluster.RolePrimary {
			m.publisher.health.heartbeats.stopTracking()
			continue
		}
		conn = m.writeHeartbeat(ctx, conn)
	}
}

// writeHeartbeat writes one heartbeat and returns the connection to use next time, or nil after an error. It has no
// timeout, because each timeout would leave another hanging session behind. Reporting failures is left to the probe.
func (m *monitor) writeHeartbeat(ctx context.Context, conn *pgx.Conn) *pgx.Conn {
	m.publisher.health.heartbeats.begin()
	var flushed, end string
	err := conn.QueryRow(ctx, "SELECT pg_current_wal_flush_lsn()::text, pg_logical_emit_message(false, 'xpd.heartbeat', '')::text").
		Scan(&flushed, &end)
	if err != nil {
		m.publisher.health.heartbeats.stopTracking()
		closeConn(ctx, conn)
		return nil
	}
	// PostgreSQL always returns valid LSNs here.
	onDisk, _ := pgcluster.ParseLSN(flushed)
	written, _ := pgcluster.ParseLSN(end)
	m.publisher.health.heartbeats.recordHeartbeat(written, onDisk)
	return conn
}
