// Package redundant finds redundant indexes, which can be dropped because another index covers them.
package redundant

import "slices"

// Index holds the properties of an index that determine whether it is redundant.
type Index struct {
	Table, Name       string
	Method, Predicate string

	Keys     []string // columns or expressions, each with operator class, collation and order
	Included int      // number of INCLUDE columns
	Unique   bool
	Needed   bool // required regardless of other indexes, for example by a constraint
}

// FindCovering returns the position in indexes of an index that makes i redundant, or -1.
func (i Index) FindCovering(indexes []Index) int {
	if i.Needed {
		return -1
	}
	return slices.IndexFunc(indexes, func(o Index) bool {
		// Of two identical indexes, one must stay.
		return o.covers(i) && (!i.covers(o) || o.Needed || o.Name < i.Name)
	})
}

// covers reports whether i serves every query that o serves and enforces the same uniqueness.
func (i Index) covers(o Index) bool {
	sameKind := i.Table == o.Table && i.Method == o.Method && i.Predicate == o.Predicate
	if i.Name == o.Name || !sameKind || o.Included > 0 {
		return false
	}
	if slices.Equal(i.Keys, o.Keys) {
		return i.Unique || !o.Unique
	}
	return i.Method == "btree" && !o.Unique && len(i.Keys) > len(o.Keys) && slices.Equal(i.Keys[:len(o.Keys)], o.Keys)
}
