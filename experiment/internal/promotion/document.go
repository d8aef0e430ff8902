package promotion

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/internal/threeway"
)

// document is a definition in parts: first its other fields, and then the elements of each list of its kind. All values are JSON.
type document []threeway.List

// split returns the document of each definition. The definitions are in the order that list.identify expects.
func (k Kind[T]) split(definitions []T) ([]document, error) {
	documents := make([]document, len(definitions))
	elements := make([][][]string, len(k.lists)) // by list and definition
	for i, definition := range definitions {
		var fields map[string]json.RawMessage
		if err := convert(definition, &fields); err != nil {
			return nil, err
		}
		for j, l := range k.lists {
			var raw []json.RawMessage
			if err := convert(fields[l.field], &raw); err != nil {
				return nil, err
			}
			var values []string
			for _, value := range raw {
				values = append(values, string(value))
			}
			elements[j] = append(elements[j], values)
			delete(fields, l.field)
		}
		documents[i] = document{k.listOtherFields(fields)}
	}
	for j, l := range k.lists {
		for i, keys := range l.identify(elements[j]) {
			var items threeway.List
			for n, key := range keys {
				items = append(items, threeway.Item{Key: key, Value: elements[j][i][n]})
			}
			documents[i] = append(documents[i], items)
		}
	}
	return documents, nil
}

// listOtherFields omits empty lists, which equal absent lists.
func (k Kind[T]) listOtherFields(fields map[string]json.RawMessage) (items threeway.List) {
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		if value := string(fields[name]); !slices.Contains(k.ignored, name) && value != "null" && (value != "[]" || name == "default") {
			items = append(items, threeway.Item{Key: name, Value: value})
		}
	}
	return items
}

// join is the inverse of split.
func (k Kind[T]) join(d document) (definition T, err error) {
	fields := map[string]any{}
	for _, item := range d[0] {
		fields[item.Key] = json.RawMessage(item.Value)
	}
	for j, l := range k.lists {
		var elements []json.RawMessage
		for _, item := range d[j+1] {
			elements = append(elements, json.RawMessage(item.Value))
		}
		fields[l.field] = elements
	}
	return definition, convert(fields, &definition)
}

// convert copies from to the pointer into, through JSON.
func convert(from, into any) error {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false) // Messages show the values.
	err := encoder.Encode(from)
	if err == nil {
		err = json.Unmarshal([]byte(text.String()), into)
	}
	if err != nil {
		return fmt.Errorf("convert a definition for merging: %w", err)
	}
	return nil
}

// decode returns the element that split has encoded as value, or the zero element for "".
func decode[E any](value string) (element E) {
	_ = json.Unmarshal([]byte(value), &element) // Only "" fails.
	return element
}

// identifyByKey identifies elements by their field key.
func identifyByKey(copies [][]string) [][]string {
	keys := make([][]string, len(copies))
	for i, values := range copies {
		for _, value := range values {
			keys[i] = append(keys[i], decode[struct {
				Key string `json:"key"`
			}](value).Key)
		}
	}
	return keys
}

// namePart returns the name by which people know an element.
func (l list) namePart(key string, cluster, file threeway.List) string {
	hasKey := func(item threeway.Item) bool { return item.Key == key }
	switch i := slices.IndexFunc(cluster, hasKey); {
	case !l.numbered:
		return strings.TrimSpace(l.noun + " " + key)
	case i >= 0:
		return fmt.Sprintf("%s %d", l.noun, i+1)
	}
	return fmt.Sprintf("%s %d of the file", l.noun, slices.IndexFunc(file, hasKey)+1)
}

func (l list) describeValue(value string) string {
	const maxLength = 200
	if value == "" {
		return "absent"
	}
	if l.describe != nil {
		value = l.describe(value)
	}
	if runes := []rune(value); len(runes) > maxLength {
		return string(runes[:maxLength]) + "…"
	}
	return value
}

func (l list) describeAll(items threeway.List) string {
	texts := make([]string, len(items))
	for i, item := range items {
		if texts[i] = item.Key; l.numbered {
			texts[i] = l.describeValue(item.Value)
		}
	}
	return "[" + strings.Join(texts, "; ") + "]"
}
