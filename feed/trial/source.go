package trial

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/client/pgtest"
	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/feed/loader"
)

// sourceRole runs test.source and the query. It is no superuser, so that a feed's file cannot reach the tester's files or programs.
const sourceRole = "xpd_feed_source"

// sourceDatabase is a loader.Source that replaces a feed's PostgreSQL source with a temporary database.
type sourceDatabase struct {
	samples // none

	db *pgtest.Database
}

// create creates the database, and runs the SQL in test.source.
func (s *sourceDatabase) create(ctx context.Context, f feed.Feed) (err error) {
	if s.db, err = pgtest.Open(ctx, pgtest.Schema{}); err != nil {
		return err
	}
	_, err = s.db.Pool.Exec(ctx, fmt.Sprintf(`
		DO $$ BEGIN CREATE ROLE %[1]s LOGIN; EXCEPTION WHEN duplicate_object OR unique_violation THEN NULL; END $$;
		ALTER DATABASE %[2]s OWNER TO %[1]s`, sourceRole, s.db.Pool.Config().ConnConfig.Database))
	if err != nil {
		return fmt.Errorf("create the role %s: %w", sourceRole, err)
	}
	conn, err := s.Connect(ctx)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	if err := conn.Exec(ctx, f.Test.Source).Close(); err != nil {
		return f.Wrong("test.source", "%v", loader.Locate(f.Test.Source, err))
	}
	return nil
}

// Connect opens a session for the feed's query.
func (s *sourceDatabase) Connect(ctx context.Context) (*pgconn.PgConn, error) {
	config := s.db.Pool.Config().ConnConfig.Config
	config.User = sourceRole
	return pgconn.ConnectConfig(ctx, &config)
}

func (s *sourceDatabase) drop() error {
	if s.db == nil {
		return nil
	}
	return s.db.Close()
}
