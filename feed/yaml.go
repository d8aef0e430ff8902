package feed

import (
	"errors"
	"fmt"
	"io"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
)

// MaxBytes bounds the file of a feed.
const MaxBytes = 128 << 10

// Mistake is something wrong in the file of a feed.
type Mistake struct { //nolint:errname // people read it
	Line   int // 0: none in particular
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

// Wrong returns a Mistake at a field, or at the nearest one around it that the file has.
func (f Feed) Wrong(field, format string, args ...any) error {
	at := field
	for f.lines[at] == 0 && strings.Contains(at, ".") {
		at = at[:strings.LastIndex(at, ".")]
	}
	return &Mistake{f.lines[at], field, fmt.Sprintf(format, args...)}
}

var syntax = regexp.MustCompile(`^yaml: (?:line (\d+): )?(.*)`)

// Parse returns a feed with its defaults, or a *Mistake. Formulas are for package convert to judge.
func Parse(text string) (Feed, error) {
	if len(text) > MaxBytes {
		return Feed{}, &Mistake{Reason: fmt.Sprintf("the file of a feed has at most %d bytes", MaxBytes)}
	}
	var root yaml.Node
	d := yaml.NewDecoder(strings.NewReader(text))
	if err := d.Decode(&root); errors.Is(err, io.EOF) {
		return Feed{}, &Mistake{Reason: "the file is empty: xpd feed new NAME writes one to begin with"}
	} else if err != nil {
		m := syntax.FindStringSubmatch(err.Error())
		if m == nil {
			return Feed{}, &Mistake{Reason: err.Error()}
		}
		line, _ := strconv.Atoi(m[1])
		return Feed{}, &Mistake{Line: line, Reason: m[2] + `; indent by blanks, and put a text that has ": " or begins with a sign in 'quotes'`}
	}
	if next := new(yaml.Node); d.Decode(next) == nil && next.Content[0].Tag != "!!null" {
		return Feed{}, &Mistake{Line: next.Line, Reason: "a file has one feed"}
	}
	f := Feed{Text: strings.ToValidUTF8(text, ""), lines: map[string]int{}}
	if f.Text != text || strings.ContainsRune(text, 0) {
		return Feed{}, &Mistake{Reason: "save the file as UTF-8"}
	}
	if err := f.decode(root.Content[0], reflect.ValueOf(&f).Elem(), ""); err != nil {
		return Feed{}, err
	}
	err := f.check()
	return f, err
}

// scalar is a value that reads itself from text.
type scalar interface{ set(text string) error }

// decode does what the library would, but names the field of a mistake, and what there is instead.
func (f *Feed) decode(n *yaml.Node, v reflect.Value, field string) error {
	if n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	if n.Tag == "!!null" {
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
		return f.each(n, field, func(name string, value *yaml.Node, field string) error {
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
		return firstOf(errs...)
	case v.Kind() == reflect.Struct && v.Type() != reflect.TypeFor[time.Time]():
		return f.decodeFields(n, v, field)
	case n.Decode(v.Addr().Interface()) != nil:
		return f.Wrong(field, "want %s", wanted(v.Kind()))
	}
	return nil
}

func wanted(k reflect.Kind) string {
	if text, ok := map[reflect.Kind]string{ //nolint:exhaustive // those that a feed has
		reflect.String: "a text; put one that begins with { or [ in 'quotes'", reflect.Bool: "true or false",
		reflect.Slice: "a list, such as [a, b]", reflect.Struct: "a day or a time, such as 2026-01-31",
	}[k]; ok {
		return text
	}
	return "a whole number"
}

func (f *Feed) decodeFields(n *yaml.Node, v reflect.Value, field string) error {
	var names []string
	var places [][]int
	for _, s := range reflect.VisibleFields(v.Type()) {
		if name := s.Tag.Get("yaml"); name != "" && name != "-" && !s.Anonymous {
			names, places = append(names, name), append(places, s.Index)
		}
	}
	return f.each(n, field, func(name string, value *yaml.Node, field string) error {
		i := slices.Index(names, name)
		if i < 0 {
			return f.Wrong(field, "there is no such field here, but: %s", strings.Join(names, ", "))
		}
		return f.decode(value, v.FieldByIndex(places[i]), field)
	})
}

func (f *Feed) each(n *yaml.Node, field string, do func(name string, value *yaml.Node, field string) error) error {
	if n.Kind != yaml.MappingNode {
		return &Mistake{n.Line, field, "want lines of NAME: VALUE here, with a blank after the colon"}
	}
	seen := map[string]bool{}
	for pair := range slices.Chunk(n.Content, 2) {
		name := pair[0].Value
		inner := strings.TrimPrefix(field+"."+name, ".")
		if f.lines[inner] = pair[0].Line; seen[name] {
			return f.Wrong(inner, "is given twice")
		}
		seen[name] = true
		if err := do(name, pair[1], inner); err != nil {
			return err
		}
	}
	return nil
}

func firstOf(errs ...error) error {
	if i := slices.IndexFunc(errs, func(err error) bool { return err != nil }); i >= 0 {
		return errs[i]
	}
	return nil
}

// Pairs keep the order of the file.
type Pairs []Pair

// Pair is a name with its value.
type Pair struct{ Name, Value string }

// Names returns those of all.
func (p Pairs) Names() []string {
	names := make([]string, len(p))
	for i, pair := range p {
		names[i] = pair.Name
	}
	return names
}

// Share is a part of 1.
type Share float64

func (s *Share) set(text string) error {
	number, percent := strings.CutSuffix(text, "%")
	v, err := strconv.ParseFloat(strings.Replace(strings.TrimSpace(number), ",", ".", 1), 64)
	if err != nil || !percent && v != 0 || !(v >= 0 && v <= 100) {
		return errors.New("want a share with its sign, such as 5%")
	}
	*s = Share(v / 100)
	return nil
}
