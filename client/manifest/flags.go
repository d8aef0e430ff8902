package manifest

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/yamlfile"
)

func (r *reader) readFlag(node *yaml.Node) {
	var f experiment.FlagDefinition
	err := decode(node, &f, func() error {
		f = f.Normalize()
		err := f.Validate()
		for i, rule := range f.Rules {
			err = cmp.Or(err, r.validateRule(fmt.Sprintf("rules[%d].when", i), rule.When))
		}
		return err
	})
	if err = cmp.Or(checkAudienceFields(node), checkInferredType(node), err); err != nil {
		r.addError(node, err)
	} else if r.declare("flag", f.Key, node) {
		r.set.Flags = append(r.set.Flags, f)
	}
}

var plainNumber = regexp.MustCompile(`^(0|[1-9]\d*)?(\.\d+)?$`)

// checkAudienceFields refuses the conditions and percentages below node that would select other units than the author meant. An
// empty field would select every unit, and YAML reads 010 as an octal number.
func checkAudienceFields(node *yaml.Node) (err error) {
	for name, value := range yamlfile.Fields(node) {
		switch value = yamlfile.Resolve(value); {
		case (name.Value == "when" || name.Value == "percent") && value.ShortTag() == "!!null":
			return &yamlfile.Error{Line: name.Line, Err: fmt.Errorf("%s is empty: enter a value, or remove the field to include every unit", name.Value)}
		case name.Value == "percent" && (value.ShortTag() == "!!str" || !plainNumber.MatchString(value.Value)):
			return &yamlfile.Error{Line: name.Line, Err: errors.New("percent must be a plain number such as 10 or 0.5, without quotes, signs or leading zeros")}
		case name.Value == "schedule" && slices.ContainsFunc(value.Content, func(step *yaml.Node) bool { return findField(step, "percent") == nil }):
			return &yamlfile.Error{Line: name.Line, Err: errors.New("every step of a schedule needs a percent")}
		}
	}
	for i, child := range node.Content {
		if node.Kind == yaml.MappingNode && i%2 == 1 && slices.Contains([]string{"default", "value", "safe_values"}, node.Content[i-1].Value) {
			continue // A JSON value can have fields of any name.
		}
		err = cmp.Or(err, checkAudienceFields(child))
	}
	return err
}

var booleanWord = regexp.MustCompile(`^(?i)(yes|no|on|off)$`)

// checkInferredType refuses a flag without a type whose values are all unquoted words such as no. Only YAML 1.1 reads these words as
// booleans, and the type of a flag cannot change later.
func checkInferredType(flag *yaml.Node) error {
	isWord := func(n *yaml.Node) bool { return n != nil && n.Style == 0 && booleanWord.MatchString(n.Value) }
	hasOtherValue := func(rule *yaml.Node) bool { v := findField(rule, "value"); return v != nil && !isWord(v) }
	value, rules := findField(flag, "default"), findField(flag, "rules")
	if !isWord(value) || findField(flag, "type") != nil || rules != nil && slices.ContainsFunc(rules.Content, hasOtherValue) {
		return nil
	}
	return &yamlfile.Error{Line: value.Line, Err: fmt.Errorf("the default %s is a string: write true or false for a boolean flag, or add type: string", value.Value)}
}

// findField returns the value of a mapping's field, or nil.
func findField(mapping *yaml.Node, name string) *yaml.Node {
	for key, value := range yamlfile.Fields(yamlfile.Resolve(mapping)) {
		if key.Value == name {
			return yamlfile.Resolve(value)
		}
	}
	return nil
}
