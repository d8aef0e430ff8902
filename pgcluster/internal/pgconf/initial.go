package pgconf

import (
	"context"
	"maps"
	"os"
	"path/filepath"
)

// InitializedByXPD reports whether the data directory was initialized by xpd, in a release that sets initial defaults beyond
// PostgreSQL's own.
func InitializedByXPD(data string) bool {
	_, err := os.Stat(filepath.Join(data, statementsFile))
	return err == nil
}

// FilterAccepted returns the subset of settings that this node's PostgreSQL accepts. Its version or build may not support some
// settings.
func (c *UserSettings) FilterAccepted(ctx context.Context, settings map[string]string) (map[string]string, error) {
	var assignments []Assignment
	for name, value := range settings {
		assignments = append(assignments, Assignment{name, value})
	}
	reasons, err := c.checkAssignments(ctx, assignments)
	if err != nil {
		return nil, err
	}
	accepted := maps.Clone(settings)
	for s, reason := range reasons {
		if reason != "" {
			c.opts.Log.InfoContext(ctx, "skipping a default setting that PostgreSQL rejects", "setting", s.String(), "reason", reason)
			delete(accepted, s.Name)
		}
	}
	return accepted, nil
}

// initialSettings returns the defaults that were chosen when the node's data was created. It omits wal_keep_size, which
// earlier releases saved without regard to the disk size.
func (s Saved) initialSettings() map[string]string {
	initial := s.Initial
	if initial == nil {
		return nil
	}
	settings := maps.Clone(*initial)
	delete(settings, "wal_keep_size")
	return settings
}
