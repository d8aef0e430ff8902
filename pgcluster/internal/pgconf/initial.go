package pgconf

import (
	"context"
	"maps"
	"os"
	"path/filepath"
)

// Began reports whether the data directory was initialized by xpd, in a release that sets initial defaults beyond
// PostgreSQL's own.
func Began(data string) bool {
	_, err := os.Stat(filepath.Join(data, statementsFile))
	return err == nil
}

// Taken returns the subset of settings that this node's PostgreSQL accepts. Its version or build may lack some
// settings.
func (c *Choices) Taken(ctx context.Context, settings map[string]string) (map[string]string, error) {
	var all []Assignment
	for name, value := range settings {
		all = append(all, Assignment{name, value})
	}
	answers, err := c.checkAssignments(ctx, all)
	if err != nil {
		return nil, err
	}
	taken := maps.Clone(settings)
	for s, reason := range answers {
		if reason != "" {
			c.opts.Log.InfoContext(ctx, "not set, for PostgreSQL does not take it", "setting", s.String(), "reason", reason)
			delete(taken, s.Name)
		}
	}
	return taken, nil
}

// initialSettings returns the defaults that were chosen when the node's data was created. It omits wal_keep_size, which
// earlier releases saved without regard to the disk size.
func (s Saved) initialSettings() map[string]string {
	began := s.Initial
	if began == nil {
		return nil
	}
	settings := maps.Clone(*began)
	delete(settings, "wal_keep_size")
	return settings
}
