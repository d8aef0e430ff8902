package clickhouse

import (
	"context"
	"errors"
	"fmt"
	"strings"
)

// fsyncSettings make a table sync each insert to disk. Only a privileged user can read system.merge_tree_settings, so
// xpd tries the settings instead of checking whether the server has them.
const fsyncSettings = `fsync_after_insert = 1, fsync_part_directory = 1`

// serverError is an exception of ClickHouse.
type serverError struct {
	code, message string
}

func (e *serverError) Error() string { return e.message }

// execSchemaChange runs a statement. If the server rejects the fsync settings of a new table, the table is created
// without them, and enableFsync decides whether that deserves a warning.
func (c *Client) execSchemaChange(ctx context.Context, sql string) error {
	err := c.Exec(ctx, sql)
	plain, syncs := strings.CutSuffix(sql, ` SETTINGS `+fsyncSettings)
	if refused, ok := errors.AsType[*serverError](err); ok && syncs && strings.Contains(refused.message, "fsync_") {
		return c.Exec(ctx, plain)
	}
	return err
}

// enableFsync adds the fsync settings to those of the server's tables that lack them. A table whose owner has set fsync_after_insert
// to any value stays unchanged. The result is a warning if the server has the settings but refuses the change.
func (c *Client) enableFsync(ctx context.Context, tables []string) (warning string, err error) {
	rows, err := c.Rows(ctx, `SELECT name FROM system.tables WHERE database = `+Quote(c.database)+
		` AND name IN (`+Quote(tables...)+`) AND position(create_table_query, 'fsync_after_insert') = 0 ORDER BY name`)
	if err != nil {
		return "", err
	}
	for _, row := range rows {
		err := c.Exec(ctx, `ALTER TABLE `+c.Table(row[0])+` MODIFY SETTING `+fsyncSettings)
		refused, ok := errors.AsType[*serverError](err)
		const syntaxError, unknownSetting = "62", "115"
		switch {
		case err == nil:
		case !ok:
			return "", err
		case refused.code == syntaxError, refused.code == unknownSetting: // The release is too old to sync.
			return "", nil
		default:
			return fmt.Sprintf("ClickHouse does not sync inserts into %s.%s to disk, so a power failure can lose rows. Enabling fsync_after_insert failed: %v",
				c.database, row[0], err), nil
		}
	}
	return "", nil
}

// Warning returns the warning from enableFsync, or "". The sink's status displays the warning.
func (w *writer) Warning() string { return w.warning }
