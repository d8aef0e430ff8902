package experiment

import "fmt"

// ValueWarnings returns a warning for each parameter that is valid but probably not what its author
// meant: a parameter whose type differs between treatments, and an integer that was rounded to a float.
func (d Definition) ValueWarnings() []string {
	var warnings []string
	for _, name := range d.valueNames() {
		var first *Treatment
		mixed := false
		for i, t := range d.Treatments {
			v, ok := t.Values[name]
			if !ok {
				continue
			}
			if f, isFloat := v.Any().(float64); isFloat && (f >= 1<<63 || f <= -1<<63) {
				warnings = append(warnings, fmt.Sprintf("treatments: the value %s in %s is too large for an integer and is rounded to %g: "+
					"write an ID as a string", name, t.Key, f))
			}
			if first == nil {
				first = &d.Treatments[i]
			}
			if want := first.Values[name].typeName(); v.typeName() != want && !mixed {
				mixed = true
				warnings = append(warnings, fmt.Sprintf("treatments: the value %s is a %s in %s and a %s in %s: use one type in all treatments",
					name, want, first.Key, v.typeName(), t.Key))
			}
		}
	}
	return warnings
}

func (v Value) typeName() string {
	switch v.v.(type) {
	case string:
		return "string"
	case bool:
		return "boolean"
	case JSON:
		return string(FlagJSON)
	}
	return "number"
}
