package tabular

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/tabular/internal/limit"
)

// notObject is the Row.Bad text for a row that is not a JSON object.
const notObject = "is not a JSON object"

// openJSON reads JSON Lines, a list of objects, or consecutive objects. head is the start of text, for detecting which.
func (t *Table) openJSON(text *bufio.Reader, head string, o Options) error {
	first, _, _ := strings.Cut(strings.TrimSpace(head), "\n")
	if o.Rows == "" && !strings.HasPrefix(first, "[") && json.Valid([]byte(first)) {
		r := &jsonLinesReader{lines: newRecordReader(text, ','), flattener: newFlattener(o)}
		r.lines.maxLine = limit.Value
		return t.openObjects(r.read, o)
	}
	records := &jsonRecords{in: newJSONDecoder(text), path: o.Rows}
	wantsParent := slices.ContainsFunc(o.namedColumns(), func(name string) bool { return strings.HasPrefix(name, unnamedParent) })
	records.documents = !strings.HasPrefix(first, "[") && (o.Rows == "" || wantsParent)
	return t.openRecords(records.read, o)
}

// jsonLinesReader reads one object from each line. A line without a valid object makes only that row bad.
type jsonLinesReader struct {
	lines     *recordReader
	flattener *flattener
}

func (r *jsonLinesReader) read() (object, error) {
	l, err := r.lines.takeLine()
	if err != nil {
		return object{}, err
	}
	o := object{Row: Row{Line: r.lines.line, Last: r.lines.line, Raw: l.text}}
	text := strings.Trim(l.text, " \t\r")
	switch err = checkDepth(text, 0); {
	case err != nil, Trim(text) == "":
	case !json.Valid([]byte(text)):
		syntax := json.Unmarshal([]byte(text), new(any))
		o.Bad = fmt.Sprintf("%s: %v%s", notObject, syntax, explainSyntax(syntax))
	default:
		err = r.flattener.fillRow(&o, text, nil)
	}
	if err != nil {
		return object{}, fmt.Errorf("line %d %w", o.Line, err)
	}
	return o, nil
}

// record is a JSON value that is read into memory completely: a row, or a parent, which is an object that contains a list
// of rows.
type record struct {
	text   string
	prefix string // the prefix for its column names, if the record is a parent
	path   string // the path to the rows in the record; empty if the record is a row
}

// jsonRecords reads records from a stream of JSON documents (top-level values). In each document, it follows path up to the
// first list, and streams the elements of that list.
type jsonRecords struct {
	in        *jsonDecoder
	path      string // Options.Rows: the dotted path to the rows, such as data.orders; empty if the document itself is the list
	documents bool   // each top-level JSON value is one record, so no list is streamed

	inList bool   // the decoder is inside the list of records
	list   record // the column prefix and the remaining path to the rows, which each element of the open list gets
	found  bool   // some document had a list, or null, along path
	absent error  // the first error for a document that lacks a member named in path; returned at the end unless found is true
}

func (r *jsonRecords) read() (record, error) {
	if r.documents {
		text, err := r.in.readValue()
		return record{text, unnamedParent, r.path}, err
	}
	for !r.inList || !r.in.hasMore() {
		r.inList = false
		if err := r.in.skipTo(0); err != nil {
			return record{}, err
		}
		err := r.openList()
		switch {
		case errors.Is(err, io.EOF) && !r.found && r.absent != nil:
			return record{}, r.absent
		case errors.Is(err, errAbsent):
			r.absent = errOr(r.absent, err)
		case err != nil:
			return record{}, err
		default:
			r.found = true
		}
	}
	text, err := r.in.readValue()
	return record{text, r.list.prefix, r.list.path}, err
}

