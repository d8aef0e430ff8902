package daemon

import (
	"context"
	"errors"
	"testing"

	"github.com/jackc/pgx/v5"
)

// A node that has just been upgraded runs no query until the schema is migrated.
func TestDatabase_waitsForItsSchema(t *testing.T) {
	t.Parallel()
	d := database{prepared: make(chan struct{})}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for name, run := range map[string]func(context.Context, func(context.Context, *pgx.Conn) error) error{"Do": d.Do, "Read": d.Read} {
		err := run(ctx, func(context.Context, *pgx.Conn) error {
			t.Errorf("%s runs", name)
			return nil
		})
		if !errors.Is(err, context.Canceled) {
			t.Errorf("%s() = %v, want it to wait until the context ends", name, err)
		}
	}
}
