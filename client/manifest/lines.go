package manifest

import (
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/xpd-platform/xpd/internal/problem"
)

// unknownField returns the name of the one that err refuses, or "".
func unknownField(err error) string {
	if p, ok := errors.AsType[*problem.Problem](err); ok && p.Kind == problem.UnknownField() {
		return p.Field
	}
	return ""
}

// placed gives an unknown field its line. The error has only its name, which may be right in another
// place: so such fields are left out one after the other until parse no longer minds it.
func placed(node *yaml.Node, err error, parse func() error) error {
	name := unknownField(err)
	if name == "" {
		return err
	}
	for _, parent := range parentsOf(node, name) {
		whole := parent.Content
		defer func() { parent.Content = whole }() // they stay out until one is found
		for i := 0; i < len(whole); i += 2 {
			if whole[i].Value != name {
				continue
			}
			if parent.Content = slices.Concat(whole[:i], whole[i+2:]); unknownField(parse()) != name {
				return lineError{whole[i].Line, err}
			}
		}
	}
	return err
}

// parentsOf returns the mappings in node that have a field, the last one first.
func parentsOf(node *yaml.Node, name string) []*yaml.Node {
	var all []*yaml.Node
	if node.Kind == yaml.MappingNode && child(node, name) != nil {
		all = append(all, node)
	}
	for _, c := range node.Content {
		all = append(parentsOf(c, name), all...)
	}
	return all
}

// syntaxError returns the line that an error of the YAML parser names, and what to do about it.
func syntaxError(err error, text []byte) (line int, reason string) {
	line, reason = 1, strings.TrimPrefix(err.Error(), "yaml: ")
	if found := regexp.MustCompile(`^line (\d+): (.*)`).FindStringSubmatch(reason); found != nil {
		line, _ = strconv.Atoi(found[1]) // they are digits
		reason = found[2]
	}
	if tab := firstLine(text, `^ *\t\s*\S`); tab >= line && (strings.Contains(reason, "tab") || strings.Contains(reason, "cannot start any token")) {
		return tab, "is indented with a tab: YAML wants blanks"
	}
	if strings.Contains(reason, "mapping values are not allowed") {
		reason = "has a colon where none can be: put a text with one in quotes, and look at the indentation"
	}
	return line, reason
}

// blameBlanks replaces the problems of a file, which begin at since, if a no-break space stands where
// YAML wants a blank: they follow from it, and nobody can see it.
func (r *reader) blameBlanks(text []byte, since int) {
	if line := firstLine(text, `^[ -]*(\w+:)?\x{a0}`); line > 0 && len(r.problems) > since {
		r.problems = r.problems[:since]
		r.wrong(line, "", "has a no-break space, as text that is copied from a page may: type a blank in its place")
	}
}

// firstLine returns the number of the first one that matches, or 0.
func firstLine(text []byte, pattern string) int {
	return 1 + slices.IndexFunc(strings.Split(string(text), "\n"), regexp.MustCompile(pattern).MatchString)
}
