package pgconf

import (
	"context"
	"maps"
	"os"
	"path/filepath"
)

// Began reports whether data are of a cluster that began with xpd, and not before it set more
// than PostgreSQL's defaults.
func Began(data string) bool {
	_, err := os.Stat(filepath.Join(data, statementsFile))
	return err == nil
}

// Taken returns those of some settings that this node's PostgreSQL takes: its version or build
// may lack what others have.
func (c *Choices) Taken(ctx context.Context, settings map[string]string) (map[string]string, error) {
	var all []Assignment
	for name, value := range settings {
		all = append(all, Assignment{name, value})
	}
	answers, err := c.ask(ctx, all)
	if err != nil {
		return nil, err
	}
	taken := maps.Clone(settings)
	for s, reason := range answers {
		if reason != "" {
			c.o.Log.InfoContext(ctx, "not set, for PostgreSQL does not take it", "setting", s.String(), "reason", reason)
			delete(taken, s.Name)
		}
	}
	return taken, nil
}

// initial returns what the node's data began with. An earlier xpd saved a wal_keep_size there
// that took no heed of the disk.
func (s Saved) initial() map[string]string {
	began := s.Initial
	if began == nil {
		return nil
	}
	settings := maps.Clone(*began)
	delete(settings, "wal_keep_size")
	return settings
}
