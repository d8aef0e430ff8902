package received

import (
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"unicode"
	"unicode/utf8"

	"github.com/xpd-platform/xpd/experiment"
)

const (
	maxNames     = 500 // of each kind, in a node's memory and in the database
	maxNameBytes = 64
)

// nameSet maps names to their value types, which are empty for event types.
type nameSet map[string]experiment.AttributeType

// tracker collects the names of one kind until they are stored. It is safe for concurrent use, and the zero value is ready for use.
type tracker struct {
	// stored holds the names that were stored since the last reset. The map is never modified, so requests read it without a lock.
	stored atomic.Pointer[nameSet]

	mu      sync.Mutex
	pending nameSet
}

func (t *tracker) loadStored() nameSet {
	if names := t.stored.Load(); names != nil {
		return *names
	}
	return nil
}

// mark notes that a name has arrived. It ignores names that cannot be listed, and new names beyond maxNames.
func (t *tracker) mark(name string, value any) {
	stored := t.loadStored()
	if _, ok := stored[name]; ok || len(stored) >= maxNames || !isListable(name) {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, ok := t.pending[name]; ok || len(t.loadStored())+len(t.pending) >= maxNames {
		return
	}
	if t.pending == nil {
		t.pending = nameSet{}
	}
	t.pending[strings.Clone(name)] = typeOf(value) // The name may be part of a large buffer, such as an imported file.
}

// listPending returns a copy of the names that have not been stored yet.
func (t *tracker) listPending() nameSet {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.pending)
}

// confirm records that names have been stored, so that mark skips them until the next reset.
func (t *tracker) confirm(names nameSet) {
	t.mu.Lock()
	defer t.mu.Unlock()
	stored := nameSet{}
	maps.Copy(stored, t.loadStored())
	for name, valueType := range names {
		stored[name] = valueType
		delete(t.pending, name)
	}
	t.stored.Store(&stored)
}

// reset forgets which names were stored, so that the next arrival of each name updates its last-seen time.
func (t *tracker) reset() { t.stored.Store(nil) }

// isListable reports whether a name is short, visible text. The API accepts any attribute name, even one that PostgreSQL
// cannot store.
func isListable(name string) bool {
	return name != "" && len(name) <= maxNameBytes && name == strings.TrimSpace(name) && utf8.ValidString(name) &&
		!strings.ContainsFunc(name, func(r rune) bool { return !unicode.IsPrint(r) })
}

// typeOf returns the type of an attribute's value, or "" for nil.
func typeOf(value any) experiment.AttributeType {
	switch value.(type) {
	case string:
		return experiment.AttributeString
	case int64, float64:
		return experiment.AttributeNumber
	case bool:
		return experiment.AttributeBoolean
	case []any:
		return experiment.AttributeList
	}
	return ""
}
