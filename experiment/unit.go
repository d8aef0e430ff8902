package experiment

import (
	"crypto/sha256"
	"fmt"
	"unicode"
	"unicode/utf8"
)

// Length limits of keys, unit IDs and string values.
const (
	maxKeyBytes   = 64
	maxUnitBytes  = 256
	maxValueBytes = 1024
)

// Unit is the entity that is randomized, such as a user, a device or a session.
type Unit struct{ Type, ID string }

// ParseUnit validates a unit's type and ID. All external input must pass through it. It returns an *InvalidError whose
// Field is unit.type or unit.id.
func ParseUnit(unitType, id string) (Unit, error) {
	if reason := checkKey(unitType); reason != "" {
		return Unit{}, &InvalidError{Field: "unit.type", Reason: reason}
	}
	if id == "" {
		return Unit{}, &InvalidError{Field: "unit.id", Reason: "must not be empty"}
	}
	if reason := checkText(id, maxUnitBytes); reason != "" {
		return Unit{}, &InvalidError{Field: "unit.id", Reason: reason}
	}
	return Unit{Type: unitType, ID: id}, nil
}

// UnitKey is the fixed-size key under which a unit is stored, regardless of the length of its ID.
type UnitKey [16]byte

// Key returns the first 16 bytes of SHA-256 over the length-prefixed type and id.
func (u Unit) Key() UnitKey {
	sum := sha256.Sum256(appendPrefixed(make([]byte, 0, 96), u.Type, u.ID))
	return UnitKey(sum[:16])
}

// checkKey returns why key is invalid, or "". It applies to the keys of layers, experiments, treatments and metrics,
// and to unit and event types.
func checkKey(key string) string {
	if key == "" || len(key) > maxKeyBytes {
		return fmt.Sprintf("must be 1 to %d characters long", maxKeyBytes)
	}
	for _, c := range []byte(key) {
		letter, digit := c >= 'a' && c <= 'z', c >= '0' && c <= '9'
		if !letter && !digit && c != '_' && c != '-' {
			return "must contain only a-z, 0-9, _ and -"
		}
	}
	return ""
}

// checkText returns why a text from external input is invalid, or "".
func checkText(text string, maxBytes int) string {
	if len(text) > maxBytes {
		return fmt.Sprintf("must be at most %d bytes long", maxBytes)
	}
	if !utf8.ValidString(text) {
		return "must be valid UTF-8"
	}
	for _, r := range text {
		if unicode.IsControl(r) {
			return "must not contain control characters"
		}
	}
	return ""
}
