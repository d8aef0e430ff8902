package recovery

import (
	"context"
	"fmt"
	"maps"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Materialized views, defaults, generated columns, constraints and indexes evaluate expressions during a restore. The sessions
// that write therefore keep the database's own settings, and get the same results as the application. The source writes values
// in forms that a session reads correctly with any of these settings.

// exactFormats returns the output formats in which different values have different text.
func exactFormats() map[string]string {
	return map[string]string{"datestyle": "ISO", "intervalstyle": "postgres", "extra_float_digits": "1", "bytea_output": "hex"}
}

// withCopySettings adds the settings that both servers need to copy definitions and rows.
func withCopySettings(settings map[string]string) map[string]string {
	maps.Copy(settings, map[string]string{
		"search_path": "pg_catalog", "row_security": "off", "xmloption": "content", "array_nulls": "on", "quote_all_identifiers": "off",
	})
	return settings
}

// primarySettings returns the settings of the sessions that write to the primary.
func (r *Restorer) primarySettings() map[string]string {
	settings := withCopySettings(pgcluster.AdminSessionSettings(applicationName))
	maps.Copy(settings, r.version.SessionSettings(true))
	maps.Copy(settings, map[string]string{
		"session_replication_role": "replica", "temp_file_limit": "-1",
		"client_connection_check_interval": "1s", // If pgctl is killed, a long statement soon releases its locks.
	})
	delete(settings, "timezone")
	for name := range exactFormats() {
		delete(settings, name)
	}
	return settings
}

// withExactText runs do while the transaction on the primary prints values as the source does, so that text can be compared.
func withExactText(ctx context.Context, live *pgx.Conn, do func() error) error {
	var overrides []override
	for name, value := range exactFormats() {
		overrides = append(overrides, override{"SET LOCAL " + name + " = " + quoteText(value), "SET LOCAL " + name + " TO DEFAULT"})
	}
	return withOverrides(ctx, live, overrides, do)
}

// adoptSettings gives the source the time zone, the date order and the currency format of a session on the primary. The text
// of money is readable only in the same format, and a user's condition must mean what it means in the live database.
func (s *source) adoptSettings(ctx context.Context, target *pgx.Conn) error {
	var zone, dateStyle, currency string
	err := target.QueryRow(ctx, "SELECT current_setting('timezone'), 'ISO,' || split_part(current_setting('datestyle'), ',', 2), current_setting('lc_monetary')").
		Scan(&zone, &dateStyle, &currency)
	if err != nil {
		return err
	}
	for name, value := range map[string]string{"timezone": zone, "datestyle": dateStyle, "lc_monetary": currency} {
		if _, err := s.conn.Exec(ctx, "SELECT set_config($1, $2, true)", name, value); err != nil {
			return fmt.Errorf("use the database's setting %s on the server with the restored data: %w", name, err)
		}
		s.settings[name] = value
	}
	return nil
}
