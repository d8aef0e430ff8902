package tabular

import (
	"errors"
	"io"
	"slices"
	"strings"
	"unicode"
)

// JSON and XML have no header. Which columns a file has therefore depends on its rows, and the
// functions in this file keep that dependence from turning into a schema error or a lost value.

// isInside reports whether a column, such as customer.id or customer_id, names a member of parent, such as customer.
func isInside(column, parent string) bool {
	key := foldName(parent)
	for i, r := range column {
		if key != "" && !unicode.IsLetter(r) && !unicode.IsNumber(r) && foldName(column[:i]) == key {
			return true
		}
	}
	return false
}

// listNullColumns returns the columns that are missing from the sample only because their parent is always null,
// as customer.id in a file of guest orders.
func (r *objectReader) listNullColumns(columns []string) []string {
	isAlwaysNull := func(name string) bool {
		hasMembers := slices.ContainsFunc(r.names, func(other string) bool { return strings.HasPrefix(other, name+".") })
		return !hasMembers && !slices.ContainsFunc(r.sample, func(o object) bool {
			i := slices.Index(o.names, name)
			return i >= 0 && o.values[i] != ""
		})
	}
	return slices.DeleteFunc(slices.Clone(columns), func(column string) bool {
		return hasColumn(r.names, column) || !slices.ContainsFunc(r.names, func(name string) bool { return isInside(column, name) && isAlwaysNull(name) })
	})
}

// trackOmittedColumns makes the reader report in Row.Omitted which of these columns are missing from each object.
func (r *objectReader) trackOmittedColumns(columns []string) {
	for _, column := range columns {
		if index, err := findColumn(r.names, column); err == nil {
			r.optionalColumns = append(r.optionalColumns, index)
		}
	}
}

// findOmitted returns Row.Omitted for an object whose fields are set.
func (r *objectReader) findOmitted(o object) (omitted []bool) {
	for _, index := range r.optionalColumns {
		if o.Fields[index] != "" || o.hasEmptyValueFor(r.names[index]) {
			continue
		}
		if omitted == nil {
			omitted = make([]bool, len(r.names))
		}
		omitted[index] = true
	}
	return omitted
}

// hasEmptyValueFor reports whether the object gives the column, or the column's parent, as null or empty.
func (o *object) hasEmptyValueFor(column string) bool {
	for i, name := range o.names {
		if o.values[i] == "" && (foldName(name) == foldName(column) || isNestedIn(column, name) && !o.hasMembersOf(name)) {
			return true
		}
	}
	return false
}

// hasMembersOf reports whether the object has a column below parent. An XML element without text can have attributes.
func (o *object) hasMembersOf(parent string) bool {
	return slices.ContainsFunc(o.names, func(name string) bool { return strings.HasPrefix(name, parent+".") })
}

// isNestedIn is stricter than isInside: a dot must follow the parent. A null in the field plan must not
// delete the value of an unrelated field plan_name.
func isNestedIn(column, parent string) bool {
	for i, r := range column {
		if r == '.' && foldName(column[:i]) == foldName(parent) {
			return true
		}
	}
	return false
}

// SearchColumns returns the given columns that the file has, even if they first occur after the rows from which the
// header was inferred. To read such columns, pass the result as Options.Later, the list of optional columns.
//
// Call SearchColumns instead of Next. It may read the file to its end.
func (t *Table) SearchColumns(columns []string) (found []string, err error) {
	defer recoverPanic(&err)
	missing := map[string][]string{} // keyed by foldName
	for _, column := range columns {
		if hasColumn(t.Header, column) {
			found = append(found, column)
		} else {
			missing[foldName(column)] = append(missing[foldName(column)], column)
		}
	}
	r, hasObjects := t.rows.(*objectReader)
	for hasObjects && r.err == nil && len(missing) > 0 {
		if err := t.meter.checkCanceled(); err != nil {
			return nil, err
		}
		o, err := r.read()
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return nil, err
		}
		for _, name := range o.names {
			if _, known := r.indexes[name]; !known {
				found = append(found, missing[foldName(name)]...)
				delete(missing, foldName(name))
			}
		}
	}
	return found, nil
}

// missedValues counts the values that the caller needs, but whose columns first occur after the header was inferred.
type missedValues struct {
	isNeeded func(column string) bool // Options.Needed

	count int64
	first string // the column of the first value
}

// countValue counts value i of o, which has no column, unless o also has the value's parent as a whole.
func (m *missedValues) countValue(o *object, i int) {
	name := o.names[i]
	if m.isNeeded == nil || o.values[i] == "" || !m.isNeeded(name) {
		return
	}
	if parent, _, isNested := strings.Cut(name, "."); isNested && slices.Contains(o.names, parent) {
		return
	}
	if m.count++; m.count == 1 {
		m.first = strings.Clone(name)
	}
}
