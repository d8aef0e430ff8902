package experiment

import (
	"maps"
	"time"
)

// UnitAttributes is an update of a unit's stored attributes from another system. A zero Value deletes the attribute.
// Attributes that are not named stay unchanged.
type UnitAttributes struct {
	Unit   Unit
	Values map[string]Value
	AsOf   time.Time // when the values were current; the update does not replace values that changed after this time
}

// StoredAttributes provides the attributes that a rule needs and the request lacks.
type StoredAttributes interface {
	Attribute(name string) (value any, ok bool)
}

// Attribute returns the attribute from the request, or else the stored attribute.
func (f Facts) Attribute(name string) (any, bool) {
	if v, ok := f.Attributes[name]; ok || f.Stored == nil {
		return v, ok
	}
	return f.Stored.Attribute(name)
}

// attributesFor returns the attributes of the request, plus the stored attributes that r uses.
func (f Facts) attributesFor(r Rule) map[string]any {
	attributes := map[string]any{}
	maps.Copy(attributes, f.Attributes)
	if named, ok := r.(interface{ Attributes() []string }); ok {
		for _, name := range named.Attributes() {
			if v, ok := f.Attribute(name); ok {
				attributes[name] = v
			}
		}
	}
	return attributes
}
