package tables

import (
	"bytes"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
)

// InsertUnitsSQL takes the fields of Units. Like every insert, it needs rows that are sorted by key, so that
// transactions with common keys lock them in the same order and cannot deadlock.
const InsertUnitsSQL = `
INSERT INTO unit (key, type, id)
SELECT key, type, id FROM unnest($1::uuid[], $2::text[], $3::text[]) AS u (key, type, id)
ON CONFLICT DO NOTHING`

// Units has one array for each column of the table unit, sorted by key.
type Units struct {
	Keys       [][16]byte
	Types, IDs []string
}

// Append adds a unit, whose key must not be lower than the previous keys.
func (c *Units) Append(key experiment.UnitKey, unitType, id string) {
	c.Keys, c.Types, c.IDs = append(c.Keys, key), append(c.Types, unitType), append(c.IDs, id)
}

// NewUnits sorts the units by key.
func NewUnits(units map[experiment.UnitKey]experiment.Unit) Units {
	keys := make([]experiment.UnitKey, 0, len(units))
	for k := range units {
		keys = append(keys, k)
	}
	slices.SortFunc(keys, func(a, b experiment.UnitKey) int { return bytes.Compare(a[:], b[:]) })
	c := Units{Keys: UUIDs(keys), Types: make([]string, len(keys)), IDs: make([]string, len(keys))}
	for i, k := range keys {
		c.Types[i], c.IDs[i] = units[k].Type, units[k].ID
	}
	return c
}

// UUIDs converts the keys to the type that the driver encodes as uuid[].
func UUIDs(keys []experiment.UnitKey) [][16]byte {
	out := make([][16]byte, len(keys))
	for i, k := range keys {
		out[i] = k
	}
	return out
}
