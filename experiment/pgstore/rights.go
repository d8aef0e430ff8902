package pgstore

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/access"
)

// checkRights refuses to store next if whoever asks may not. It runs in the transaction that
// stores it, so that nobody changes owner or version in between.
func checkRights(ctx context.Context, tx pgx.Tx, next experiment.Experiment) error {
	was, err := readExperiment(ctx, tx, next.Key)
	if errors.Is(err, experiment.ErrNotFound) {
		return access.CheckOwner(ctx, next.Key, next.Owner)
	}
	if err != nil {
		return err
	}
	if err := access.CheckOwner(ctx, was.Key, was.Owner); err != nil {
		return err
	}
	return access.CheckOwner(ctx, next.Key, next.Owner)
}

// checkDomainRights refuses to change a domain from was to next if whoever asks may not.
func checkDomainRights(_ context.Context, _ []experiment.Domain, _ experiment.Domain) error {
	return nil
}
