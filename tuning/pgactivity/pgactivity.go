// Package pgactivity samples the sessions of one PostgreSQL server for package activity. It reads only statistics
// views, so table locks cannot block it.
//
// The package's API is internal to xpd and may change: see docs/reference/compatibility.md.
package pgactivity

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/tuning/activity"
	"github.com/xpd-platform/xpd/tuning/queries"
)

const (
	minPause    = 20 * time.Millisecond // between two samples
	maxPause    = 100 * time.Millisecond
	pauseFactor = 10 // the pause as a multiple of a sample's duration, which is long with thousands of sessions

	maxStatements = 20
	maxSessions   = 100
	maxText       = 400 // characters
)

// Reader samples sessions and identifies those that belong to xpd.
type Reader struct {
	Admin, Service string // xpd's admin role and service role
	// OfQueues classifies a statement. ok is true if the statement comes from one of the queues in which xpd batches
	// requests. reads is then true for a lookup and false for a write.
	OfQueues func(sql string) (reads, ok bool)
}

// sessionColumnsSQL selects a session's role, application, database, wait event type, wait event and query. It applies no text
// functions, because these fail on queries from databases with other encodings.
const sessionColumnsSQL = `coalesce(a.usename::text, a.backend_type, ''), coalesce(a.application_name, ''), coalesce(a.datname::text, ''),
	coalesce(a.wait_event_type, ''), coalesce(a.wait_event, ''), coalesce(a.query, '')`

// activeSQL returns the active sessions, except walsenders and the sessions of xpd's agent, which has the admin role $1.
const activeSQL = `SELECT ` + sessionColumnsSQL + ` FROM pg_stat_activity a
WHERE state = 'active' AND backend_type <> 'walsender' AND pid <> pg_backend_pid()
	AND NOT coalesce(usename = $1 AND application_name = 'xpd_agent', false)`

// sendersSQL returns, on a primary, each synchronous standby's name, flush lag in nanoseconds and flush LSN, and the primary's
// flush LSN.
const sendersSQL = `
SELECT application_name, coalesce((extract(epoch FROM flush_lag) * 1e9)::int8, 0), (flush_lsn - '0/0')::int8, (pg_current_wal_flush_lsn() - '0/0')::int8
FROM pg_stat_replication WHERE sync_priority > 0 AND flush_lsn IS NOT NULL AND NOT pg_is_in_recovery()`

// connectionsSQL returns the number of client connections, and the limit for roles without reserved connections.
const connectionsSQL = `
SELECT count(*), current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int
	- coalesce(current_setting('reserved_connections', true)::int, 0)
FROM pg_stat_activity WHERE backend_type = 'client backend'`

// sessionsSQL returns up to $3 sessions that are not idle or that block another session. $1 is xpd's admin role and $2 its
// service role. The query inspects locks only if a session is waiting, and only for a limited number of sessions, because each
// inspection briefly blocks the server. Blockers sort first, so that the limit never cuts off the head of a lock queue.
const sessionsSQL = `
WITH waits AS MATERIALIZED (
	SELECT pid, pg_blocking_pids(pid) AS blockers FROM (
		SELECT pid FROM pg_stat_activity WHERE wait_event_type = 'Lock' ORDER BY usename = $2 DESC, query_start LIMIT 300
	) oldest
), blockers AS (
	SELECT DISTINCT unnest(blockers) AS pid FROM waits
), locks AS MATERIALIZED (
	SELECT pid, min(waitstart) AS since,
		min(relation::regclass::text) FILTER (WHERE database = (SELECT oid FROM pg_database WHERE datname = current_database())) AS name
	FROM pg_locks WHERE EXISTS (SELECT FROM waits) AND (NOT granted OR locktype = 'tuple')
	GROUP BY pid
)
SELECT ` + sessionColumnsSQL + `, pid, coalesce(a.state, ''), coalesce(t.name, ''), coalesce(w.blockers, '{}'), count(*) OVER (),
	coalesce((extract(epoch FROM clock_timestamp() - coalesce(a.xact_start, a.state_change)) * 1e9)::int8, 0),
	CASE WHEN w.pid IS NULL THEN 0 ELSE greatest((extract(epoch FROM clock_timestamp() - t.since) * 1e9)::int8, 1) END
FROM pg_stat_activity a FULL JOIN blockers b USING (pid) LEFT JOIN waits w USING (pid) LEFT JOIN locks t USING (pid)
WHERE b.pid IS NOT NULL OR a.state <> 'idle' AND a.backend_type <> 'walsender' AND a.leader_pid IS NULL
	AND NOT coalesce(a.usename = $1 AND a.application_name = 'xpd_agent', false) AND pid <> pg_backend_pid()
ORDER BY b.pid IS NULL, b.pid IS NOT NULL AND w.pid IS NOT NULL, w.pid IS NULL, a.usename = $2 DESC, a.xact_start, pid
LIMIT $3`

