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
		whole := parent.Content
		defer func() { parent.Content = whole }() // restore only after the search has ended
		for i := 0; i < len(whole); i += 2 {
			if whole[i].Value != name {
				continue
			}
			if parent.Content = slices.Concat(whole[:i], whole[i+2:]); unknownField(parse()) != name {
				return &yamlfile.Error{Line: whole[i].Line, Err: err}
			}
		}
	}
	return err
}

// parentsOf returns the mappings under node that have the named field, in reverse document order.
func parentsOf(node *yaml.Node, name string) []*yaml.Node {
	var all []*yaml.Node
	if node.Kind == yaml.MappingNode && yamlfile.Child(node, name) != nil {
		all = append(all, node)
	}
	for _, c := range node.Content {
		all = append(parentsOf(c, name), all...)
	}
	return all
}

// lineOf returns the line of the value at a path such as treatments[1].weight, or of its nearest existing ancestor. If
// the path omits a list index, lineOf picks the element whose value has the type that reason mentions.
func lineOf(node *yaml.Node, path, reason string) int {
	parts := strings.FieldsFunc(path, func(r rune) bool { return r == '.' || r == '[' || r == ']' })
	for i, part := range parts {
		next := yamlfile.Child(node, part)
		if next == nil && node.Kind == yaml.SequenceNode {
			for _, one := range node.Content {
				if at := yamlfile.Child(one, part); at != nil && i == len(parts)-1 && mentionsTypeOf(reason, at) {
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

func mentionsTypeOf(reason string, node *yaml.Node) bool {
	sorts := map[string]string{"!!str": "string", "!!int": "number", "!!float": "number", "!!bool": "bool", "!!seq": "array", "!!map": "object"}
	return strings.Contains(reason, sorts[node.ShortTag()])
}

// reportNoBreakSpace replaces a file's problems, which start at index since, with a single problem if the file has a
// no-break space where YAML expects a space. The character is invisible, and causes the other problems.
func (r *reader) reportNoBreakSpace(text []byte, since int) {
	if line := yamlfile.FindNoBreakSpace(text); line > 0 && len(r.problems) > since {
		r.problems = r.problems[:since]
		r.addProblem(line, "", "has a no-break space, as text that is copied from a page may: type a blank in its place")
	}
}
