package slots

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
)

// patroniConfigFile is the file in the data directory in which Patroni caches the cluster's dynamic configuration.
const patroniConfigFile = "patroni.dynamic.json"

// RemovePatroniCopies deletes Patroni's copies of the primary's logical slots from a stopped standby that is being adopted. Only
// Patroni advances these copies. They would retain WAL and catalog rows, and keep PostgreSQL from synchronizing the failover slots
// of the same names. The standby's other logical slots may have consumers, and stay.
func (m *Slots) RemovePatroniCopies(ctx context.Context) error {
	text, err := m.Owner.ReadFile(filepath.Join(m.Data, patroniConfigFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var config struct { // Patroni accepts three names for the permanent slots.
		Slots     map[string]any `json:"slots"`
		Permanent map[string]any `json:"permanent_slots"`
		Long      map[string]any `json:"permanent_replication_slots"`
	}
	if err == nil {
		err = json.Unmarshal(text, &config)
	}
	if err != nil {
		m.Log.WarnContext(ctx, "cannot read Patroni's permanent slots: drop Patroni's copies of logical slots on this standby yourself",
			"file", patroniConfigFile, "error", err)
		return nil
	}
	entries, err := m.Owner.ReadDir(m.dir())
	if err != nil {
		return fmt.Errorf("list the slot directories: %w", err)
	}
	var others []string
	for _, e := range entries {
		if name := e.Name(); config.Slots[name] == nil && config.Permanent[name] == nil && config.Long[name] == nil {
			others = append(others, name)
		}
	}
	return m.removeCopies(ctx, others, nil)
}
