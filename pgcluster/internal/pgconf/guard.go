package pgconf

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
)

const (
	overridesFrom = `
FROM pg_file_settings
WHERE sourcefile = current_setting('data_directory') || '/postgresql.auto.conf'
  AND (lower(name) = ANY ($1) OR lower(name) = 'max_slot_wal_keep_size' AND ltrim(setting) LIKE '-%'
    OR lower(name) = 'log_min_messages' AND lower(setting) = 'panic')`

	overridesSQL = "SELECT DISTINCT ON (lower(name)) lower(name), coalesce(setting, '')" + overridesFrom + " ORDER BY lower(name), seqno DESC"

	// One query, for clients wait for it; and the files are not read before a promotion.
	roleAndOverridesSQL = "SELECT pg_is_in_recovery(), NOT pg_is_in_recovery() AND EXISTS (SELECT" + overridesFrom + ")"
)

const undoTimeout = 2 * time.Second

// Guard takes back what somebody sets in a running server although it is the agent's.
type Guard struct {
	Names   []string // of the settings, as Node.Guarded returns them
	Changes *Changes
	Log     *slog.Logger

	// Reload has the server read its files again. Without synchronous_standby_names,
	// nobody may wait by it until it was armed.
	Reload func(withoutRule bool) error
	// Detour is told that a standby was given another upstream.
	Detour func()

	undone  atomic.Uint64
	undoing atomic.Bool
}

// Undone counts what was taken back: an order that is arming the rule meanwhile began too early.
func (g *Guard) Undone() uint64 { return g.undone.Load() }

// Role reports whether a server is in recovery and, of a primary, whether somebody has changed
// what is the agent's, and that has not been mended in full.
func (g *Guard) Role(ctx context.Context, conn *pgx.Conn) (recovering, overridden bool, err error) {
	if err := conn.QueryRow(ctx, roleAndOverridesSQL, g.Names).Scan(&recovering, &overridden); err != nil {
		return false, false, fmt.Errorf("ask for the role: %w", err)
	}
	// The file may be in order because another session has just seen to it.
	return recovering, overridden || g.undoing.Load(), nil
}

// Find returns what somebody has set with ALTER SYSTEM although it is the agent's.
func (g *Guard) Find(ctx context.Context, conn *pgx.Conn) ([]Assignment, error) {
	found, err := querySettings(ctx, conn, overridesSQL, g.Names)
	if err != nil {
		return nil, fmt.Errorf("look for ALTER SYSTEM: %w", err)
	}
	return found, nil
}

// Undo takes it back. With synchronous_standby_names overridden, PostgreSQL acknowledges
// commits that no standby has; a clone inherits such settings, too.
//
// The end of ctx does not end it, such as an order that comes meanwhile: what is taken back in
// the file alone would be in force on, and not be found again.
func (g *Guard) Undo(ctx context.Context, conn *pgx.Conn) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
	defer cancel()
	found, err := g.Find(ctx, conn)
	if err != nil {
		return err
	}
	if len(found) == 0 {
		if !g.undoing.Load() {
			return nil
		}
		return g.reload(true) // the answer to the statement that took it back was not heard
	}
	var names, texts []string
	for _, f := range found {
		names, texts = append(names, f.Name), append(texts, f.String())
	}
	g.Log.ErrorContext(ctx, "settings that xpd owns were changed by ALTER SYSTEM, taking them back; "+
		"commits of the meantime may be on this node only", "settings", join(found))
	g.Changes.Note(time.Now(), texts...)
	if slices.Contains(names, "primary_conninfo") {
		g.Detour()
	}
	g.undoing.Store(true)
	for _, name := range names {
		if _, err := conn.Exec(ctx, "ALTER SYSTEM RESET "+name); err != nil {
			return fmt.Errorf("undo ALTER SYSTEM: %w", err)
		}
	}
	return g.reload(slices.Contains(names, "synchronous_standby_names"))
}

// reload brings into force what was taken back in the file.
func (g *Guard) reload(withoutRule bool) error {
	g.undone.Add(1)
	if err := g.Reload(withoutRule); err != nil {
		return err
	}
	g.undoing.Store(false)
	return nil
}
