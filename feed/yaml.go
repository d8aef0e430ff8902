package feed

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/xpd-platform/xpd/internal/yamlfile"
)

// MaxBytes is the maximum size of a feed definition.
const MaxBytes = 128 << 10

// Mistake is a validation error in a feed definition.
type Mistake struct { //nolint:errname // the name is exported and stays for compatibility
	Line   int // 0 if the error has no specific line
	Field  string
	Reason string
}

func (m *Mistake) Error() string {
	text := m.Reason
	if m.Field != "" {
		text = m.Field + ": " + text
	}
	if m.Line > 0 {
		text = fmt.Sprintf("line %d: %s", m.Line, text)
	}
	return text
}

// Wrong returns a validation error (*Mistake) for a field. If the definition omits the field, the error has the line of the nearest
// enclosing field.
func (f Feed) Wrong(field, format string, args ...any) error {
	at := field
	for f.lines[at] == 0 && strings.Contains(at, ".") {
		at = at[:strings.LastIndex(at, ".")]
	}
	return &Mistake{f.lines[at], field, fmt.Sprintf(format, args...)}
}

// Parse parses and validates a feed definition, and applies the defaults. The error is a *Mistake. Package convert
// validates the formulas.
func Parse(text string) (Feed, error) {
	if len(text) > MaxBytes {
		return Feed{}, &Mistake{Reason: fmt.Sprintf("the feed definition is larger than the maximum of %d bytes", MaxBytes)}
	}
	docs, err := yamlfile.ParseAll([]byte(text))
	switch syntax, isSyntax := errors.AsType[*yamlfile.Error](err); {
	case len(docs) > 1 && docs[1].Content[0].Tag != "!!null":
		return Feed{}, &Mistake{Line: docs[1].Line, Reason: "a file can define only one feed: remove the second YAML document"}
	case len(docs) > 0: // A syntax error after the feed's document is ignored.
	case !isSyntax:
		return Feed{}, &Mistake{Reason: "the feed definition is empty: run xpd feed init NAME to create a template"}
	case syntax.HasAdvice:
		return Feed{}, &Mistake{Line: syntax.Line, Reason: syntax.Err.Error()}
	default:
		const advice = `; indent with spaces, and put text that contains ": " or starts with a special character in 'quotes'`
		return Feed{}, &Mistake{Line: syntax.Line, Reason: syntax.Err.Error() + advice}
	}
	f := Feed{Text: strings.ToValidUTF8(text, ""), lines: map[string]int{}}
	if f.Text != text || strings.ContainsRune(text, 0) {
		return Feed{}, &Mistake{Reason: "the feed definition is not valid UTF-8 text: save the file as UTF-8"}
	}
	if err := f.decode(docs[0].Content[0], reflect.ValueOf(&f).Elem(), ""); err != nil {
		return Feed{}, err
	}
	err = f.check()
	return f, err
}

// scalar is a value that parses itself from text.
type scalar interface{ set(text string) error }

// decode decodes n into v. field is the dotted path of n in the definition, such as from.address. Unlike the YAML library's errors,
// the errors of decode name the field and the valid alternatives.
func (f *Feed) decode(n *yaml.Node, v reflect.Value, field string) error {
	if n = yamlfile.Resolve(n); n.Tag == "!!null" {
		if field == "read.null_values" && n.Value != "" {
			return f.Wrong(field, "YAML reads %[1]s as no value: write '%[1]s' in quotes", n.Value)
		}
		return nil
	}
	if v.Kind() == reflect.Pointer {
		v.Set(reflect.New(v.Type().Elem()))
		v = v.Elem()
	}
	switch to := v.Addr().Interface().(type) {
	case scalar:
		if err := to.set(strings.TrimSpace(n.Value)); err != nil {
			return f.Wrong(field, "%v", err)
		}
		return nil
	case *Pairs:
		return f.forEachField(n, field, func(name string, value *yaml.Node, field string) error {
			*to = append(*to, Pair{Name: name})
			return f.decode(value, reflect.ValueOf(&(*to)[len(*to)-1].Value).Elem(), field)
		})
	case *From:
		if n.Kind == yaml.ScalarNode {
			to.Address = n.Value
			return nil
		}
	case *[]string:
		if n.Kind == yaml.ScalarNode {
			*to = []string{n.Value}
			return nil
		}
	}
	switch {
	case v.Kind() == reflect.Slice && n.Kind == yaml.SequenceNode:
		v.Set(reflect.MakeSlice(v.Type(), len(n.Content), len(n.Content)))
		var errs []error
		for i, item := range n.Content {
			errs = append(errs, f.decode(item, v.Index(i), field))
		}
		return firstError(errs...)
	case v.Kind() == reflect.Struct && v.Type() != reflect.TypeFor[time.Time]():
		return f.decodeFields(n, v, field)
	case decodeValue(n, v) != nil:
		return f.Wrong(field, "must be %s", describeKind(v.Kind()))
	}
	return nil
}

