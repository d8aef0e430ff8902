package yamlfile

import (
	"errors"

	"go.yaml.in/yaml/v3"
)

// maxAliasNodes limits how many keys and values the aliases of one document may expand to.
const maxAliasNodes = 1_000_000

// aliasChecker measures a document as if its aliases were expanded.
type aliasChecker struct {
	sizes    map[*yaml.Node]int // The expanded size of each anchor, or 0 while the anchor is being measured.
	expanded int                // The total number of nodes that the aliases so far expand to.
}

// checkAliases rejects a document in which following the aliases would never end or would take too long.
func checkAliases(doc *yaml.Node) error {
	c := aliasChecker{sizes: map[*yaml.Node]int{}}
	_, err := c.measure(doc)
	return err
}

// measure returns the number of nodes that n expands to.
func (c *aliasChecker) measure(n *yaml.Node) (int, error) {
	if n.Kind == yaml.AliasNode {
		return c.measureAlias(n)
	}
	if n.Anchor != "" {
		c.sizes[n] = 0
	}
	size := 1
	for _, child := range n.Content {
		childSize, err := c.measure(child)
		if err != nil {
			return 0, err
		}
		size += childSize
	}
	if n.Anchor != "" {
		c.sizes[n] = size
	}
	return size, nil
}

func (c *aliasChecker) measureAlias(n *yaml.Node) (int, error) {
	size, known := c.sizes[n.Alias]
	if !known { // The library lets an alias refer to an anchor of an earlier document.
		var err error
		if size, err = c.measure(n.Alias); err != nil {
			return 0, err
		}
	}
	if size == 0 {
		return 0, &Error{n.Line, errors.New("an alias is used inside its own anchor: remove the alias"), true}
	}
	if c.expanded += size; c.expanded > maxAliasNodes {
		return 0, &Error{n.Line, errors.New("the aliases expand to more than 1,000,000 keys and values: use fewer nested aliases"), true}
	}
	return size, nil
}
