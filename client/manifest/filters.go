package manifest

import (
	"fmt"

	"go.yaml.in/yaml/v3"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/property"
	"github.com/xpd-platform/xpd/internal/yamlfile"
)

// checkFilters calls checkFilter for each metric of an experiment.
func checkFilters(definition *yaml.Node) error {
	if metrics := yamlfile.Child(definition, "metrics"); metrics != nil {
		for _, metric := range yamlfile.Resolve(metrics).Content {
			if err := checkFilter(metric); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkFilter refuses a number in a metric's filter that does not print as it is written, such as 2.10. The filter would
// silently match another version. A number such as 4.0 is allowed, because an export writes it.
func checkFilter(metric *yaml.Node) error {
	where := yamlfile.Child(metric, "where")
	if where == nil {
		return nil
	}
	for name, node := range yamlfile.Fields(yamlfile.Resolve(where)) {
		node = yamlfile.Resolve(node)
		if tag := node.ShortTag(); tag != "!!int" && tag != "!!float" {
			continue
		}
		var v experiment.Value
		if text, err := yamlfile.ToJSON(node); err != nil || v.UnmarshalJSON(text) != nil {
			continue // Decoding the metric reports the error.
		}
		printed := property.Format(v.Any())
		if node.Value == printed || node.Value == v.Literal() {
			continue
		}
		err := fmt.Errorf("the filter value %s of %s is ambiguous: write %q for the text, or %s for the number", node.Value, name.Value, node.Value, printed)
		return &yamlfile.Error{Line: node.Line, Err: err, HasAdvice: true}
	}
	return nil
}
