package pgstore

import (
	"errors"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
)

// translateError maps errors of the PostgreSQL driver to the sentinel errors of package experiment.
func translateError(err error) error {
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return experiment.ErrNotFound
	case tables.HasCode(err, pgerrcode.UniqueViolation):
		return experiment.ErrExists
	}
	return err
}
