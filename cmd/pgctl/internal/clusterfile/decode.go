package clusterfile

import (
	"reflect"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/xpd-platform/xpd/internal/yamlfile"
	"github.com/xpd-platform/xpd/pgcluster/spec"
)

// decoder stores YAML nodes in Go values by their JSON names. Unlike the YAML library, the decoder records the line of
// every value, rejects missing values, and keeps scalars as they were typed, so that 1.10 and 0600 keep their meaning.
type decoder struct {
	lines    map[string]int
	problems []spec.Problem
}

func (d *decoder) reject(at spec.Path, format string, args ...any) {
	d.problems = append(d.problems, at.Problem(format, args...))
}

func isNull(n *yaml.Node) bool { return n.ShortTag() == "!!null" }

func (d *decoder) decode(n *yaml.Node, v reflect.Value, at spec.Path) {
	n = yamlfile.Resolve(n)
	switch kind := v.Kind(); {
	case !strings.HasPrefix(n.ShortTag(), "!!"):
		d.reject(at, "YAML tags are not supported: put a value that starts with ! in quotes")
	case isNull(n) && (kind == reflect.Struct || kind == reflect.Map):
	case isNull(n) && v.Type() == reflect.TypeFor[*string]():
		if n.Value == "" {
			d.reject(at, `the setting has no value: write a value, null to reset the setting, or "" for empty text`)
		}
	case kind == reflect.Slice:
		d.decodeList(n, v, at)
	case kind == reflect.Struct:
		d.decodeStruct(n, v, at)
	case kind == reflect.Map:
		d.decodeMap(n, v, at)
	case isNull(n):
		d.reject(at, "the value is missing: write a value, or remove the line")
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		d.decode(n, v.Elem(), at)
	default:
		d.decodeScalar(n, v, at)
	}
}

func (d *decoder) decodeScalar(n *yaml.Node, v reflect.Value, at spec.Path) {
	switch kind := v.Kind(); {
	case n.Kind != yaml.ScalarNode:
		d.reject(at, "expected a single value, not a list or fields")
	case kind == reflect.Bool:
		i := slices.Index([]string{"true", "yes", "on", "false", "no", "off"}, strings.ToLower(n.Value))
		if v.SetBool(i < 3); i < 0 {
			d.reject(at, "expected true or false, not %q", n.Value)
		}
	case kind == reflect.Int32:
		number, err := strconv.ParseInt(n.Value, 10, 32)
		if v.SetInt(number); err != nil {
			d.reject(at, "expected a whole number, or -1 for no limit, not %q", n.Value)
		}
	default:
		d.checkQuotes(n, at)
		v.SetString(n.Value)
	}
}

// checkQuotes rejects the quotes of word processors, which would become part of a name or a value.
func (d *decoder) checkQuotes(n *yaml.Node, at spec.Path) {
	if n.Style == 0 && strings.IndexAny(n.Value, "“”„‘’") == 0 {
		d.reject(at, `the text has typographic quotes: use " instead`)
	}
}

func (d *decoder) decodeList(n *yaml.Node, v reflect.Value, at spec.Path) {
	if n.Kind != yaml.SequenceNode {
		d.reject(at, "expected a list: write [a, b], one item per line after a dash, or [] for an empty list")
		return
	}
	v.Set(reflect.MakeSlice(v.Type(), len(n.Content), len(n.Content)))
	for i, item := range n.Content {
		at := at.Child(strconv.Itoa(i))
		d.lines[pathKey(at)] = item.Line
		d.decode(item, v.Index(i), at)
	}
}

// forEachField calls f for each field of a mapping, and rejects duplicates. If foldCase is true, names become lower case.
func (d *decoder) forEachField(n *yaml.Node, at spec.Path, foldCase bool, f func(name string, value *yaml.Node)) {
	if n.Kind != yaml.MappingNode {
		d.reject(at, "expected fields in the form NAME: VALUE, with a space after the colon and without dashes")
	}
	for key, value := range yamlfile.Fields(n) {
		name := yamlfile.Resolve(key).Value
		if foldCase {
			name = strings.ToLower(name)
		}
		at := at.Child(name)
		earlier := d.lines[pathKey(at)]
		d.lines[pathKey(at)] = key.Line
		switch {
		case yamlfile.Resolve(key).Kind != yaml.ScalarNode:
			d.reject(at, "expected a name, not a list or fields")
		case key.ShortTag() == "!!merge":
			d.reject(at, "merge keys (<<) are not supported: repeat the fields, or use an alias for the whole value")
		case earlier > 0:
			d.reject(at, "%s already appears on line %d: merge the two entries", name, earlier)
		default:
			d.checkQuotes(key, at)
			f(name, value)
		}
	}
}

func (d *decoder) decodeMap(n *yaml.Node, v reflect.Value, at spec.Path) {
	if n.Kind == yaml.SequenceNode && v.Type().Elem() == reflect.TypeFor[spec.Extension]() { // The short form is a list of names.
		names := n.Content
		n = &yaml.Node{Kind: yaml.MappingNode}
		for _, name := range names {
			n.Content = append(n.Content, name, &yaml.Node{Kind: yaml.MappingNode})
		}
	}
	v.Set(reflect.MakeMap(v.Type()))
	d.forEachField(n, at, v.Type() == reflect.TypeFor[spec.Settings](), func(name string, value *yaml.Node) {
		element := reflect.New(v.Type().Elem()).Elem()
		d.decode(value, element, at.Child(name))
		v.SetMapIndex(reflect.ValueOf(name), element)
	})
}

func (d *decoder) decodeStruct(n *yaml.Node, v reflect.Value, at spec.Path) {
	fields := slices.DeleteFunc(reflect.VisibleFields(v.Type()), func(f reflect.StructField) bool { return f.Anonymous })
	var names []string
	for _, f := range fields {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		names = append(names, name)
	}
	d.forEachField(n, at, false, func(name string, value *yaml.Node) {
		switch i, at := slices.Index(names, name), at.Child(name); {
		case i >= 0:
			d.decode(value, v.FieldByIndex(fields[i].Index), at)
		case name == "password":
			d.reject(at, "the file must not contain passwords: add the password to the nodes' credentials file, and give its name as password_credential")
		case slices.Contains([]string{"superuser", "createrole", "replication", "bypassrls"}, name):
			d.reject(at, "only a superuser can set %s: use pgctl psql on the primary's host", name)
		default:
			d.reject(at, "unknown field %q: use one of %s", name, strings.Join(names, ", "))
		}
	})
}