// statementKey groups sampled sessions by client and statement text.
type statementKey struct {
	activity.Who

	text string
}

// waitEvent is the wait_event_type (kind) and the wait_event of a session. Both are empty if the session is not waiting.
type waitEvent struct{ kind, event string }

func (w waitEvent) String() string {
	if w.kind == "" {
		return ""
	}
	return w.kind + ":" + w.event
}

// tally accumulates the samples.
type tally struct {
	samples int
	waits   map[statementKey]map[waitEvent]int // how often each statement was seen with each wait event
	lags    map[string]time.Duration           // the longest lag of each standby
	wal     []flushMark                        // the primary's flush positions, oldest first
}

// flushMark is the primary's WAL flush position at a point in time.
type flushMark struct {
	at  time.Time
	lsn int64
}

// recordLag updates a standby's longest lag. Besides flush_lag, it considers the age of the oldest unconfirmed WAL,
// because flush_lag describes the last reply and stays low while a standby stalls. lag is the standby's flush_lag, confirmed
// is its flush LSN, and now is the primary's current flush position.
func (t *tally) recordLag(name string, lag time.Duration, confirmed int64, now flushMark) {
	t.wal = append(t.wal, now)
	if i := slices.IndexFunc(t.wal, func(m flushMark) bool { return m.lsn > confirmed }); i >= 0 {
		lag = max(lag, now.at.Sub(t.wal[i].at))
	}
	t.lags[name] = max(t.lags[name], lag)
}

// Read samples until the given time, and at least once. c must be a superuser connection.
func (r Reader) Read(ctx context.Context, c *pgx.Conn, until time.Time) (*activity.Server, error) {
	t := tally{waits: map[statementKey]map[waitEvent]int{}, lags: map[string]time.Duration{}}
	for t.samples == 0 || time.Now().Before(until) {
		began := time.Now()
		if err := r.takeSample(ctx, c, &t); err != nil {
			return nil, fmt.Errorf("sample PostgreSQL's sessions: %w", err)
		}
		select {
		case <-ctx.Done(): // The next query returns the error.
		case <-time.After(min(max(minPause, pauseFactor*time.Since(began)), maxPause, time.Until(until))):
		}
	}
	s := r.summarize(t)
	if err := c.QueryRow(ctx, connectionsSQL).Scan(&s.Connections, &s.Allowed); err != nil {
		return nil, fmt.Errorf("count PostgreSQL's connections: %w", err)
	}
	if err := r.readSessions(ctx, c, s); err != nil {
		return nil, fmt.Errorf("read PostgreSQL's sessions and lock waits: %w", err)
	}
	return s, nil
}

