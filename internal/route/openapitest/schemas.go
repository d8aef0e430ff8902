package openapitest

import (
	"cmp"
	"encoding"
	"encoding/json"
	"go/token"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/invopop/jsonschema"
)

// describeType returns the schema of a value of type t, with constraints in the syntax of the struct tag jsonschema.
func (g *generator) describeType(t reflect.Type, constraints string) *jsonschema.Schema {
	tag := `json:"value" jsonschema:` + strconv.Quote(constraints)
	holder := reflect.StructOf([]reflect.StructField{{Name: "Value", Type: t, Tag: reflect.StructTag(tag)}})
	return g.expandType(holder).Properties.Value("value")
}

// expandType returns the schema of t itself, in which other components are references.
func (g *generator) expandType(t reflect.Type) *jsonschema.Schema {
	reflector := jsonschema.Reflector{
		Anonymous: true, DoNotReference: true, AllowAdditionalProperties: true, Lookup: g.referToComponent, Mapper: g.mapSpecialType,
		RequiredFromJSONSchemaTags: g.OptionalByDefault,
	}
	s := reflector.ReflectFromType(t)
	s.Version, s.ID = "", ""
	g.refineSchema(s, t, comment{})
	return s
}

// referToComponent defines the component of t and returns its URI. It returns "" if t is described inline.
func (g *generator) referToComponent(t reflect.Type) jsonschema.ID {
	t = cmp.Or(g.Substitutes[t], t)
	c := g.lookUpComment(t)
	name := c.directives["name"]
	hasExportedName := token.IsExported(t.Name()) && token.IsIdentifier(t.Name()) // The name of a generic type is not an identifier.
	isModuleStruct := t.Kind() == reflect.Struct && hasExportedName && isInModule(t)
	if name == "" && isModuleStruct && !c.has("inline") && !encodesAsText(t) {
		name = t.Name()
	}
	if name == "" {
		return ""
	}
	if other, taken := g.types[name]; taken && other != t && !slices.Contains(g.External, name) {
		g.failf("both %v and %v are named %s: rename one with //openapi:name", other, t, name)
	}
	g.types[name] = t
	return jsonschema.ID(g.defineComponent("schemas", name, func() any {
		s := g.expandType(t)
		if s.Description == "" {
			s.Description = c.text
			if rest, ok := strings.CutPrefix(c.text, t.Name()+" "); ok {
				s.Description = name + " " + rest
			}
		}
		return s
	}))
}

// mapSpecialType returns the schema of a type whose JSON form does not follow from its kind, and nil for other types.
func (g *generator) mapSpecialType(t reflect.Type) *jsonschema.Schema {
	c := g.lookUpComment(t)
	switch {
	case g.Substitutes[t] != nil:
		return g.expandType(g.Substitutes[t])
	case t == reflect.TypeFor[time.Time](), t == reflect.TypeFor[json.RawMessage](), c.has("fields"):
		return nil
	case implements[json.Marshaler](t):
		if !c.has("schema") {
			g.failf("%v has a MarshalJSON method: add //openapi:schema, //openapi:fields or a substitute", t)
		}
		s := &jsonschema.Schema{}
		g.overrideKeywords(s, c)
		return s
	case encodesAsText(t):
		return &jsonschema.Schema{Type: "string"}
	case t.Kind() == reflect.Int64, t.Kind() == reflect.Uint64:
		return &jsonschema.Schema{Type: "integer", Format: "int64"}
	}
	return nil
}

func implements[I any](t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(reflect.TypeFor[I]())
}

func encodesAsText(t reflect.Type) bool {
	return implements[encoding.TextMarshaler](t) && !implements[json.Marshaler](t)
}

// refineSchema adds the comments and directives of t to s. For an anonymous struct, they are in the comment of the
// enclosing field.
func (g *generator) refineSchema(s *jsonschema.Schema, t reflect.Type, enclosing comment) {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if s == nil || s.Ref != "" || g.Substitutes[t] != nil {
		return
	}
	s.ID = ""
	if s.Extras == nil {
		s.Extras = object{} // Otherwise the library encodes an empty schema as true, which client generators reject.
	}
	c := g.lookUpComment(t)
	if t.Name() == "" {
		c.fields = enclosing.fields
	}
	switch kind := t.Kind(); {
	case kind == reflect.Struct && s.Properties != nil:
		g.refineFields(s, t, c)
		if c.has("closed") || g.Closed && !c.has("open") {
			s.AdditionalProperties = jsonschema.FalseSchema
		}
	case kind == reflect.Slice, kind == reflect.Array:
		g.refineSchema(s.Items, t.Elem(), c)
	case kind == reflect.Map:
		if values, ok := s.PatternProperties["^[0-9]+$"]; ok { // Client generators do not support patternProperties.
			s.AdditionalProperties, s.PatternProperties = values, nil
		}
		g.refineSchema(s.AdditionalProperties, t.Elem(), c)
	}
	g.overrideKeywords(s, c)
}