// openList reads the next document up to the first list on the path. A null counts as an empty list.
func (r *jsonRecords) openList() error {
	prefix, path := unnamedParent, r.path
	for {
		token, err := r.in.readToken()
		switch {
		case err != nil, token == nil:
			return err
		case token == json.Delim('['):
			r.inList, r.list = true, record{prefix: prefix, path: path}
			return nil
		case path == "" && r.path == "":
			return errors.New("has more data after its list of rows: remove that data, or put each list in its own file")
		case path == "":
			return fmt.Errorf("has no list at %s", r.path)
		case token != json.Delim('{'):
			return fmt.Errorf("%w %s", errAbsent, path)
		}
		var name string
		if name, path, err = seekMember(r.in, path); err != nil {
			return err
		}
		prefix = name + "."
	}
}

// flattener turns JSON objects into columns. A member of an inner object becomes a column such as customer.id.
type flattener struct {
	objectColumns []string            // the objects that are also a column themselves: Options.Objects, normalized with normalizeSpelling
	seen          map[string]struct{} // the column names of the current row, for detecting duplicates
	bytes         int                 // total length of the names in seen
}

func newFlattener(o Options) *flattener {
	f := &flattener{seen: map[string]struct{}{}}
	for _, name := range o.Objects {
		f.objectColumns = append(f.objectColumns, normalizeSpelling(name))
	}
	return f
}

// isObjectColumn reports whether an object with this name is a column by itself.
func (f *flattener) isObjectColumn(name string) bool {
	return len(f.objectColumns) > 0 && slices.Contains(f.objectColumns, normalizeSpelling(name))
}

// errDuplicateName is the end of the message for an object that has two members with the same name.
var errDuplicateName = errors.New("occurs twice")

// fillRow sets the columns of a row from valid JSON and from its parents. A row that is not an object or has a
// duplicate name is marked as bad. An error means that the row exceeds a limit.
func (f *flattener) fillRow(o *object, text string, parents []parent) error {
	if text[0] != '{' {
		o.Bad = notObject
		return nil
	}
	f.reset()
	err := f.addMembers(o, text, "", "")
	for _, p := range parents {
		for i := 0; i < len(p.names) && err == nil; i++ {
			err = f.addColumn(o, p.names[i], p.values[i], p.types[i])
		}
		if p.Bad != "" {
			o.Bad = p.Bad
		}
	}
	return markDuplicate(o, err)
}

// markDuplicate marks o as bad and returns nil if err is errDuplicateName. Otherwise it returns err.
func markDuplicate(o *object, err error) error {
	if errors.Is(err, errDuplicateName) {
		o.Bad, err = err.Error(), nil
	}
	return err
}

// reset forgets the column names of the previous row.
func (f *flattener) reset() {
	if f.bytes = 0; len(f.seen) > 1000 { // Replace a large map, because every later clear would take time in proportion to its capacity.
		f.seen = map[string]struct{}{}
	}
	clear(f.seen)
}

// addMembers adds the members of the valid JSON object text to o, as columns whose names start with prefix. It skips the column named omit.
func (f *flattener) addMembers(o *object, text, prefix, omit string) error {
	for rest := text[1:]; ; {
		var name, value string
		if name, rest = cutValue(rest); name == "" {
			return nil
		}
		value, rest = cutValue(rest)
		name = prefix + cellOfJSON(name)
		if f.bytes += len(name); f.bytes > limit.Value {
			return limit.ValueError()
		}
		if value[0] == '{' {
			if err := f.addMembers(o, value, name+".", omit); err != nil {
				return err
			}
		}
		if omit != "" && name == omit || value[0] == '{' && !f.isObjectColumn(name) {
			continue
		}
		if err := f.addColumn(o, name, cellOfJSON(value), TypeOfJSON(value)); err != nil {
			return err
		}
	}
}

// addColumn appends a column to o.
func (f *flattener) addColumn(o *object, name, cell string, cellType CellType) error {
	if _, seen := f.seen[name]; seen {
		return fmt.Errorf("the name %.100q %w", name, errDuplicateName)
	}
	if len(o.names) == limit.Columns {
		return limit.ColumnsError()
	}
	f.seen[name] = struct{}{}
	o.names, o.values, o.types = append(o.names, name), append(o.values, cell), append(o.types, cellType)
	return nil
}
