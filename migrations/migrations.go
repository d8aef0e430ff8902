// Package migrations contains the database schema of all features, as numbered SQL files, and applies
// the files with goose. The table goose_db_version records the numbers that have been applied.
package migrations

import (
	"context"
	"embed"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/pressly/goose/v3"
	"github.com/pressly/goose/v3/lock"
)

//go:embed *.sql
var files embed.FS

// Apply applies the pending migrations on the primary that conf connects to. Several nodes can call
// Apply concurrently: one node applies the migrations while the other nodes wait.
func Apply(ctx context.Context, conf *pgx.ConnConfig) (err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("migrate: %w", err)
		}
	}()
	locker, err := lock.NewPostgresSessionLocker(lock.WithLockTimeout(1, 300)) // Try every second, for five minutes.
	if err != nil {
		return err
	}
	db := stdlib.OpenDB(*conf)
	defer func() { err = errors.Join(err, db.Close()) }()
	provider, err := goose.NewProvider(goose.DialectPostgres, db, files,
		goose.WithSessionLocker(locker), goose.WithDisableGlobalRegistry(true))
	if err != nil {
		return err
	}
	_, err = provider.Up(ctx)
	return err
}
