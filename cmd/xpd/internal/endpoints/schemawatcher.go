package endpoints

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/poll"
)

// schemaSQL returns a value that changes with the columns and names of the current database's relations, and with its
// functions. These determine the parameter and result types of a prepared statement. Temporary tables and built-in
// objects, whose OIDs are below 16384, do not count.
const schemaSQL = `
SELECT concat_ws(' ', 'schema',
	(SELECT sum(hashtext(concat(c.oid, relname, relnamespace, ' ', attnum, ' ', a.xmin)))
	 FROM pg_class c JOIN pg_attribute a ON a.attrelid = c.oid
	 WHERE c.oid >= 16384 AND a.attrelid >= 16384 AND attnum > 0 AND relkind IN ('r', 'p', 'v', 'm', 'f', 'c') AND relpersistence <> 't'),
	(SELECT sum(hashtext(concat(oid, ' ', xmin))) FROM pg_proc WHERE oid >= 16384),
	(SELECT sum(hashtext(concat(oid, nspname))) FROM pg_namespace WHERE NOT starts_with(nspname, 'pg_')))`

const (
	// schemaPauseFactor limits the checks of a large schema to about 1 % of the time, unless maxSchemaInterval is shorter.
	schemaPauseFactor = 100
	maxSchemaInterval = 5 * time.Second
)

// schemaWatcher detects migrations in the databases for which the pooled port holds prepared statements. PgBouncer shares
// such a statement between clients, so even a new client would get the types from before the migration.
//
// The watcher connects to a database only while the pool does, so it never is the only obstacle to DROP DATABASE.
type schemaWatcher struct {
	manager *Manager
	primary *catalogWatcher

	// Only run uses these fields.
	sessions    map[string]*schemaSession
	connectedTo target

	mu        sync.Mutex
	databases []string          // the databases to watch
	versions  map[string]string // the last result of schemaSQL by database; replaced, and never modified
}

type schemaSession struct {
	conn    *pgx.Conn
	dueAt   time.Time
	failing bool
}

func newSchemaWatcher(m *Manager, primary *catalogWatcher) *schemaWatcher {
	return &schemaWatcher{manager: m, primary: primary, sessions: map[string]*schemaSession{}, versions: map[string]string{}}
}

func (w *schemaWatcher) watch(databases []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.databases = databases
}

func (w *schemaWatcher) currentVersions() map[string]string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.versions
}

func (w *schemaWatcher) run(ctx context.Context) {
	defer w.closeSessionsExcept(ctx, nil)
	for {
		select {
		case <-ctx.Done():
			return
		case <-poll.Tick(idleInterval):
			w.checkDatabases(ctx)
		}
	}
}

func (w *schemaWatcher) checkDatabases(ctx context.Context) {
	w.mu.Lock()
	databases := w.databases
	w.mu.Unlock()
	t := w.primary.currentTarget()
	c, _ := w.primary.current()
	if c == nil || t.member.ID == "" || !t.equal(w.connectedTo) {
		databases, w.connectedTo = nil, t
	}
	w.closeSessionsExcept(ctx, databases)
	for _, name := range databases {
		if w.sessions[name] == nil {
			w.sessions[name] = &schemaSession{}
		}
		s := w.sessions[name]
		if time.Now().Before(s.dueAt) {
			continue
		}
		err := w.checkSchema(ctx, s, name, c.major)
		if err != nil {
			if !s.failing && ctx.Err() == nil {
				w.manager.options.Logger.WarnContext(ctx, "cannot check a database for schema changes, will retry", "database", name, "error", err)
			}
			s.close(ctx)
			s.dueAt = time.Now().Add(time.Second)
		}
		s.failing = err != nil
	}
}

func (w *schemaWatcher) checkSchema(ctx context.Context, s *schemaSession, database string, major int) (err error) {
	ctx, cancel := context.WithTimeout(ctx, catalogTimeout)
	defer cancel()
	isNew := s.conn == nil
	if isNew {
		if s.conn, err = w.manager.options.ConnectDatabase(ctx, w.connectedTo.member, database, major); err != nil {
			return err
		}
	}
	began, version := time.Now(), ""
	if err := s.conn.QueryRow(ctx, schemaSQL).Scan(&version); err != nil {
		return err
	}
	if !isNew { // The first query of a session is slow for any schema.
		s.dueAt = began.Add(min(schemaPauseFactor*time.Since(began), maxSchemaInterval))
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.versions[database] != version {
		w.versions = maps.Clone(w.versions)
		w.versions[database] = version
		w.manager.wakePorts()
	}
	return nil
}

func (w *schemaWatcher) closeSessionsExcept(ctx context.Context, databases []string) {
	for name, s := range w.sessions {
		if !slices.Contains(databases, name) {
			s.close(ctx)
			delete(w.sessions, name)
		}
	}
}

func (s *schemaSession) close(ctx context.Context) {
	if s.conn != nil {
		_ = s.conn.Close(ctx) // The socket is closed even after an error.
		s.conn = nil
	}
}

// watchSchemas reports the databases whose server connections hold prepared statements to the schema watcher.
func (p *port) watchSchemas(ctx context.Context) (err error) {
	var servers []consoleRow
	if p.pgbouncer.program.tracksPreparedStatements() && len(p.pools) > 0 {
		servers, err = p.pgbouncer.runCommands(ctx, "SHOW SERVERS")
	}
	var databases []string
	for _, server := range servers {
		if server.number("prepared_statements") > 0 && !slices.Contains(databases, server["database"]) {
			databases = append(databases, server["database"])
		}
	}
	p.manager.schemas.watch(databases)
	return err
}
