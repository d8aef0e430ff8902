package pgconf

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Minimums holds the minimum values of settings on a standby, which are the primary's values as recorded in the WAL. A
// standby with a lower value does not start, so the agent must raise the value before the start.
type Minimums map[string]int

// StandbyMinimums reads the minimum values from the output of pg_controldata.
func StandbyMinimums(controlData map[string]string) (Minimums, error) {
	needs := Minimums{}
	for _, s := range pgcluster.Settings() {
		if s.StandbyNeeds == "" { // StandbyNeeds is the setting's label in pg_controldata, if the setting has a minimum.
			continue
		}
		n, err := strconv.Atoi(controlData[s.StandbyNeeds])
		if err != nil {
			return nil, fmt.Errorf("read control file: %q: %w", s.StandbyNeeds, err)
		}
		needs[s.Name] = n
	}
	return needs, nil
}

// raiseToMinimum returns a copy of chosen in which values below the minimum are raised.
func (needs Minimums) raiseToMinimum(chosen map[string]string) map[string]string {
	raised := map[string]string{}
	maps.Copy(raised, chosen)
	for name, minimum := range needs {
		value, ok := raised[name]
		if !ok {
			value = defaultValue(name)
		}
		// A value that is not a plain number is left for PostgreSQL to validate.
		if n, valid := parseInteger(value); valid && n < minimum {
			raised[name] = strconv.Itoa(minimum)
		}
	}
	return raised
}

// isBelowMinimum reports whether the value of s is too low for a standby.
func (needs Minimums) isBelowMinimum(s Assignment) bool {
	minimum, bounded := needs[s.Name]
	n, valid := parseInteger(s.Value)
	return bounded && valid && n < minimum
}

// Unmet returns the settings whose values on a running server are below the minimum. It resets those that come from
// ALTER SYSTEM, because a restart would otherwise not raise them.
func (needs Minimums) Unmet(ctx context.Context, conn *pgx.Conn) ([]string, error) {
	var unmet []string
	for _, name := range slices.Sorted(maps.Keys(needs)) {
		var current int
		var fromAlterSystem bool
		err := conn.QueryRow(ctx, "SELECT setting::int, coalesce(sourcefile LIKE '%/postgresql.auto.conf', false) FROM pg_settings WHERE name = $1", name).
			Scan(&current, &fromAlterSystem)
		if err != nil {
			return nil, fmt.Errorf("read setting %s: %w", name, err)
		}
		if current >= needs[name] {
			continue
		}
		unmet = append(unmet, name)
		if !fromAlterSystem {
			continue
		}
		if _, err := conn.Exec(ctx, "ALTER SYSTEM RESET "+name); err != nil {
			return nil, fmt.Errorf("reset %s: %w", name, err)
		}
	}
	return unmet, nil
}

// defaultValue returns xpd's default for a setting, or else PostgreSQL's.
func defaultValue(name string) string {
	s := pgcluster.SettingNamed(name)
	return cmp.Or(s.Default, s.BuiltIn)
}

// FreeSlots returns the number of replication slots beyond those that the cluster reserves.
func (n Node) FreeSlots() int {
	const name = "max_replication_slots"
	text, chosen := n.Settings[name]
	if !chosen {
		text = defaultValue(name)
	}
	total, _ := parseInteger(text) // An unparsable value means no free slots.
	return max(0, total-pgcluster.SettingNamed(name).Least)
}

// parseInteger parses an integer as PostgreSQL does in a configuration file. It accepts hexadecimal and octal numbers,
// and rounds fractions.
func parseInteger(text string) (int, bool) {
	text = strings.TrimSpace(text)
	if n, err := strconv.ParseInt(text, 0, 32); err == nil {
		return int(n), true
	}
	f, err := strconv.ParseFloat(text, 64)
	if err != nil || math.IsNaN(f) || math.Abs(f) > math.MaxInt32 {
		return 0, false
	}
	return int(math.RoundToEven(f)), true
}
