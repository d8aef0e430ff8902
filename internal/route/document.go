package route

import "reflect"

const inPath = "path"

// Param describes a path, query or header parameter, or a response header.
type Param struct {
	Name, In    string // In is the location: "path", "query" or "header".
	Description string
	Type        reflect.Type
	Constraints string // The syntax is that of the struct tag jsonschema, such as "minimum=1,maximum=100".
	Required    bool
	Component   string // If set, the document defines the parameter once under this name.

	// Check, if set on a path parameter, validates the value before the request body is read.
	Check func(value string) error
}

// Path returns a path parameter of type string.
func Path(name, description string) Param {
	return Param{Name: name, In: inPath, Description: description, Type: reflect.TypeFor[string](), Required: true}
}

// Query returns an optional query parameter of type T. A slice type stands for a parameter that can be repeated.
func Query[T any](name, description string) Param {
	return Param{Name: name, In: "query", Description: description, Type: reflect.TypeFor[T]()}
}

// Header returns an optional header of type T.
func Header[T any](name, description string) Param {
	return Param{Name: name, In: "header", Description: description, Type: reflect.TypeFor[T]()}
}

// Require documents p as required. The handler must still check that the parameter is present.
func (p Param) Require() Param {
	p.Required = true
	return p
}

// Constrain documents the constraints of p. The handler must still enforce them.
func (p Param) Constrain(constraints string) Param {
	p.Constraints = constraints
	return p
}

// CheckWith returns p with the given Check.
func (p Param) CheckWith(check func(value string) error) Param {
	p.Check = check
	return p
}

// Named returns p as the component with the given name.
func (p Param) Named(component string) Param {
	p.Component = component
	return p
}

// MediaJSON is the media type of most bodies.
const MediaJSON = "application/json"

// Content maps each media type of a body to a value of the body's Go type, such as "" for text.
// A Binary value stands for raw bytes, and nil for a body without a schema.
type Content map[string]any

// Binary is the type of a body that is neither JSON nor text.
//
//openapi:schema {"type": "string", "format": "binary"}
type Binary string

// Body describes a request body.
type Body struct {
	Description string
	Content     Content
	Optional    bool
}

// Response describes a response.
type Response struct {
	Description string
	Content     Content // If it is nil, a 2xx response other than 204 has the JSON type that the handler declares.
	Headers     []Param
	Component   string // If set, the document defines the response once under this name.
}
