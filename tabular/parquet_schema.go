package tabular

import (
	"errors"
	"slices"
	"strings"

	"github.com/parquet-go/parquet-go/format"

	"github.com/xpd-platform/xpd/tabular/internal/limit"
	"github.com/xpd-platform/xpd/tabular/internal/parquetfile"
)

// nodeShape says how one occurrence of a schema element is written as JSON.
type nodeShape int

const (
	shapeLeaf    nodeShape = iota
	shapeObject            // the children with their names
	shapeWrapper           // the only child; for the extra levels of lists and maps
	shapeEntry             // the key and the value of a map
)

// parquetNode is an element of the schema.
type parquetNode struct {
	name, path             string
	shape                  nodeShape
	repeated               bool
	repetition, definition uint64 // the levels at which the element repeats and is present
	children               []*parquetNode
	leaves                 []*parquetNode // at or below this element
	field                  int            // index of the table column for this element, or -1

	// Only for leaves.
	index      int // position among the file's leaves
	leaf       parquetfile.Leaf
	typ        parquetType
	maxBytes   int  // the size limit for one value
	unreadable bool // the type is not supported
	column     *parquetfile.Column
	listField  int    // index of the table column that lists this leaf's values in a row, or -1
	list       []byte // that column's JSON so far
}

// schemaParser builds the tree from the elements of a schema, which are in depth-first order.
type schemaParser struct {
	elements []format.SchemaElement
	leaves   int // number of leaves parsed so far
	bytes    int // total length of all paths
}

func parseParquetSchema(elements []format.SchemaElement) (*parquetNode, error) {
	p := schemaParser{elements: elements}
	root, err := p.parseNode(&parquetNode{}, 0)
	if err == nil && len(root.children) == 0 {
		err = errors.New("the schema has no columns")
	}
	return root, err
}

func (p *schemaParser) parseNode(parent *parquetNode, depth int) (*parquetNode, error) {
	if len(p.elements) == 0 {
		return nil, errors.New("the schema is incomplete")
	} else if depth > limit.Depth {
		return nil, limit.DepthError()
	}
	e := p.elements[0]
	p.elements = p.elements[1:]
	n := newParquetNode(e, parent, depth)
	if p.bytes += len(n.path); p.bytes > limit.Value || p.leaves > limit.Columns {
		return nil, limit.ColumnsError()
	}
	if e.Type.Valid && e.NumChildren.V <= 0 {
		n.initLeaf(e, p.leaves)
		p.leaves++
		return n, nil
	}
	for range e.NumChildren.V {
		child, err := p.parseNode(n, depth+1)
		if err != nil {
			return nil, err
		}
		if len(child.leaves) > 0 {
			n.children, n.leaves = append(n.children, child), append(n.leaves, child.leaves...)
		}
	}
	n.applyAnnotation(logicalTypeOf(e))
	return n, nil
}

func newParquetNode(e format.SchemaElement, parent *parquetNode, depth int) *parquetNode {
	n := &parquetNode{name: e.Name, shape: shapeObject, repetition: parent.repetition, definition: parent.definition, field: -1, listField: -1}
	if depth == 0 {
		return n
	}
	if n.path = n.name; depth > 1 {
		n.path = parent.path + "." + n.name
	}
	if e.RepetitionType.V != format.Required {
		n.definition++
	}
	if n.repeated = e.RepetitionType.V == format.Repeated; n.repeated {
		n.repetition++
	}
	return n
}

func (n *parquetNode) initLeaf(e format.SchemaElement, index int) {
	n.shape, n.leaves, n.index, n.maxBytes = shapeLeaf, []*parquetNode{n}, index, limit.Value
	n.leaf = parquetfile.Leaf{Type: e.Type.V, Length: e.TypeLength.V, MaxRepetition: n.repetition, MaxDefinition: n.definition}
	var ok bool
	if n.typ, ok = parquetTypeOf(e, n.leaf); !ok {
		n.typ, n.unreadable = physicalTypeOf(n.leaf.Type), true
	}
	if n.typ.kind == TypeNumber {
		n.maxBytes = maxDecimalBytes
	}
}

// applyAnnotation recognizes lists and maps, including the legacy forms in LogicalTypes.md of parquet-format.
func (n *parquetNode) applyAnnotation(logical format.LogicalTypeValue) {
	if _, ok := logical.(*format.VariantType); ok {
		for _, leaf := range n.leaves {
			leaf.unreadable = true
		}
	}
	if len(n.children) != 1 || !n.children[0].repeated {
		return
	}
	inner := n.children[0]
	switch logical.(type) {
	case *format.ListType:
		n.shape = shapeWrapper
		if len(inner.children) == 1 && !inner.children[0].repeated && inner.name != "array" && inner.name != n.name+"_tuple" {
			inner.shape = shapeWrapper
		}
	case *format.MapType:
		if len(inner.children) == 1 || len(inner.children) == 2 {
			n.shape, inner.shape = shapeWrapper, shapeEntry
		}
	}
}

// isCollection reports whether the element is a list or a map.
func (n *parquetNode) isCollection() bool { return n.repeated || n.shape == shapeWrapper }

// listName returns the name of the column that lists all values of a leaf in a collection, such as items.price.
func (n *parquetNode) listName() string {
	return strings.ReplaceAll(strings.ReplaceAll(n.path, ".list.element", ""), ".list.item", "")
}

// addColumns appends the table columns below n to header, and stores their indexes in the nodes. A leaf, a list and a map are
// one column each. An entire structure, and a leaf inside a collection, become columns only if they are in named, the caller's
// column names.
func (n *parquetNode) addColumns(header *[]string, named []string) {
	for _, child := range n.children {
		if child.shape == shapeLeaf || child.isCollection() || hasColumn(named, child.path) {
			child.field, *header = len(*header), append(*header, child.path)
		}
		if !child.isCollection() {
			child.addColumns(header, named)
			continue
		}
		for _, leaf := range child.leaves {
			if name := leaf.listName(); name != child.path && hasColumn(named, name) {
				leaf.listField, *header = len(*header), append(*header, name)
			}
		}
	}
}

// hasName reports whether n, or an element below n, is one of the columns that match accepts.
func (n *parquetNode) hasName(match func(string) bool) bool {
	return match(n.path) || n.shape == shapeLeaf && match(n.listName()) ||
		slices.ContainsFunc(n.children, func(child *parquetNode) bool { return child.hasName(match) })
}

// keepChildren removes the children of the root that keep rejects.
func (n *parquetNode) keepChildren(keep func(*parquetNode) bool) {
	n.children, n.leaves = slices.DeleteFunc(n.children, func(child *parquetNode) bool { return !keep(child) }), nil
	for _, child := range n.children {
		n.leaves = append(n.leaves, child.leaves...)
	}
}
