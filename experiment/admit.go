package experiment

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"
)

// AdmitUnit is ParseUnit for a unit of which something is to be stored, whichever way it comes
// in. It also refuses ids that many would share by a fault of their program. Those may be stored
// from earlier, so what reads, deletes or restores uses ParseUnit.
func AdmitUnit(unitType, id string) (Unit, error) {
	u, err := ParseUnit(unitType, id)
	if err != nil {
		return u, err
	}
	if strings.ContainsRune(id, utf8.RuneError) { // what a JSON decoder makes of half a surrogate pair
		return Unit{}, invalid("unit.id", "must not hold U+FFFD, the mark of a broken character")
	}
	if standsForNothing(id) {
		return Unit{}, invalid("unit.id", "%s", noID(id))
	}
	return u, nil
}

// standsForNothing goes by how languages spell it: Nan and Nil are names of people.
func standsForNothing(id string) bool {
	switch strings.TrimSpace(id) {
	case "", "undefined", "null", "NULL", "(null)", "None", "nil", "<nil>", "<no value>", "NaN", "[object Object]", "[object Promise]":
		return true
	}
	return false
}

// AdmitOrder returns the id of an order that a purchase keeps, or why it keeps none: orders that
// share one by a fault of their program would correct each other.
func AdmitOrder(id string) (kept string, dropped []*InvalidError) {
	if id == "" || !standsForNothing(id) {
		return id, nil
	}
	return "", []*InvalidError{{Field: "order_id", Reason: fmt.Sprintf("%q is what programs send when they have no id: the purchase is an order of its own", id)}}
}

// Doubt returns why the id of u looks like one that many share, or "". It may be somebody's all
// the same.
func (u Unit) Doubt() string {
	switch strings.ToLower(strings.TrimSpace(u.ID)) {
	case "undefined", "null", "nil", "none", "nan", "true", "false", "0", "-1", "[object object]",
		"anonymous", "guest", "unknown", "00000000-0000-0000-0000-000000000000":
		return noID(u.ID)
	}
	return ""
}

func noID(id string) string {
	return fmt.Sprintf("%q is what programs send when they have no id: give each visitor one, such as a random cookie", id)
}

// CheckJoin returns an *InvalidError if from and to can never be ids of one person. A doubt is
// enough: all whose page is at fault would become one, and that cannot be undone.
func CheckJoin(from, to Unit) error {
	if doubt := from.Doubt(); doubt != "" {
		return invalid("from.id", "%s", doubt)
	}
	if doubt := to.Doubt(); doubt != "" {
		return invalid("to.id", "%s", doubt)
	}
	if from.Type != to.Type {
		return invalid("to.type", "must be %q, as that of the other id", from.Type)
	}
	return nil
}

// AdmitProperties returns the properties that an event keeps, and what is wrong with each of the
// others: none is worth the purchase that it belongs to. Of too many it keeps the first by name.
func AdmitProperties(all map[string]Value) (kept map[string]Value, dropped []*InvalidError) {
	for _, name := range slices.Sorted(maps.Keys(all)) {
		bad, _ := errors.AsType[*InvalidError](ValidateProperty(name, all[name]))
		switch {
		case bad != nil:
			dropped = append(dropped, bad)
		case len(kept) == MaxProperties:
			dropped = append(dropped, &InvalidError{Field: "properties." + name, Reason: fmt.Sprintf("is beyond the %d that an event may have", MaxProperties)})
		case kept == nil:
			kept = map[string]Value{name: all[name]}
		default:
			kept[name] = all[name]
		}
	}
	return kept, dropped
}