// refineFields refines the properties of s that come from the struct t, including those of its embedded structs.
func (g *generator) refineFields(s *jsonschema.Schema, t reflect.Type, c comment) {
	for field := range t.Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		embedded := field.Type
		if embedded.Kind() == reflect.Pointer {
			embedded = embedded.Elem()
		}
		if field.Anonymous && name == "" && embedded.Kind() == reflect.Struct {
			g.refineFields(s, embedded, g.lookUpComment(embedded))
			continue
		}
		name = cmp.Or(name, field.Name)
		property, ok := s.Properties.Get(name)
		if !ok {
			continue
		}
		options := strings.Split(field.Tag.Get("jsonschema"), ",")
		if slices.Contains(options, "optional") {
			s.Required = slices.DeleteFunc(s.Required, func(required string) bool { return required == name })
		}
		s.Properties.Set(name, g.refineProperty(property, field.Type, options, c.fields[field.Name]))
	}
}

// refineProperty applies a field's comment c and the options of its jsonschema tag to the field's schema s.
func (g *generator) refineProperty(s *jsonschema.Schema, t reflect.Type, options []string, c comment) *jsonschema.Schema {
	nullable := slices.Contains(options, "nullable") && len(s.OneOf) > 0
	if nullable {
		s = s.OneOf[0]
	}
	g.refineSchema(s, t, c)
	s.Description = cmp.Or(c.text, s.Description)
	for _, option := range options {
		if format, ok := strings.CutPrefix(option, "format="); ok && s.Type != "array" { // The library ignores the format of numbers.
			s.Format = format
		}
		if limit, ok := strings.CutPrefix(option, "maxProperties="); ok {
			s.Extras["maxProperties"] = json.Number(limit)
		}
	}
	if values := s.AdditionalProperties; values != nil && slices.Contains(options, "nullable_values") {
		values.Extras, values.Type = object{"type": []string{values.Type, "null"}}, ""
	}
	g.overrideKeywords(s, c)
	switch {
	case nullable && s.Type != "": // Client generators understand a list of types better than oneOf.
		s.Extras, s.Type = object{"type": []string{s.Type, "null"}}, ""
	case nullable:
		return &jsonschema.Schema{OneOf: []*jsonschema.Schema{s, {Type: "null"}}}
	}
	return s
}

// overrideKeywords applies the JSON Schema keywords of the openapi:schema directive in c, if there is one, to s.
func (g *generator) overrideKeywords(s *jsonschema.Schema, c comment) {
	keywords, ok := c.directives["schema"]
	if !ok {
		return
	}
	type plainSchema jsonschema.Schema
	target := struct {
		*plainSchema

		Type any `json:"type"` // The library's field cannot hold a list of types.
	}{plainSchema: (*plainSchema)(s)}
	if err := json.Unmarshal([]byte(keywords), &target); err != nil {
		g.failf("parse //openapi:schema %s: %w", keywords, err)
	}
	switch t := target.Type.(type) {
	case string:
		s.Type = t
	case []any:
		s.Extras, s.Type = object{"type": t}, ""
	}
}

// applyEnums adds Document.Enums to the schemas. The enum of an array applies to its items.
func (g *generator) applyEnums() {
	for path, values := range g.Enums {
		names := strings.Split(path, ".")
		s, _ := ensureObject(ensureObject(g.root, "components"), "schemas")[names[0]].(*jsonschema.Schema)
		for _, name := range names[1:] {
			if s == nil || s.Properties == nil {
				s = nil
			} else if s = s.Properties.Value(name); s != nil {
				s = cmp.Or(s.Items, s)
			}
		}
		if s == nil {
			g.failf("Enums lists %s, which the document does not define", path)
			continue
		}
		s.Enum = nil
		for _, value := range values {
			s.Enum = append(s.Enum, value)
		}
	}
}
