package agent

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/postmaster"
)

const (
	testWriteInterval = 500 * time.Millisecond
	// testWriteSessionAge limits the age of the test session, because its temporary table keeps VACUUM from advancing
	// the oldest transaction ID.
	testWriteSessionAge = 10 * time.Minute
)

// The test write extends a file, because other writes reuse allocated space and would not reveal a full disk. Each
// commit empties the table, and waits only for the local disk.
const (
	testTableSQL = "CREATE TEMP TABLE xpd_try (n int) ON COMMIT DELETE ROWS TABLESPACE pg_default"
	testWriteSQL = `BEGIN;
INSERT INTO pg_temp.xpd_try SELECT generate_series(1, 400);
SELECT pg_logical_emit_message(true, 'xpd.try', '');
COMMIT`
)

// refusalTracker records why and since when a primary rejects writes. The zero value is ready to use.
type refusalTracker struct {
	mu    sync.Mutex
	since time.Time // zero while writes succeed
	last  pgcluster.Refusal
}

func (f *refusalTracker) record(r pgcluster.Refusal) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.since.IsZero() {
		f.since = time.Now()
	}
	f.last = r
}

func (f *refusalTracker) reset() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.since = time.Time{}
}

// current returns the ongoing refusal, or nil.
func (f *refusalTracker) current() *pgcluster.Refusal {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.since.IsZero() {
		return nil
	}
	r := f.last
	r.For = time.Since(f.since)
	return &r
}

// checkWrites runs periodic test writes on a primary that accepts client writes, until ctx ends.
func (m *monitor) checkWrites(ctx context.Context) {
	var conn *pgx.Conn
	var connServer *postmaster.Server
	var opened, tested time.Time
	disconnect := func() {
		if conn != nil {
			closeConn(ctx, conn)
			conn = nil
		}
	}
	defer disconnect()
	for {
		select {
		case <-ctx.Done():
			return
		case <-poll.PaceOf(ctx).Tick(testWriteInterval):
		}
		s, r := m.postmaster.Server(), m.publisher.Report()
		running := s != nil && !s.Stopping() && r.Running()
		writable := running && r.Role == pgcluster.RolePrimary && r.Open != 0
		if !writable || s != connServer || time.Since(opened) > testWriteSessionAge {
			disconnect()
		}
		if !writable || (conn != nil && time.Since(tested) < m.publisher.checkInterval(testWriteInterval)-testWriteInterval) {
			continue
		}
		var err error
		if conn == nil {
			connServer, opened = s, time.Now()
			conn, err = m.openTestSession(ctx)
		}
		if err == nil {
			_, err = conn.PgConn().Exec(ctx, testWriteSQL).ReadAll()
		}
		m.recordTestWrite(ctx, err)
		if err != nil {
			disconnect()
		}
		tested = time.Now()
	}
}

// openTestSession connects and creates the temporary table for test writes. If only the table fails, it returns the
// connection together with the error.
func (m *monitor) openTestSession(ctx context.Context) (*pgx.Conn, error) {
	conn, err := m.dialer.connect(ctx)
	if err != nil {
		return nil, err
	}
	_, err = conn.Exec(ctx, testTableSQL)
	return conn, err
}

// recordTestWrite records the result of a test write. It ignores connection errors, which other checks detect.
func (m *monitor) recordTestWrite(ctx context.Context, err error) {
	before := m.publisher.health.refusals.current()
	refusal, refused := refusalOf(err)
	switch {
	case refused:
		m.publisher.health.refusals.record(refusal)
		if before == nil {
			m.log.WarnContext(ctx, "PostgreSQL refuses writes", "error", err)
		}
	case err == nil && before != nil:
		m.publisher.health.refusals.reset()
		m.log.InfoContext(ctx, "PostgreSQL accepts writes again", "refused_for", before.For)
	}
	m.publisher.metrics.refused.Set(boolToFloat(m.publisher.Report().WriteRefused != nil))
}

// refusalOf converts err to a Refusal (the reason why writes are rejected), and reports whether the error is of a kind that would
// affect every write. Refusal.Disk is true if the node's own disk is the cause.
func refusalOf(err error) (pgcluster.Refusal, bool) {
	pgErr, ok := errors.AsType[*pgconn.PgError](err)
	if !ok {
		return pgcluster.Refusal{}, false
	}
	r := pgcluster.Refusal{Error: pgErr.Message}
	// PostgreSQL reports a read-only filesystem as insufficient privilege, and an exceeded quota as an internal error.
	r.Disk = pgErr.Code == pgerrcode.DiskFull || pgerrcode.IsSystemError(pgErr.Code) ||
		pgErr.Code == pgerrcode.InsufficientPrivilege || strings.HasPrefix(pgErr.Message, "could not extend file")
	return r, r.Disk || pgerrcode.IsInternalError(pgErr.Code) || pgerrcode.IsProgramLimitExceeded(pgErr.Code)
}
