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
	tryInterval = 500 * time.Millisecond
	// A temporary table keeps VACUUM from letting go of old transactions.
	trySession = 10 * time.Minute
)

// Nothing but a file that grows shows that a disk is full: what else a server writes has
// its place already. The table is empty again after each commit, which waits for this
// node's disk alone.
const (
	tryTableSQL = "CREATE TEMP TABLE xpd_try (n int) ON COMMIT DELETE ROWS TABLESPACE pg_default"
	trySQL      = `BEGIN;
INSERT INTO pg_temp.xpd_try SELECT generate_series(1, 400);
SELECT pg_logical_emit_message(true, 'xpd.try', '');
COMMIT`
)

// refusals remembers why a primary takes no writes. The zero value is ready.
type refusals struct {
	mu    sync.Mutex
	since time.Time // zero while writes go through
	last  pgcluster.Refusal
}

func (f *refusals) note(r pgcluster.Refusal) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.since.IsZero() {
		f.since = time.Now()
	}
	f.last = r
}

func (f *refusals) end() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.since = time.Time{}
}

// now returns the refusal that stands, or nil.
func (f *refusals) now() *pgcluster.Refusal {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.since.IsZero() {
		return nil
	}
	r := f.last
	r.For = time.Since(f.since)
	return &r
}

// tryWrites finds out, until ctx ends, whether a primary that is open to clients takes
// writes: by writing.
func (m *monitor) tryWrites(ctx context.Context) {
	var conn *pgx.Conn
	var of *postmaster.Server
	var opened time.Time
	drop := func() {
		if conn != nil {
			closeConn(ctx, conn)
			conn = nil
		}
	}
	defer drop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-poll.Tick(tryInterval):
		}
		s, r := m.postmaster.Server(), m.publisher.Report()
		open := s != nil && !s.Stopping() && r.Running() && r.Role == pgcluster.RolePrimary && r.Open != 0
		if !open || s != of || time.Since(opened) > trySession {
			drop()
		}
		if !open {
			continue
		}
		var err error
		if conn == nil {
			of, opened = s, time.Now()
			conn, err = m.openTry(ctx)
		}
		if err == nil {
			_, err = conn.PgConn().Exec(ctx, trySQL).ReadAll()
		}
		m.noteTry(ctx, err)
		if err != nil {
			drop()
		}
	}
}

func (m *monitor) openTry(ctx context.Context) (*pgx.Conn, error) {
	conn, err := m.dialer.connect(ctx)
	if err != nil {
		return nil, err
	}
	_, err = conn.Exec(ctx, tryTableSQL)
	return conn, err
}

// noteTry notes how a write ended. That nobody could be asked is for others to find.
func (m *monitor) noteTry(ctx context.Context, err error) {
	before := m.publisher.vitals.refusals.now()
	refusal, refused := refusalOf(err)
	switch {
	case refused:
		m.publisher.vitals.refusals.note(refusal)
		if before == nil {
			m.log.WarnContext(ctx, "PostgreSQL refuses writes", "error", err)
		}
	case err == nil && before != nil:
		m.publisher.vitals.refusals.end()
		m.log.InfoContext(ctx, "PostgreSQL takes writes again", "refused_for", before.For)
	}
	m.publisher.metrics.refused.Set(gauge(m.publisher.vitals.refusals.now() != nil))
}

// refusalOf returns what err says that PostgreSQL would say to every write.
func refusalOf(err error) (pgcluster.Refusal, bool) {
	answer, ok := errors.AsType[*pgconn.PgError](err)
	if !ok {
		return pgcluster.Refusal{}, false
	}
	r := pgcluster.Refusal{Error: answer.Message}
	// A read-only filesystem counts as a lack of privilege, and an exceeded quota as an
	// internal error.
	r.Disk = answer.Code == pgerrcode.DiskFull || pgerrcode.IsSystemError(answer.Code) ||
		answer.Code == pgerrcode.InsufficientPrivilege || strings.HasPrefix(answer.Message, "could not extend file")
	return r, r.Disk || pgerrcode.IsInternalError(answer.Code) || pgerrcode.IsProgramLimitExceeded(answer.Code)
}
