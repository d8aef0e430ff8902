package experiment

import (
	"slices"
	"strings"
)

// CheckJoin returns an *InvalidError if from and to can never be ids of one person.
func CheckJoin(from, to Unit) error {
	for _, side := range []struct {
		field string
		unit  Unit
	}{{"from", from}, {"to", to}} {
		if isPlaceholderID(side.unit.ID) {
			return invalid(side.field+".id", "%q is what programs send when they have no id", side.unit.ID)
		}
	}
	if from.Type != to.Type {
		return invalid("to.type", "must be %q, as that of the other id", from.Type)
	}
	return nil
}

// isPlaceholderID reports whether an id stands for none. All whose page is at fault would become one
// person, and that cannot be undone.
func isPlaceholderID(id string) bool {
	return slices.Contains([]string{
		"undefined", "null", "nil", "none", "nan", "true", "false", "0", "-1", "[object object]",
		"anonymous", "guest", "unknown", "00000000-0000-0000-0000-000000000000",
	}, strings.ToLower(strings.TrimSpace(id)))
}
