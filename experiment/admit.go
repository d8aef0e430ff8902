package experiment

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// AdmitUnit is ParseUnit for every path that stores data about a unit. It also rejects placeholder IDs, such as
// "undefined", which a client bug would give to many users. Older data may contain such IDs, so code that reads,
// deletes or restores uses ParseUnit.
func AdmitUnit(unitType, id string) (Unit, error) {
	u, err := ParseUnit(unitType, id)
	if err != nil {
		return u, err
	}
	if strings.ContainsRune(id, utf8.RuneError) { // JSON decoders produce this rune for an unpaired surrogate.
		return Unit{}, invalid("unit.id", "must not contain U+FFFD, the replacement for an invalid character")
	}
	if isPlaceholderID(id) {
		return Unit{}, invalid("unit.id", "%s", placeholderIDMessage(id))
	}
	return u, nil
}

// isPlaceholderID reports whether id is how a programming language prints a missing value. The match is case-sensitive,
// because Nan and Nil are personal names.
func isPlaceholderID(id string) bool {
	switch strings.TrimSpace(id) {
	case "", "undefined", "null", "NULL", "(null)", "None", "nil", "<nil>", "<no value>", "NaN", "[object Object]", "[object Promise]":
		return true
	}
	return false
}

// AdmitOrder returns the order ID to store with a purchase. For a placeholder ID it returns "" and the reason in
// dropped, because unrelated orders that share an ID would overwrite each other's totals.
func AdmitOrder(id string) (orderID string, dropped []*InvalidError) {
	if id == "" || !isPlaceholderOrder(id) {
		return id, nil
	}
	reason := fmt.Sprintf("%q is a placeholder for a missing ID, so the purchase counts as a separate order", id)
	return "", []*InvalidError{{Field: "order_id", Reason: reason}}
}

// isPlaceholderOrder reports whether a program or an export has written id for a missing order ID. Case and punctuation do not matter, so
// N/A, n.a. and (NA) are the same placeholder.
func isPlaceholderOrder(id string) bool {
	if id = strings.TrimSpace(id); id == "-1" || id == `\N` {
		return true
	} else if strings.ContainsAny(id, "123456789") {
		return false
	}
	word := strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsDigit(r) {
			return unicode.ToLower(r)
		}
		return -1
	}, id)
	switch word {
	case "na", "nan", "nil", "none", "null", "undefined", "unknown", "missing", "empty", "blank", "notset", "novalue", "false", "objectobject", "objectpromise":
		return true
	}
	return strings.Trim(word, "0") == ""
}

// Doubt returns a warning if the ID of u looks like a placeholder that many users share, and "" otherwise. Such an ID
// may still belong to a real user.
func (u Unit) Doubt() string {
	switch strings.ToLower(strings.TrimSpace(u.ID)) {
	case "undefined", "null", "nil", "none", "nan", "true", "false", "0", "-1", "[object object]",
		"anonymous", "guest", "unknown", "00000000-0000-0000-0000-000000000000":
		return placeholderIDMessage(u.ID)
	}
	return ""
}

func placeholderIDMessage(id string) string {
	return fmt.Sprintf("%q is a placeholder for a missing ID: give each visitor a unique ID, such as a random cookie value", id)
}

// CheckJoin returns an *InvalidError if from and to must not be merged into one identity, because their unit types differ
// or either ID looks like a placeholder (see Unit.Doubt). Merging a placeholder would merge all users for whom a faulty
// client sends that ID, and a merge cannot be undone.
func CheckJoin(from, to Unit) error {
	if warning := from.Doubt(); warning != "" {
		return invalid("from.id", "%s", warning)
	}
	if warning := to.Doubt(); warning != "" {
		return invalid("to.id", "%s", warning)
	}
	if from.Type != to.Type {
		return invalid("to.type", "must be %q, the unit type of the other ID", from.Type)
	}
	return nil
}

// AdmitProperties returns the valid properties of an event and an error for each dropped property. An invalid property
// is dropped so that the event, which may be a purchase, is not lost. If there are more than MaxProperties, the first
// ones by name are kept.
func AdmitProperties(properties map[string]Value) (valid map[string]Value, dropped []*InvalidError) {
	for _, name := range slices.Sorted(maps.Keys(properties)) {
		problem, _ := errors.AsType[*InvalidError](ValidateProperty(name, properties[name]))
		switch {
		case problem != nil:
			dropped = append(dropped, problem)
		case len(valid) == MaxProperties:
			reason := fmt.Sprintf("exceeds the limit of %d properties per event", MaxProperties)
			dropped = append(dropped, &InvalidError{Field: "properties." + name, Reason: reason})
		case valid == nil:
			valid = map[string]Value{name: properties[name]}
		default:
			valid[name] = properties[name]
		}
	}
	return valid, dropped
}
