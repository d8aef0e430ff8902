package pgstore

import "context"

func (s *Store) ExpireEarlyExposures(ctx context.Context) error {
	return expireEarlyExposures(ctx, s.db)
}
