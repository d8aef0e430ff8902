package ofrep

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"

	"github.com/go-chi/chi/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/sent"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/problem"
)

const maxBody = 64 << 10

// Names in the context that mean something here.
const (
	targetingKey = "targetingKey"
	exposureKey  = "xpd.exposure" // false: being asked is not being seen
)

const notSigned = "is not signed for this page: have the shop's server sign it, and name the same id in the context"

// person is whom a request is about.
type person struct {
	context    map[string]json.RawMessage
	id         string
	attributes map[string]any
	exposes    bool
}

// readPerson reads the context of a request. What rules cannot ask for is left out instead of
// refused: SDKs send all that they have, such as nested objects.
func readPerson(w http.ResponseWriter, r *http.Request) (person, error) {
	r.Header.Set("Content-Type", "application/json") // some clients send none, and it is nothing else
	var body map[string]json.RawMessage              // with fields of later versions
	if err := problem.Decode(w, r, maxBody, &body); err != nil {
		return person{}, err
	}
	p := person{exposes: true}
	if raw, ok := body["context"]; ok {
		if err := json.Unmarshal(raw, &p.context); err != nil {
			return person{}, invalid("context", "must be an object")
		}
	}
	var err error
	if p.id, err = targetOf(p.context[targetingKey]); err != nil {
		return person{}, err
	}
	if !access.PageOf(r.Context()).SpeaksForID(p.id) {
		return person{}, &failure{status: http.StatusForbidden, Code: codeContext, Details: targetingKey + " " + notSigned}
	}
	if raw, ok := p.context[exposureKey]; ok && json.Unmarshal(raw, &p.exposes) != nil {
		return person{}, invalid(exposureKey, "must be true or false")
	}
	p.attributes, _ = sent.Attributes(p.context) // the protocol has no place for warnings
	delete(p.attributes, targetingKey)
	delete(p.attributes, exposureKey)
	if len(p.attributes) > sent.MaxAttributes {
		return person{}, invalid("context", "must have at most %d entries", sent.MaxAttributes)
	}
	return p, nil
}

func targetOf(raw json.RawMessage) (string, error) {
	id, ok := idOf(raw)
	switch {
	case len(raw) == 0 || string(raw) == "null" || ok && id == "":
		return "", &failure{status: http.StatusBadRequest, Code: codeNoTarget, Details: "the context needs a " + targetingKey + ": the id of the user, device or session"}
	case !ok:
		return "", invalid(targetingKey, "must be a text")
	}
	return id, nil
}

func idOf(raw json.RawMessage) (string, bool) {
	var id sent.ID
	err := id.UnmarshalJSON(raw)
	return string(id), err == nil
}

// unit returns the person as a unit of a type: by the id under the name of the type, such as
// "company": "acme", or else by the targeting key.
func (p person) unit(unitType string) (experiment.Unit, error) {
	field, id := targetingKey, p.id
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

// flagKey returns the flag that the path names. chi leaves it escaped if the path has escapes
// that matter; what is not well escaped is no flag's key.
func flagKey(r *http.Request) string {
	key := chi.URLParam(r, "key")
	if plain, err := url.PathUnescape(key); err == nil && r.URL.RawPath != "" {
		return plain
	}
	return key
}
