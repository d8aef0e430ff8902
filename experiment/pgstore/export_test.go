package pgstore

import (
	"context"

	"github.com/xpd-platform/xpd/experiment"
)

func (s *Store) ExpireEarlyExposures(ctx context.Context) error {
	return expireEarlyExposures(ctx, s.db)
}

// ExposeDuringReload is Expose for a request that began with the definitions first, while a concurrent load installed second.
func (s *Store) ExposeDuringReload(ctx context.Context, first, second *experiment.Snapshot, u experiment.Unit, key string) ([]experiment.ExposureResult, error) {
	s.snapshot.Store(second)
	return exposureCall{s: s, unit: u, requests: []experiment.ExposureRequest{{Experiment: key, At: s.timestamp()}}, now: s.timestamp()}.run(ctx, first)
}
