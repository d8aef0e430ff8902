package yamlfile

import (
	"iter"
	"slices"
	"strconv"

	"go.yaml.in/yaml/v3"
)

// Resolve returns the node that n refers to if n is an alias, and otherwise n.
func Resolve(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

// Fields yields the keys and values of a mapping in the order of the file, including duplicate keys.
// It yields nothing for other nodes.
func Fields(n *yaml.Node) iter.Seq2[*yaml.Node, *yaml.Node] {
	return func(yield func(key, value *yaml.Node) bool) {
		if n.Kind != yaml.MappingNode {
			return
		}
		for pair := range slices.Chunk(n.Content, 2) {
			if !yield(pair[0], pair[1]) {
				return
			}
		}
	}
}

// FindDuplicate returns the first key of a mapping that repeats an earlier key, or nil.
func FindDuplicate(n *yaml.Node) *yaml.Node {
	seen := map[string]bool{}
	for key := range Fields(n) {
		if seen[key.Value] {
			return key
		}
		seen[key.Value] = true
	}
	return nil
}

// Child returns the value that name selects, as a key of a mapping or as an index of a sequence.
// It returns nil if there is no such value.
func Child(n *yaml.Node, name string) *yaml.Node {
	n = Resolve(n)
	if i, err := strconv.Atoi(name); err == nil && n.Kind == yaml.SequenceNode && i >= 0 && i < len(n.Content) {
		return n.Content[i]
	}
	for key, value := range Fields(n) {
		if key.Value == name {
			return value
		}
	}
	return nil
}
