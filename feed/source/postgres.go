package source

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/feed/internal/pgsource"
)

// Connect opens a session in the database of a PostgreSQL source. Such a source has no files, so do not call List or Fetch.
func (s *Source) Connect(ctx context.Context) (*pgconn.PgConn, error) {
	f := s.o.Feed
	address, err := pgsource.ParseAddress(f.From.Address)
	if err != nil {
		return nil, fmt.Errorf("from.address: %w", err)
	}
	password := s.o.Keys("password")
	if password == "" {
		return nil, fmt.Errorf("the database password is missing: add %s = … to each host's credentials file", f.KeyName("password"))
	}
	conn, err := address.Connect(ctx, password, f.From.CA)
	if pgErr, ok := errors.AsType[*pgconn.PgError](err); ok && pgErr.Code == pgerrcode.InvalidPassword {
		err = fmt.Errorf("%w: check the credential %s", err, f.KeyName("password"))
	}
	if err != nil {
		return nil, errors.New(s.redact(err.Error()))
	}
	return conn, nil
}
