package pgconf

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
)

// pendingSQL lists the settings that need a restart, with the current and the next value. The next value is the last
// entry in the configuration files, or else the built-in default.
const pendingSQL = `
SELECT name, coalesce(setting, ''), coalesce(
	(SELECT f.setting FROM pg_file_settings f WHERE lower(f.name) = s.name ORDER BY f.seqno DESC LIMIT 1), boot_val, '')
FROM pg_settings s WHERE pending_restart ORDER BY name`

// Pending lists the settings that are waiting for a restart. For settings that must be at least as high on a standby as
// on the primary, it also records the direction of the change, which determines the restart order.
// All fields hold names of settings: higher and lower are the subsets of all whose value rises or falls.
type Pending struct{ all, higher, lower []string }

// FindPending queries a server for the settings that are waiting for a restart.
func FindPending(ctx context.Context, conn *pgx.Conn) (Pending, error) {
	var p Pending
	rows, err := conn.Query(ctx, pendingSQL)
	if err != nil {
		return p, fmt.Errorf("list the settings that need a restart: %w", err)
	}
	found, err := pgx.CollectRows(rows, pgx.RowToStructByPos[struct{ Name, Now, Next string }])
	if err != nil {
		return p, fmt.Errorf("list the settings that need a restart: %w", err)
	}
	for _, s := range found {
		p.all = append(p.all, s.Name)
		if pgcluster.SettingNamed(s.Name).StandbyNeeds == "" { // A standby may have any value of this setting.
			continue
		}
		now, ok := parseInteger(s.Now)
		next, valid := parseInteger(s.Next)
		switch {
		case !ok || !valid: // PostgreSQL rejects such a value too.
		case next < now:
			p.lower = append(p.lower, s.Name)
		case next > now:
			p.higher = append(p.higher, s.Name)
		}
	}
	return p, nil
}

// Report copies the pending settings into r. If the server is down, it clears them, because the next start applies the
// configuration files.
func (p Pending) Report(r *pgcluster.Report) {
	if r.Down() {
		p = Pending{}
	}
	r.Pending, r.Higher, r.Lower = p.all, p.higher, p.lower
}
