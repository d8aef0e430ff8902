package experiment

import (
	"maps"
	"time"
)

// UnitAttributes is what another system knows of a unit. A zero Value takes that attribute away;
// those that are not named stay.
type UnitAttributes struct {
	Unit   Unit
	Values map[string]Value
	AsOf   time.Time // if it is late, it does not replace values that have changed since
}

// StoredAttributes are asked for one that a rule needs and the request does not have.
type StoredAttributes interface {
	Attribute(name string) (value any, ok bool)
}

// Attribute returns what the request says, or else what is stored.
func (f Facts) Attribute(name string) (any, bool) {
	if v, ok := f.Attributes[name]; ok || f.Stored == nil {
		return v, ok
	}
	return f.Stored.Attribute(name)
}

// told returns the attributes of the request, and the stored ones that a rule names.
func (f Facts) told(r Rule) map[string]any {
	all := map[string]any{}
	maps.Copy(all, f.Attributes)
	if named, ok := r.(interface{ Attributes() []string }); ok {
		for _, name := range named.Attributes() {
			if v, ok := f.Attribute(name); ok {
				all[name] = v
			}
		}
	}
	return all
}
