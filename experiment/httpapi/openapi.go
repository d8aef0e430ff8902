package httpapi

import (
	_ "embed" // for the document
	"encoding/json"
	"fmt"
)

//go:embed openapi.gen.json
var openAPIDocument []byte

// document is the part of an OpenAPI document to which fragments add. Everything else passes through unchanged.
type document struct {
	OpenAPI    string                `json:"openapi,omitempty"`
	Info       json.RawMessage       `json:"info,omitempty"`
	Paths      map[string]operations `json:"paths"`
	Components components            `json:"components"`
}

// operations holds the operations of one path, by method.
type operations map[string]json.RawMessage

type components struct {
	Schemas    map[string]json.RawMessage `json:"schemas,omitempty"`
	Parameters map[string]json.RawMessage `json:"parameters,omitempty"`
	Headers    map[string]json.RawMessage `json:"headers,omitempty"`
	Responses  map[string]json.RawMessage `json:"responses,omitempty"`

	SecuritySchemes map[string]json.RawMessage `json:"securitySchemes,omitempty"`
}

// mergeOpenAPI returns this package's document with the paths and components of fragments added. A duplicate operation
// or component is an error.
func mergeOpenAPI(fragments []json.RawMessage) ([]byte, error) {
	var doc document
	if err := json.Unmarshal(openAPIDocument, &doc); err != nil {
		return nil, fmt.Errorf("read openapi.gen.json: %w", err)
	}
	for i, raw := range fragments {
		var f document
		if err := json.Unmarshal(raw, &f); err != nil {
			return nil, fmt.Errorf("read OpenAPI fragment %d: %w", i, err)
		}
		if err := doc.add(f); err != nil {
			return nil, fmt.Errorf("merge OpenAPI fragment %d: %w", i, err)
		}
	}
	out, err := json.Marshal(doc)
	if err != nil {
		return nil, fmt.Errorf("encode OpenAPI document: %w", err)
	}
	return out, nil
}

func (d *document) add(f document) error {
	for path, added := range f.Paths {
		for method, operation := range added {
			if _, taken := d.Paths[path][method]; taken {
				return fmt.Errorf("%s %s is described twice", method, path)
			}
			if d.Paths[path] == nil {
				d.Paths[path] = operations{}
			}
			d.Paths[path][method] = operation
		}
	}
	for _, m := range []struct{ to, from *map[string]json.RawMessage }{
		{&d.Components.Schemas, &f.Components.Schemas},
		{&d.Components.Parameters, &f.Components.Parameters},
		{&d.Components.Headers, &f.Components.Headers},
		{&d.Components.Responses, &f.Components.Responses},
	} {
		for name, part := range *m.from {
			if _, taken := (*m.to)[name]; taken {
				return fmt.Errorf("%s is described twice", name)
			}
			if *m.to == nil {
				*m.to = map[string]json.RawMessage{}
			}
			(*m.to)[name] = part
		}
	}
	return nil
}
