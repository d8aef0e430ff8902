package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

const (
	timeZoneInterval = 10 * time.Second

	// legacyZone stands for the names that Debian 13 and Ubuntu 24.04 have only in the package tzdata-legacy. Queries can name any
	// zone, so the cluster compares the hosts even if no setting has such a name.
	legacyZone = "US/Eastern"

	// timeZonesSQL lists the zones in the settings of databases and roles, and the cluster's zone $1, each with its user.
	timeZonesSQL = `
SELECT substr(setting, length('timezone=') + 1), coalesce('role ' || rolname, 'database ' || datname, 'all roles')
FROM pg_db_role_setting LEFT JOIN pg_database d ON d.oid = setdatabase LEFT JOIN pg_roles r ON r.oid = setrole, unnest(setconfig) setting
WHERE starts_with(lower(setting), 'timezone=')
UNION SELECT $1::text, 'setting timezone' WHERE $1 <> ''`
)

// timeZoneCheck finds the time zones that the host lacks. PostgreSQL ignores a database's unknown zone with only a warning at login.
type timeZoneCheck struct {
	due         time.Time
	missing     []string // items for Report.Lacks
	lacksLegacy bool
}

// refresh repeats the check if that is due. The argument configured is the value of the setting timezone, or "".
func (c *timeZoneCheck) refresh(ctx context.Context, conn *pgx.Conn, configured string) error {
	if time.Now().Before(c.due) {
		return nil
	}
	rows, _ := conn.Query(ctx, timeZonesSQL, configured) // CollectRows returns the error
	used, err := pgx.CollectRows(rows, pgx.RowToStructByPos[struct{ Zone, User string }])
	if err != nil {
		return fmt.Errorf("list the time zones in use: %w", err)
	}
	next := timeZoneCheck{due: time.Now().Add(timeZoneInterval)}
	if next.lacksLegacy, err = lacksTimeZone(ctx, conn, legacyZone); err != nil {
		return err
	}
	for _, u := range used {
		if lacks, err := lacksTimeZone(ctx, conn, u.Zone); err != nil {
			return err
		} else if lacks {
			next.missing = append(next.missing, fmt.Sprintf("time zone %s (%s)", u.Zone, u.User))
		}
	}
	*c = next
	return nil
}

// lacksTimeZone tries the zone in one transaction, and keeps a failure out of PostgreSQL's log.
func lacksTimeZone(ctx context.Context, conn *pgx.Conn, zone string) (bool, error) {
	_, err := conn.Exec(ctx, "SELECT set_config('log_min_messages', 'fatal', true); SELECT set_config('timezone', "+quoteLiteral(zone)+", true)")
	if pgErr, ok := errors.AsType[*pgconn.PgError](err); ok && pgErr.Code == pgerrcode.InvalidParameterValue {
		return true, nil
	}
	return false, err
}
