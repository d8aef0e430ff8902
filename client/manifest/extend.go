package manifest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/xpd-platform/xpd/experiment"
)

// Extend returns d with the fields that text, in YAML or JSON, has in place of its own. What is wrong
// in text is returned as a Problem, and what is wrong elsewhere as an *experiment.InvalidError.
func Extend(d experiment.Definition, text string) (experiment.Definition, error) {
	r := reader{}
	more := r.fields(text)
	whole, err := nodeOf(d)
	if err != nil {
		return d, err
	}
	if more != nil && len(r.problems) == 0 {
		for i := 0; i < len(more.Content); i += 2 {
			whole.Content = without(whole.Content, more.Content[i].Value)
		}
		whole.Content = append(whole.Content, more.Content...)
		e, err := r.parseExperiment(whole)
		if err == nil {
			return e.Definition, nil
		}
		if invalid, ok := errors.AsType[*experiment.InvalidError](err); ok && LineOf(text, invalid.Field) == 0 {
			return d, err
		}
		r.refuse(more, placed(whole, err, func() error {
			_, err := r.parseExperiment(whole)
			return err
		}))
	}
	if r.blameBlanks([]byte(text), 0); len(r.problems) > 0 {
		return d, r.problems[0]
	}
	return d, nil
}

// fields returns the mapping that text is, or nil.
func (r *reader) fields(text string) *yaml.Node {
	var doc yaml.Node
	if err := yaml.Unmarshal([]byte(text), &doc); err != nil {
		line, reason := syntaxError(err, []byte(text))
		r.wrong(line, "", reason)
		return nil
	}
	if len(doc.Content) == 0 {
		return nil
	}
	top := doc.Content[0]
	if top.Kind != yaml.MappingNode {
		r.wrong(top.Line, "", "want fields of an experiment, such as max_units: 1000")
		return nil
	}
	for _, name := range []string{"key", "layer", "state"} {
		if node := child(top, name); node != nil {
			r.wrong(node.Line, name, "cannot be set here")
		}
	}
	return top
}

// LineOf returns the line of text, as Extend takes it, that a field such as ramp[1].slots stands in; 0
// if text does not have it.
func LineOf(text, field string) int {
	top := new(reader).fields(text)
	first := field[:strings.IndexAny(field+".", ".[")]
	if top == nil || child(top, first) == nil {
		return 0
	}
	return lineOf(top, field, "")
}

// Rest returns d as Extend takes it, but for some of its fields.
func Rest(d experiment.Definition, but ...string) (string, error) {
	node, err := nodeOf(d)
	if err != nil {
		return "", err
	}
	for _, name := range but {
		node.Content = without(node.Content, name)
	}
	if len(node.Content) == 0 {
		return "", nil
	}
	unstyle(node)
	var b bytes.Buffer
	enc := yaml.NewEncoder(&b)
	enc.SetIndent(2)
	if err := errors.Join(enc.Encode(node), enc.Close()); err != nil {
		return "", fmt.Errorf("write a definition: %w", err)
	}
	return strings.TrimSpace(b.String()), nil
}

// nodeOf returns the JSON form of d as a mapping.
func nodeOf(d experiment.Definition) (*yaml.Node, error) {
	text, err := json.Marshal(d)
	var doc yaml.Node
	if err == nil {
		err = yaml.Unmarshal(text, &doc)
	}
	if err != nil {
		return nil, fmt.Errorf("write a definition: %w", err)
	}
	return doc.Content[0], nil
}

// unstyle has what came as JSON written as people write YAML.
func unstyle(node *yaml.Node) {
	node.Style = 0
	for _, c := range node.Content {
		unstyle(c)
	}
}

// without returns the content of a mapping without a field.
func without(content []*yaml.Node, name string) []*yaml.Node {
	for i := 0; i < len(content); i += 2 {
		if content[i].Value == name {
			return slices.Delete(content, i, i+2)
		}
	}
	return content
}
