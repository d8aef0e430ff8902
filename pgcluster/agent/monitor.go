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

// monitor finds out, in loops of its own, how well a server that runs does its work: whether it
// lets anybody in, takes writes, and gets them to its disk.
type monitor struct {
	dialer     *dialer
	publisher  *publisher
	postmaster *postmaster.Postmaster
	log        *slog.Logger
}

// heartbeat writes a little WAL on a primary, so that its standbys hear from it
// even when it is idle. The message is outside any transaction: it takes no
// transaction id and waits neither for the disk nor for a standby; the WAL writer
// flushes it a moment later. It has its own connection, so that should it hang all
// the same, probes go on.
func (m *monitor) heartbeat(ctx context.Context) {
	var conn *pgx.Conn
	var of *postmaster.Server
	defer func() {
		if conn != nil {
			closeConn(ctx, conn)
		}
	}()
	for {
		select {
		case <-ctx.Done():
			return
		case <-poll.Tick(heartbeatInterval):
		}
		s := m.postmaster.Server()
		if conn != nil && (s != of || conn.IsClosed()) {
			closeConn(ctx, conn)
			conn = nil
		}
		r := m.publisher.Report()
		if s == nil || !r.Running() || s.Stopping() {
			m.publisher.vitals.beats.idle()
			continue
		}
		if conn == nil { // also to a standby: once it is promoted, others need its time
			of = s
			conn, _ = m.dialer.connect(ctx)
		}
		if conn == nil || r.Role != pgcluster.RolePrimary {
			m.publisher.vitals.beats.idle()
			continue
		}
		conn = m.beat(ctx, conn)
	}
}

// beat returns the connection to use next time, or nil. It is not bounded: a session that
// hangs would be left behind, and the next one too. Failure is left to the probe to
// report.
func (m *monitor) beat(ctx context.Context, conn *pgx.Conn) *pgx.Conn {
	m.publisher.vitals.beats.try()
	var flushed, end string
	err := conn.QueryRow(ctx, "SELECT pg_current_wal_flush_lsn()::text, pg_logical_emit_message(false, 'xpd.heartbeat', '')::text").
		Scan(&flushed, &end)
	if err != nil {
		m.publisher.vitals.beats.idle()
		closeConn(ctx, conn)
		return nil
	}
	// What PostgreSQL writes as text is an LSN.
	onDisk, _ := pgcluster.ParseLSN(flushed)
	written, _ := pgcluster.ParseLSN(end)
	m.publisher.vitals.beats.beaten(written, onDisk)
	return conn
}
