// Package flags maps experiments to OpenFeature flags, both for remote evaluation over HTTP and for local evaluation.
//
// A flag is a feature flag, an experiment, whose value is the key of the unit's treatment, or a parameter that treatments and
// domains set. If a flag exists but gives the user no value, the reason is DISABLED, and xpd's own reason is in the
// metadata. SDKs then return the application's default. With any other reason, the Go provider would report the missing
// value as a type mismatch. Returning the control's value instead would look like a treatment that the unit does not
// have.
package flags

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/clientinput"
)

// Keys with a special meaning in the evaluation context.
const (
	TargetingKey = "targetingKey"
	exposureKey  = "xpd.exposure" // if false, the evaluation records no exposure
)

// Errors for which OpenFeature has error codes. Any other invalid context gives an *experiment.InvalidError.
var (
	ErrNoTarget = errors.New("the context needs a " + TargetingKey + ": the ID of the user, device or session")
	ErrNoFlag   = errors.New("no flag or experiment has this key, and no treatment or domain sets a value with this name")
)

// Person is the user that an evaluation context describes.
type Person struct {
	ID      string
	Exposes bool // evaluating a single flag records an exposure; true unless the context sets xpd.exposure to false

	context    map[string]json.RawMessage
	attributes map[string]any
}

// ReadPerson parses an evaluation context. It drops attributes that rules cannot use, such as nested objects, instead
// of rejecting them, because SDKs send everything that they have.
func ReadPerson(context map[string]json.RawMessage) (Person, error) {
	p := Person{Exposes: true, context: context}
	var err error
	if p.ID, err = parseTargetingKey(context[TargetingKey]); err != nil {
		return Person{}, err
	}
	if raw, ok := context[exposureKey]; ok && json.Unmarshal(raw, &p.Exposes) != nil {
		return Person{}, invalid(exposureKey, "must be true or false")
	}
	p.attributes, _ = clientinput.Attributes(context) // OpenFeature has no way to return warnings.
	delete(p.attributes, TargetingKey)
	delete(p.attributes, exposureKey)
	if len(p.attributes) > clientinput.MaxAttributes {
		return Person{}, invalid("context", "must have at most %d entries", clientinput.MaxAttributes)
	}
	return p, nil
}

func parseTargetingKey(raw json.RawMessage) (string, error) {
	id, ok := parseID(raw)
	switch {
	case len(raw) == 0 || string(raw) == "null" || ok && id == "":
		return "", ErrNoTarget
	case !ok:
		return "", invalid(TargetingKey, "must be a string")
	}
	return id, nil
}

// parseID decodes a unit ID from a context entry. It returns false if the entry is absent or cannot be decoded.
func parseID(raw json.RawMessage) (string, bool) {
	if len(raw) == 0 {
		return "", false
	}
	var id clientinput.ID
	err := id.UnmarshalJSON(raw)
	return string(id), err == nil
}

// Unit returns the user's unit of the given type. Its ID is the context entry that is named after the type, such as
// "company": "acme", or else the targeting key.
func (p Person) Unit(unitType string) (experiment.Unit, error) {
	field, id := TargetingKey, p.ID
	if own, ok := parseID(p.context[unitType]); ok && own != "" {
		field, id = unitType, own
	}
	u, err := experiment.AdmitUnit(unitType, id)
	if e, ok := err.(*experiment.InvalidError); ok { //nolint:errorlint // AdmitUnit does not wrap its error
		return u, invalid(field, "%s", e.Reason)
	}
	return u, err
}

func invalid(field, format string, args ...any) error {
	return &experiment.InvalidError{Field: field, Reason: fmt.Sprintf(format, args...)}
}