// decodeValue decodes a single value. The type of the field decides how the value is read, so quotes make no difference.
func decodeValue(n *yaml.Node, v reflect.Value) error {
	plain := &yaml.Node{Kind: yaml.ScalarNode, Value: strings.TrimSpace(n.Value)}
	if n.Kind != yaml.ScalarNode || v.Kind() == reflect.String || plain.ShortTag() == "!!null" {
		return n.Decode(v.Addr().Interface())
	}
	if to, ok := reflect.TypeAssert[*time.Time](v.Addr()); ok {
		// These forms of ISO 8601 are not timestamps for the YAML library.
		for _, layout := range []string{"2006-01-02T15:04", "2006-01-02T15:04Z07:00", "2006-01-02T15:04:05", time.RFC3339} {
			if t, err := time.Parse(layout, strings.Replace(plain.Value, " ", "T", 1)); err == nil {
				*to = t
				return nil
			}
		}
	}
	if number, err := strconv.ParseInt(plain.Value, 10, 64); err == nil && v.CanInt() { // The YAML library would read 010 as an octal number.
		plain.Value = strconv.FormatInt(number, 10)
	}
	return plain.Decode(v.Addr().Interface())
}

// describeKind describes the valid values of a kind of field, to complete the error message "must be ...".
func describeKind(k reflect.Kind) string {
	if text, ok := map[reflect.Kind]string{ //nolint:exhaustive // only the kinds that Feed uses
		reflect.String: "text; put text that starts with { or [ in 'quotes'", reflect.Bool: "true or false",
		reflect.Slice: "a list, such as [a, b]", reflect.Struct: "a date or a timestamp, such as 2026-01-31",
	}[k]; ok {
		return text
	}
	return "a whole number"
}

// decodeFields decodes the mapping n, whose path is field, into the struct v. It rejects keys that match no yaml tag.
func (f *Feed) decodeFields(n *yaml.Node, v reflect.Value, field string) error {
	var names []string
	var indexes [][]int
	for _, s := range reflect.VisibleFields(v.Type()) {
		if name := s.Tag.Get("yaml"); name != "" && name != "-" && !s.Anonymous {
			names, indexes = append(names, name), append(indexes, s.Index)
		}
	}
	return f.forEachField(n, field, func(name string, value *yaml.Node, field string) error {
		i := slices.Index(names, name)
		if i < 0 {
			return f.Wrong(field, "unknown field; the valid fields here are: %s", strings.Join(names, ", "))
		}
		return f.decode(value, v.FieldByIndex(indexes[i]), field)
	})
}

// forEachField calls do with the key, value and dotted path of each entry of the mapping n, whose own path is field. It records the
// line number of each entry in f.lines, and rejects duplicate keys.
func (f *Feed) forEachField(n *yaml.Node, field string, do func(name string, value *yaml.Node, field string) error) error {
	if n.Kind != yaml.MappingNode {
		return &Mistake{n.Line, field, "must consist of lines of the form NAME: VALUE, with a space after the colon"}
	}
	duplicate := yamlfile.FindDuplicate(n)
	for key, value := range yamlfile.Fields(n) {
		inner := strings.TrimPrefix(field+"."+key.Value, ".")
		if f.lines[inner] = key.Line; key == duplicate {
			return f.Wrong(inner, "is given twice")
		}
		if err := do(key.Value, value, inner); err != nil {
			return err
		}
	}
	return nil
}

func firstError(errs ...error) error {
	if i := slices.IndexFunc(errs, func(err error) bool { return err != nil }); i >= 0 {
		return errs[i]
	}
	return nil
}

// Pairs is a YAML mapping that preserves the order of its entries.
type Pairs []Pair

// Pair is a name with its value.
type Pair struct{ Name, Value string }

// Names returns the names in order.
func (p Pairs) Names() []string {
	names := make([]string, len(p))
	for i, pair := range p {
		names[i] = pair.Name
	}
	return names
}

// Share is a fraction between 0 and 1, which is written as a percentage.
type Share float64

func (s *Share) set(text string) error {
	number, percent := strings.CutSuffix(text, "%")
	v, err := strconv.ParseFloat(strings.Replace(strings.TrimSpace(number), ",", ".", 1), 64)
	if err != nil || !percent && v != 0 || !(v >= 0 && v <= 100) {
		return errors.New("must be a percentage from 0% to 100% with the percent sign, such as 5%")
	}
	*s = Share(v / 100)
	return nil
}
