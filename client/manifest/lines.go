package manifest

import (
	"errors"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/internal/yamlfile"
)

// unknownField returns the name of the unknown field that err reports, or "" for any other error.
func unknownField(err error) string {
	if p, ok := errors.AsType[*problem.Problem](err); ok && p.Kind == problem.UnknownField() {
		return p.Field
	}
	return ""
}

// locateUnknownField adds a line number to an error about an unknown field. The error has only the field's name, which
// may be valid elsewhere in the document. The function therefore removes the fields of that name one by one, until
// parse stops reporting the name.
func locateUnknownField(node *yaml.Node, err error, parse func() error) error {
	name := unknownField(err)
	if name == "" {
		return err
	}
	for _, parent := range parentsOf(node, name) {
		original := parent.Content
		defer func() { parent.Content = original }() // restore only after the search has ended
		for i := 0; i < len(original); i += 2 {
			if original[i].Value != name {
				continue
			}
			if parent.Content = slices.Concat(original[:i], original[i+2:]); unknownField(parse()) != name {
				return &yamlfile.Error{Line: original[i].Line, Err: err}
			}
		}
	}
	return err
}

// parentsOf returns the mappings under node that have the named field, in reverse document order.
func parentsOf(node *yaml.Node, name string) []*yaml.Node {
	var parents []*yaml.Node
	if node.Kind == yaml.MappingNode && yamlfile.Child(node, name) != nil {
		parents = append(parents, node)
	}
	for _, c := range node.Content {
		parents = append(parentsOf(c, name), parents...)
	}
	return parents
}

// lineOf returns the line of the value at a path such as treatments[1].weight, or of its nearest existing ancestor. If
// the path omits a list index, lineOf picks the element whose value has the type that reason mentions.
func lineOf(node *yaml.Node, path, reason string) int {
	if at := findInvalidTime(node, reason); at != nil {
		return at.Line
	}
	parts := strings.FieldsFunc(path, func(r rune) bool { return r == '.' || r == '[' || r == ']' })
	for i, part := range parts {
		next := yamlfile.Child(node, part)
		if next == nil && node.Kind == yaml.SequenceNode {
			for _, element := range node.Content {
				if at := yamlfile.Child(element, part); at != nil && i == len(parts)-1 && mentionsTypeOf(reason, at) {
					return at.Line
				}
			}
		}
		if next == nil {
			break
		}
		node = next
	}
	return node.Line
}

// findInvalidTime returns the value under node that reason reports as an invalid time, or nil. Such an error has no path.
func findInvalidTime(node *yaml.Node, reason string) *yaml.Node {
	if node.Kind == yaml.ScalarNode && problem.DescribeInvalidTime(node.Value) == reason {
		return node
	}
	for _, child := range node.Content {
		if at := findInvalidTime(child, reason); at != nil {
			return at
		}
	}
	return nil
}

// mentionsTypeOf reports whether reason, the text of a decoding error, contains the name of the JSON type of node.
func mentionsTypeOf(reason string, node *yaml.Node) bool {
	typeNames := map[string]string{"!!str": "string", "!!int": "number", "!!float": "number", "!!bool": "bool", "!!seq": "array", "!!map": "object"}
	return strings.Contains(reason, typeNames[node.ShortTag()])
}

// reportNoBreakSpace replaces a file's problems, which start at index since, with a single problem if the file has a
// no-break space where YAML expects a space. The character is invisible, and causes the other problems.
func (r *reader) reportNoBreakSpace(text []byte, since int) {
	if line := yamlfile.FindNoBreakSpace(text); line > 0 && len(r.problems) > since {
		r.problems = r.problems[:since]
		r.addProblem(line, "", "the line contains a no-break space, which is common in text copied from a web page: replace it with an ordinary space")
	}
}
