package hostfacts

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/tuning"
)

const settingsSQL = `
SELECT name, setting, coalesce(unit, ''), context, vartype, coalesce(min_val, ''), coalesce(max_val, ''), enumvals
FROM pg_settings WHERE name = ANY ($1)`

// Settings reads the PostgreSQL settings that package tuning needs. All nodes of a cluster have the same settings, so c
// can be a connection to any node.
func Settings(ctx context.Context, c *pgx.Conn) (map[string]tuning.Setting, error) {
	rows, err := c.Query(ctx, settingsSQL, tuning.Settings()) //nolint:rowserrcheck // ForEachRow returns it
	if err != nil {
		return nil, fmt.Errorf("read the settings of PostgreSQL: %w", err)
	}
	out := map[string]tuning.Setting{}
	var name string
	var s tuning.Setting
	_, err = pgx.ForEachRow(rows, []any{&name, &s.Value, &s.Unit, &s.Context, &s.Type, &s.Min, &s.Max, &s.Enum}, func() error {
		out[name] = s
		s.Enum = nil // The next row must not reuse the slice.
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("read the settings of PostgreSQL: %w", err)
	}
	return out, nil
}
