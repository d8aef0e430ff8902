package tabular

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/xpd-platform/xpd/tabular/internal/limit"
)

// unnamedParent is the prefix for the columns of a parent that is not in a named list, such as a
// line of JSON Lines.
const unnamedParent = "_parent."

// recordRows turns records into rows. If a record is a parent, such as an order, each element of its
// nested list becomes a row that also has the parent's columns.
type recordRows struct {
	next      func() (record, error) // reads the next outermost record, or returns io.EOF
	flattener *flattener

	parents []parent // the parents whose lists are being read, outermost first
	line    int64    // number of rows returned so far
	first   int64    // the first row of the current outermost parent, or 0
	found   bool     // some parent had a list, or null, at the path to its rows (record.path)
	missing string   // the path to the rows in the first parent that had no such member, for the error if the file has no rows
}

// parent is an object whose nested list is being read.
type parent struct {
	object // its columns, without the list

	rest string // the unread elements of the list
	list record // the column prefix and the remaining path to the rows, which each element of the list gets
}

// openRecords makes the records from next the source of the table's rows, and infers the header.
func (t *Table) openRecords(next func() (record, error), o Options) error {
	r := &recordRows{next: next, flattener: newFlattener(o)}
	err := t.openObjects(r.read, o)
	if errors.Is(err, ErrNoRows) && !r.found && r.missing != "" {
		return fmt.Errorf("%w: no object has a list called %s", err, r.missing)
	}
	return err
}

func (r *recordRows) read() (object, error) {
	for {
		rec, err := r.nextRecord()
		if err != nil {
			return object{}, r.addPosition(err)
		}
		if rec.path != "" && rec.text[0] == '{' {
			if err := r.enterParent(rec); err != nil {
				return object{}, r.addPosition(err)
			}
			continue
		}
		o := object{Row: Row{Line: r.line + 1, Last: r.line + 1, Parent: r.first, Raw: strings.Clone(rec.text)}}
		if err := r.flattener.fillRow(&o, rec.text, r.parents); err != nil {
			return object{}, r.addPosition(err)
		}
		r.line++
		return o, nil
	}
}

// addPosition adds the object's number to errors that concern one object.
func (r *recordRows) addPosition(err error) error {
	if _, isSyntaxError := errors.AsType[*json.SyntaxError](err); isSyntaxError {
		return fmt.Errorf("object %d is not valid JSON: %w%s", r.line+1, err, explainSyntax(err))
	}
	if _, exceeded := errors.AsType[*limit.Error](err); exceeded {
		return fmt.Errorf("at object %d, the file %w", r.line+1, err)
	}
	return err
}

// nextRecord returns the next element of the innermost open list. If no list has elements left, it returns the next outermost
// record, or io.EOF.
func (r *recordRows) nextRecord() (record, error) {
	for len(r.parents) > 0 {
		p := &r.parents[len(r.parents)-1]
		rec := p.list
		if rec.text, p.rest = cutValue(p.rest); rec.text != "" {
			return rec, nil
		}
		r.parents = r.parents[:len(r.parents)-1]
	}
	r.first = 0
	return r.next()
}

// enterParent collects the columns of the parent rec, and starts to read the first list on rec's path to the rows. A parent
// without that list has no rows.
func (r *recordRows) enterParent(rec record) error {
	value, name, path := rec.text, "", rec.path
	for value != "" && value[0] == '{' && path != "" {
		value, name, path = findMember(value, path)
	}
	switch {
	case value == "":
		if r.missing == "" {
			r.missing = rec.path
		}
		return nil
	case value == "null":
		r.found = true
		return nil
	case value[0] != '[':
		return fmt.Errorf("has no list at %s", rec.path)
	}
	r.found, r.first = true, cmp.Or(r.first, r.line+1)
	p := parent{rest: value[1:], list: record{prefix: name + ".", path: path}}
	column := rec.prefix + strings.TrimSuffix(strings.TrimSuffix(rec.path, path), ".")
	r.flattener.reset()
	err := markDuplicate(&p.object, r.flattener.addMembers(&p.object, rec.text, rec.prefix, column))
	r.parents = append(r.parents, p)
	return err
}

// findMember looks in the valid JSON object text for the member that the first segment of a dotted path names. It returns the
// member's value and name, and the rest of the path. The value is empty if the object has no such member.
func findMember(text, path string) (value, name, below string) {
	for rest := text[1:]; ; {
		if name, rest = cutValue(rest); name == "" {
			return "", "", ""
		}
		value, rest = cutValue(rest)
		name = cellOfJSON(name)
		if below, ok := cutPath(path, name); ok {
			return value, name, below
		}
	}
}
