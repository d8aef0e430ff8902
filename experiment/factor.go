package experiment

import (
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Factor is a parameter that a factorial experiment varies. Each treatment sets the parameter to one of the levels, and no two
// treatments have the same combination of levels.
//
//openapi:closed
type Factor struct {
	Name   string  `json:"name" jsonschema:"maxLength=64"`
	Levels []Value `json:"levels" jsonschema:"minItems=2"`
}

// validateFactors checks the factors. It accepts designs that omit cells (combinations of levels) or weight them unequally.
func (d Definition) validateFactors() error {
	for i, f := range d.Factors {
		field := "factors[" + strconv.Itoa(i) + "]"
		if !isValueName(f.Name) {
			return invalid(field+".name", "must be a value name of 1 to %d characters from a-z, A-Z, 0-9, _, - and .", valueNameLength)
		}
		if slices.ContainsFunc(d.Factors[:i], func(o Factor) bool { return o.Name == f.Name }) {
			return invalid(field+".name", "is used twice")
		}
		if len(f.Levels) < 2 {
			return invalid(field+".levels", "must have at least 2 levels")
		}
		for j, level := range f.Levels {
			if reason := level.check(); reason != "" {
				return invalid(field+".levels["+strconv.Itoa(j)+"]", "%s", reason)
			}
			if slices.Contains(f.Levels[:j], level) {
				return invalid(field+".levels["+strconv.Itoa(j)+"]", "is listed twice")
			}
		}
	}
	if len(d.Factors) == 0 {
		return nil
	}
	return d.validateCells()
}

// validateCells checks that each treatment has a level of every factor, and that no two treatments have the same combination.
func (d Definition) validateCells() error {
	for i, t := range d.Treatments {
		field := "treatments[" + strconv.Itoa(i) + "].values"
		for _, f := range d.Factors {
			if !slices.Contains(f.Levels, t.Values[f.Name]) {
				return invalid(field+"."+f.Name, "must be one of the factor's levels")
			}
		}
		for _, o := range d.Treatments[:i] {
			if !slices.ContainsFunc(d.Factors, func(f Factor) bool { return o.Values[f.Name] != t.Values[f.Name] }) {
				return invalid(field, "have the same levels as treatment %q: use each combination of levels in only one treatment", o.Key)
			}
		}
	}
	return nil
}

// Cross returns a treatment of weight 1 for every combination of levels. The control is the first treatment, which has
// the first level of every factor.
func Cross(factors []Factor) ([]Treatment, error) {
	cells := []Treatment{{Weight: 1, Control: true}}
	for i, f := range factors {
		if len(f.Levels) < 2 || len(cells)*len(f.Levels) > maxTreatments {
			return nil, invalid("factors["+strconv.Itoa(i)+"].levels",
				"must have at least 2 levels, and all factors together at most %d combinations: to test only some, list the treatments explicitly", maxTreatments)
		}
		var next []Treatment
		for _, c := range cells {
			for j, level := range f.Levels {
				cell := Treatment{Weight: 1, Control: c.Control && j == 0, Values: map[string]Value{f.Name: level}}
				maps.Copy(cell.Values, c.Values)
				next = append(next, cell)
			}
		}
		cells = next
	}
	nameCells(factors, cells)
	return cells, nil
}

// nameCells builds each cell's key from its levels, such as green-3. If the levels do not give valid, distinct keys, it
// uses the levels' numbers.
func nameCells(factors []Factor, cells []Treatment) {
	byLevel, byNumber := make([]string, len(cells)), make([]string, len(cells))
	usable := true
	for i, c := range cells {
		var levels, numbers []string
		for _, f := range factors {
			levels = append(levels, levelKey(c.Values[f.Name]))
			numbers = append(numbers, strconv.Itoa(1+slices.Index(f.Levels, c.Values[f.Name])))
		}
		byLevel[i], byNumber[i] = strings.Join(levels, "-"), strings.Join(numbers, "-")
		usable = usable && checkKey(byLevel[i]) == "" && !slices.Contains(byLevel[:i], byLevel[i])
	}
	for i := range cells {
		if cells[i].Key = byNumber[i]; usable {
			cells[i].Key = byLevel[i]
		}
	}
}

// levelKey returns the text of a level for use in a key. It keeps invalid characters, which the caller detects.
func levelKey(v Value) string {
	text, _ := v.MarshalJSON() // A valid value always marshals.
	return strings.ToLower(strings.Trim(string(text), `"`))
}