func (r Reader) takeSample(ctx context.Context, c *pgx.Conn, t *tally) error {
	var b pgx.Batch
	b.Queue(activeSQL, r.Admin).Query(func(rows pgx.Rows) error {
		var key statementKey
		var w waitEvent
		_, err := pgx.ForEachRow(rows, []any{&key.User, &key.Program, &key.Database, &w.kind, &w.event, &key.text}, func() error {
			if t.waits[key] == nil {
				t.waits[key] = map[waitEvent]int{}
			}
			t.waits[key][w]++
			return nil
		})
		return err
	})
	b.Queue(sendersSQL).Query(func(rows pgx.Rows) error {
		var name string
		var lag, confirmed, flushed int64
		_, err := pgx.ForEachRow(rows, []any{&name, &lag, &confirmed, &flushed}, func() error {
			t.recordLag(name, time.Duration(lag), confirmed, flushMark{time.Now(), flushed})
			return nil
		})
		return err
	})
	t.samples++
	return c.SendBatch(ctx, &b).Close()
}

func (r Reader) summarize(t tally) *activity.Server {
	s := &activity.Server{Lookups: map[activity.Part]float64{}, Writes: map[activity.Part]float64{}, Standbys: []activity.Sender{}}
	merged := map[statementKey]map[waitEvent]int{} // Statements that differ only in their constants are merged.
	for key, waits := range t.waits {
		maskedKey := statementKey{r.markService(key.Who), maskAndTruncate(key.text)}
		if merged[maskedKey] == nil {
			merged[maskedKey] = map[waitEvent]int{}
		}
		reads, queued := r.OfQueues(key.text)
		for w, n := range waits {
			merged[maskedKey][w] += n
			switch sessions := float64(n) / float64(t.samples); {
			case !queued || !maskedKey.Service:
			case reads:
				s.Lookups[activity.PartOf(w.kind, w.event, activity.Lookup)] += sessions
			default:
				s.Writes[activity.PartOf(w.kind, w.event, activity.Insert)] += sessions
			}
		}
	}
	s.Statements = topStatements(merged, t.samples)
	for _, name := range slices.Sorted(maps.Keys(t.lags)) {
		s.Standbys = append(s.Standbys, activity.Sender{Node: pgcluster.NodeID(name), Longest: t.lags[name]})
	}
	return s
}

func topStatements(byStatement map[statementKey]map[waitEvent]int, samples int) []activity.Statement {
	statements := []activity.Statement{}
	for key, waits := range byStatement {
		commonestWait := slices.MaxFunc(slices.Collect(maps.Keys(waits)), func(a, b waitEvent) int {
			return cmp.Or(cmp.Compare(waits[a], waits[b]), cmp.Compare(a.String(), b.String()))
		})
		s := activity.Statement{Who: key.Who, Text: key.text, Wait: commonestWait.String()}
		for _, n := range waits {
			s.Sessions += float64(n) / float64(samples)
		}
		statements = append(statements, s)
	}
	slices.SortFunc(statements, func(a, b activity.Statement) int {
		return cmp.Or(cmp.Compare(b.Sessions, a.Sessions), cmp.Compare(a.Text, b.Text))
	})
	return statements[:min(len(statements), maxStatements)]
}

// readSessions fills server.Sessions with the current sessions, and server.More with the number that exceeded maxSessions.
func (r Reader) readSessions(ctx context.Context, c *pgx.Conn, server *activity.Server) error {
	rows, err := c.Query(ctx, sessionsSQL, r.Admin, r.Service, maxSessions)
	if err != nil {
		return err
	}
	total := 0
	server.Sessions, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (s activity.Session, err error) {
		var w waitEvent
		err = row.Scan(&s.User, &s.Program, &s.Database, &w.kind, &w.event, &s.Text, &s.PID, &s.State, &s.Table, &s.BlockedBy, &total,
			(*int64)(&s.For), (*int64)(&s.Waited))
		s.Who, s.Wait, s.Text = r.markService(s.Who), w.String(), maskAndTruncate(s.Text)
		return s, err
	})
	server.More = total - len(server.Sessions)
	return err
}

// markService sets w.Service if the session uses xpd's service role.
func (r Reader) markService(w activity.Who) activity.Who {
	w.Service = w.User == r.Service
	return w
}

func maskAndTruncate(sql string) string {
	text := []rune(queries.Masked(strings.ToValidUTF8(sql, "_")))
	if len(text) > maxText {
		text = append(text[:maxText-1], '…')
	}
	return string(text)
}
