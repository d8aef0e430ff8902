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
	// overridesFrom selects the ALTER SYSTEM entries for the settings named in $1, and the unsafe values of two other settings.
	overridesFrom = `
FROM pg_file_settings
WHERE sourcefile = current_setting('data_directory') || '/postgresql.auto.conf'
  AND (lower(name) = ANY ($1) OR lower(name) = 'max_slot_wal_keep_size' AND ltrim(setting) LIKE '-%'
    OR lower(name) = 'log_min_messages' AND lower(setting) = 'panic')`

	overridesSQL = "SELECT DISTINCT ON (lower(name)) lower(name), coalesce(setting, '')" + overridesFrom + " ORDER BY lower(name), seqno DESC"

	// roleAndOverridesSQL returns whether the server is in recovery, and whether overridesFrom selects any entry. It is one
	// query, because clients wait for the result. On a standby, the query does not read the configuration files.
	roleAndOverridesSQL = "SELECT pg_is_in_recovery(), NOT pg_is_in_recovery() AND EXISTS (SELECT" + overridesFrom + ")"
)

const undoTimeout = 2 * time.Second

// Guard reverts ALTER SYSTEM changes to agent-owned settings, which only xpd may change, on a running server.
type Guard struct {
	Names   []string // the settings that ALTER SYSTEM must not change, from Node.Guarded
	Changes *Changes
	Log     *slog.Logger

	// Reload reloads the server's configuration. If syncOverridden is true, synchronous_standby_names was overridden, and
	// the caller must enforce synchronous replication again before relying on it.
	Reload func(syncOverridden bool) error
	// OnConninfoChanged is called when ALTER SYSTEM has changed primary_conninfo.
	OnConninfoChanged func()

	revertCount atomic.Uint64 // the number of reverts so far
	reverting   atomic.Bool   // a setting was reset in the file, but the server has not been reloaded yet
}

// RevertCount returns the number of reverts so far. If the number changes while the agent enables synchronous
// replication, an override may have been in effect meanwhile, so the agent must repeat that step.
func (g *Guard) RevertCount() uint64 { return g.revertCount.Load() }

// Role reports whether a server is in recovery and, for a primary, whether an agent-owned setting is overridden or not
// yet fully reverted.
func (g *Guard) Role(ctx context.Context, conn *pgx.Conn) (recovering, overridden bool, err error) {
	if err := conn.QueryRow(ctx, roleAndOverridesSQL, g.Names).Scan(&recovering, &overridden); err != nil {
		return false, false, fmt.Errorf("cannot check whether PostgreSQL is in recovery: %w", err)
	}
	// Another session may have just fixed the file without having reloaded the server yet.
	return recovering, overridden || g.reverting.Load(), nil
}

// Find returns the agent-owned settings that were overridden with ALTER SYSTEM.
func (g *Guard) Find(ctx context.Context, conn *pgx.Conn) ([]Assignment, error) {
	found, err := querySettings(ctx, conn, overridesSQL, g.Names)
	if err != nil {
		return nil, fmt.Errorf("check for ALTER SYSTEM overrides: %w", err)
	}
	return found, nil
}

// Undo reverts the overrides that Find returns. With synchronous_standby_names overridden, PostgreSQL could acknowledge
// commits that no standby has. Clones also inherit overrides.
//
// Undo ignores the cancellation of ctx, for example by a new command from the failover controller, because an override that was
// removed from the file without a reload would stay in effect and never be found again.
func (g *Guard) Undo(ctx context.Context, conn *pgx.Conn) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
	defer cancel()
	found, err := g.Find(ctx, conn)
	if err != nil {
		return err
	}
	if len(found) == 0 {
		if !g.reverting.Load() {
			return nil
		}
		return g.applyRevert(true) // An earlier call reset the setting, but did not receive the response.
	}
	var names, texts []string
	for _, f := range found {
		names, texts = append(names, f.Name), append(texts, f.String())
	}
	g.Log.ErrorContext(ctx, "reverting ALTER SYSTEM changes to settings that xpd manages; "+
		"commits made since the change may exist only on this node", "settings", formatAssignments(found))
	g.Changes.Record(time.Now(), texts...)
	if slices.Contains(names, "primary_conninfo") {
		g.OnConninfoChanged()
	}
	g.reverting.Store(true)
	for _, name := range names {
		if _, err := conn.Exec(ctx, "ALTER SYSTEM RESET "+name); err != nil {
			return fmt.Errorf("undo ALTER SYSTEM: %w", err)
		}
	}
	return g.applyRevert(slices.Contains(names, "synchronous_standby_names"))
}

// applyRevert counts a revert, and reloads the server so that the reverted settings take effect. syncOverridden is true if
// synchronous_standby_names may have been overridden.
func (g *Guard) applyRevert(syncOverridden bool) error {
	g.revertCount.Add(1)
	if err := g.Reload(syncOverridden); err != nil {
		return err
	}
	g.reverting.Store(false)
	return nil
}
