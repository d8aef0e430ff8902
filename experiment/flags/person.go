// Package flags says what experiments are in the words of OpenFeature, alike for SDKs that ask
// over HTTP and for those that decide in their own process.
//
// A flag is an experiment, whose value is the key of the unit's treatment, or one of the values
// that treatments and domains set. Who gets nothing of a flag that is there has the reason
// DISABLED and no value, whatever xpd's own reason; that is in the metadata. SDKs then return the
// default that the caller's code names. Without that reason the Go provider takes a missing value
// for one of the wrong type, and a value of the control instead would count as a treatment that
// the unit does not have.
package flags

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/sent"
)

// Names in the context that mean something here.
const (
	TargetingKey = "targetingKey"
	exposureKey  = "xpd.exposure" // false: being asked is not being seen
)

// Errors that OpenFeature has codes for. A context that is wrong otherwise is an *experiment.InvalidError.
var (
	ErrNoTarget = errors.New("the context needs a " + TargetingKey + ": the id of the user, device or session")
	ErrNoFlag   = errors.New("no experiment, treatment or domain has this name")
)

// Person is whom a context is about.
type Person struct {
	ID      string
	Exposes bool // being asked for one flag is being seen

	context    map[string]json.RawMessage
	attributes map[string]any
}

// ReadPerson leaves out what rules cannot ask for instead of refusing it: SDKs send all that they
// have, such as nested objects.
func ReadPerson(context map[string]json.RawMessage) (Person, error) {
	p := Person{Exposes: true, context: context}
	var err error
	if p.ID, err = targetOf(context[TargetingKey]); err != nil {
		return Person{}, err
	}
	if raw, ok := context[exposureKey]; ok && json.Unmarshal(raw, &p.Exposes) != nil {
		return Person{}, invalid(exposureKey, "must be true or false")
	}
	p.attributes, _ = sent.Attributes(context) // OpenFeature has no place for warnings
	delete(p.attributes, TargetingKey)
	delete(p.attributes, exposureKey)
	if len(p.attributes) > sent.MaxAttributes {
		return Person{}, invalid("context", "must have at most %d entries", sent.MaxAttributes)
	}
	return p, nil
}

func targetOf(raw json.RawMessage) (string, error) {
	id, ok := idOf(raw)
	switch {
	case len(raw) == 0 || string(raw) == "null" || ok && id == "":
		return "", ErrNoTarget
	case !ok:
		return "", invalid(TargetingKey, "must be a text")
	}
	return id, nil
}

func idOf(raw json.RawMessage) (string, bool) {
	if len(raw) == 0 {
		return "", false
	}
	var id sent.ID
	err := id.UnmarshalJSON(raw)
	return string(id), err == nil
}

// Unit returns the person as a unit of a type: by the id under the name of the type, such as
// "company": "acme", or else by the targeting key.
func (p Person) Unit(unitType string) (experiment.Unit, error) {
	field, id := TargetingKey, p.ID
	if own, ok := idOf(p.context[unitType]); ok && own != "" {
		field, id = unitType, own
	}
	u, err := experiment.AdmitUnit(unitType, id)
	if e, ok := err.(*experiment.InvalidError); ok { //nolint:errorlint // it is returned as it is
		return u, invalid(field, "%s", e.Reason)
	}
	return u, err
}

func invalid(field, format string, args ...any) error {
	return &experiment.InvalidError{Field: field, Reason: fmt.Sprintf(format, args...)}
}
