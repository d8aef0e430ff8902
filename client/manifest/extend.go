package manifest

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/yamlfile"
)

// Extend returns d with its fields overridden by the fields in text, which is YAML or JSON. An error in text is
// returned as a Problem, and an error in the rest of d as an *experiment.InvalidError.
func Extend(d experiment.Definition, text string) (experiment.Definition, error) {
	r := reader{}
	overrides := r.parseOverrides(text)
	merged, err := yamlfile.ToNode(d)
	if err != nil {
		return d, fmt.Errorf("encode the definition as YAML: %w", err)
	}
	if overrides != nil && len(r.problems) == 0 {
		for key := range yamlfile.Fields(overrides) {
			merged.Content = withoutField(merged.Content, key.Value)
		}
		merged.Content = append(merged.Content, overrides.Content...)
		e, err := r.parseExperiment(merged)
		if err == nil {
			return e.Definition, nil
		}
		if invalid, ok := errors.AsType[*experiment.InvalidError](err); ok && LineOf(text, invalid.Field) == 0 {
			return d, err
		}
		r.addError(overrides, locateUnknownField(merged, err, func() error {
			_, err := r.parseExperiment(merged)
			return err
		}))
	}
	if r.reportNoBreakSpace([]byte(text), 0); len(r.problems) > 0 {
		return d, r.problems[0]
	}
	return d, nil
}

// parseOverrides parses text as a YAML mapping. It returns nil if text is empty or is not a mapping.
func (r *reader) parseOverrides(text string) *yaml.Node {
	top, err := yamlfile.Parse([]byte(text))
	if err != nil {
		r.addError(nil, err)
	}
	if top == nil {
		return nil
	}
	if top.Kind != yaml.MappingNode {
		r.addProblem(top.Line, "", "expected fields of an experiment, such as max_units: 1000")
		return nil
	}
	for _, name := range []string{"key", "layer", "unit_type", "domain", "state"} {
		if node := yamlfile.Child(top, name); node != nil {
			r.addProblem(node.Line, name, "cannot be set here")
		}
	}
	return top
}

// LineOf returns the line number of a field, such as ramp[1].slots, in text that is meant for Extend. It returns 0 if
// text does not set the field.
func LineOf(text, field string) int {
	top := new(reader).parseOverrides(text)
	first := field[:strings.IndexAny(field+".", ".[")]
	if top == nil || yamlfile.Child(top, first) == nil {
		return 0
	}
	return lineOf(top, field, "")
}

// Rest returns the remaining fields of d, those that omit does not name, as YAML that Extend accepts.
func Rest(d experiment.Definition, omit ...string) (string, error) {
	node, err := yamlfile.ToNode(d)
	if err != nil {
		return "", fmt.Errorf("encode the definition as YAML: %w", err)
	}
	for _, name := range omit {
		node.Content = withoutField(node.Content, name)
	}
	if len(node.Content) == 0 {
		return "", nil
	}
	var b strings.Builder
	if err := yamlfile.Write(&b, node); err != nil {
		return "", fmt.Errorf("encode the definition as YAML: %w", err)
	}
	return strings.TrimSpace(b.String()), nil
}

// withoutField removes a field from the content of a YAML mapping.
func withoutField(content []*yaml.Node, name string) []*yaml.Node {
	for i := 0; i < len(content); i += 2 {
		if content[i].Value == name {
			return slices.Delete(content, i, i+2)
		}
	}
	return content
}
