package tabular

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/tabular/internal/limit"
	"github.com/xpd-platform/xpd/tabular/internal/parquetfile"
)

// parquetReader reads the rows of a Parquet file as the text that a CSV file would hold. Lists and maps become JSON.
type parquetReader struct {
	root      *parquetNode
	groups    []parquetfile.RowGroup // row groups that have not been started
	remaining int64                  // rows that remain in the current group
	line      int64                  // number of the current row, from 1
	width     int                    // number of fields in a row
	bytes     int64                  // total size of the rows read so far
	meter     *meter

	row      Row
	rowBytes int    // size of the current row so far
	json     []byte // the nested value that is being assembled
	nested   int    // number of enclosing schema elements whose value is being assembled in json
}

// errLevels means that the repetition and definition levels of the columns contradict each other.
var errLevels = errors.New("the columns disagree about the number or the nesting of the rows")

func (t *Table) openParquet(f sizedFile, o Options) error {
	file, err := parquetfile.Open(f, f.size)
	if err != nil {
		return t.meter.explainParquet(err)
	}
	t.closers, t.Typed = append(t.closers, file.Close), true
	r := &parquetReader{groups: file.Groups, meter: &t.meter}
	if err := r.prepare(file, o, f.size); err != nil {
		return t.meter.explainParquet(err)
	}
	if r.hasRowsIn(o.Rows) {
		r.root.field, r.width = 0, 1
		return t.openRecords(func() (record, error) { return r.readRecord(o.Rows) }, o)
	}
	r.root.addColumns(&t.Header, o.namedColumns())
	t.rows, r.width = r, len(t.Header)
	return nil
}

// explainParquet wraps err to say whether the file is unsupported or damaged. Limit errors and cancellations stay unchanged.
func (m *meter) explainParquet(err error) error {
	if _, exceeded := errors.AsType[*limit.Error](err); exceeded || m.checkCanceled() != nil {
		return err
	}
	if errors.Is(err, parquetfile.ErrUnsupported) {
		return fmt.Errorf("is a Parquet file that xpd cannot read: %w; export it again with standard types and options", err)
	}
	return fmt.Errorf("is a Parquet file that is truncated or corrupt: %w", err)
}

// prepare checks the metadata, selects the columns and creates their cursors. size is the file's size in bytes. A column with an
// unsupported type is an error if the caller needs the column, and is otherwise dropped. If o.Needed is set and a row group is
// large, prepare also drops the other unneeded columns, to stay within the memory limit for pages.
func (r *parquetReader) prepare(file *parquetfile.File, o Options, size int64) (err error) {
	if r.root, err = parseParquetSchema(file.Schema); err != nil {
		return err
	}
	largest, err := r.checkGroups(size)
	if err != nil {
		return err
	}
	named := o.namedColumns()
	isNamed := func(column string) bool { return hasColumn(named, column) }
	isNeeded := func(n *parquetNode) bool { return n.hasName(isNamed) || o.Needed != nil && n.hasName(o.Needed) }
	if o.Needed != nil && largest > limit.Pages/2 && !r.hasRowsIn(o.Rows) && slices.ContainsFunc(r.root.children, isNeeded) {
		r.root.keepChildren(isNeeded)
	}
	isUnreadable := func(leaf *parquetNode) bool { return leaf.unreadable }
	for _, n := range r.root.children {
		if i := slices.IndexFunc(n.leaves, isUnreadable); i >= 0 && isNeeded(n) {
			return fmt.Errorf("the logical type of the column %.200s %w", n.leaves[i].path, parquetfile.ErrUnsupported)
		}
	}
	r.root.keepChildren(func(n *parquetNode) bool { return !slices.ContainsFunc(n.leaves, isUnreadable) })
	if len(r.root.leaves) == 0 {
		return fmt.Errorf("the logical type of every column %w", parquetfile.ErrUnsupported)
	}
	for _, n := range r.root.leaves {
		if n.column, err = file.NewColumn(n.leaf); err != nil {
			return n.wrapError(err)
		}
	}
	return nil
}

// checkGroups validates the row groups of a file of size bytes, and returns the unpacked size of the largest group. Parquet can
// store any number of equal rows in a few bytes, so each row counts as one unpacked byte in the check of the compression ratio.
func (r *parquetReader) checkGroups(size int64) (largest int64, err error) {
	var rows int64
	for _, g := range r.groups {
		if g.Rows < 0 || len(g.Chunks) != len(r.root.leaves) {
			return 0, errors.New("a row group does not match the schema")
		}
		rows += min(g.Rows, limit.Unpacked+1)
		if err := limit.CheckUnpacked(rows, size); err != nil {
			return 0, err
		}
		var bytes int64
		for _, c := range g.Chunks {
			bytes += min(max(c.Metadata.UnpackedBytes, 0), limit.Unpacked)
		}
		largest = max(largest, bytes)
	}
	return largest, nil
}

// hasRowsIn reports whether path, which is Options.Rows, starts with a nested column, whose list then provides the rows.
func (r *parquetReader) hasRowsIn(path string) bool {
	return path != "" && slices.ContainsFunc(r.root.children, func(n *parquetNode) bool {
		_, ok := cutPath(path, n.name)
		return ok && (n.shape != shapeLeaf || n.repeated)
	})
}

// readRecord returns the next Parquet row as a JSON record, whose nested list at path provides the table's rows.
func (r *parquetReader) readRecord(path string) (record, error) {
	row, err := r.next()
	if err != nil {
		return record{}, err
	}
	return record{row.Fields[0], unnamedParent, path}, checkDepth(row.Fields[0], 0)
}

func (r *parquetReader) next() (Row, error) {
	err := r.startGroup()
	if err == nil && r.remaining == 0 {
		return Row{}, io.EOF
	}
	if err == nil {
		err = r.readRow()
	}
	if err != nil {
		return Row{}, r.meter.explainParquet(err)
	}
	return r.row, nil
}

// startGroup starts the next row group that has rows, if the current row group is finished.
func (r *parquetReader) startGroup() error {
	for ; r.remaining == 0 && len(r.groups) > 0; r.groups = r.groups[1:] {
		if r.remaining = r.groups[0].Rows; r.remaining == 0 {
			continue
		}
		for _, n := range r.root.leaves {
			if err := n.column.Start(r.groups[0].Chunks[n.index]); err != nil {
				return n.wrapError(err)
			}
		}
	}
	return nil
}

func (r *parquetReader) readRow() error {
	r.line, r.remaining, r.rowBytes = r.line+1, r.remaining-1, 0
	r.row = Row{Line: r.line, Last: r.line, Fields: make([]string, r.width), Types: make(CellTypes, r.width)}
	if err := r.readNode(r.root); err != nil {
		return err
	}
	for _, n := range r.root.leaves {
		if n.column.Repetition != 0 || n.column.Done != (r.remaining == 0) {
			return errLevels
		}
		if len(n.list) > 0 {
			r.row.Fields[n.listField], n.list = "["+string(n.list[1:])+"]", nil
		}
	}
	r.row.Raw = strings.Join(r.row.Fields, ",")
	r.bytes += int64(r.rowBytes)
	return limit.CheckUnpacked(r.bytes, r.bytes) // Only the size is limited, not the ratio.
}

// readNode reads all occurrences of an element in its parent, and fills the element's column.
func (r *parquetReader) readNode(n *parquetNode) error {
	if n.field < 0 || n.shape == shapeLeaf && !n.repeated {
		return r.readOccurrences(n)
	}
	start := len(r.json)
	r.nested++
	err := r.readOccurrences(n)
	if text := string(r.json[start:]); text != "null" {
		r.row.Fields[n.field], r.row.Types[n.field] = text, TypeText
	}
	if r.nested--; r.nested == 0 {
		r.json = r.json[:0]
	}
	return err
}

// readOccurrences reads an element in its parent: null if it is absent, one value, or all values if it is repeated.
func (r *parquetReader) readOccurrences(n *parquetNode) error {
	first := n.leaves[0].column
	absent := first.Definition < n.definition
	if !n.repeated && absent {
		r.writeJSON("null")
		return r.skipAbsent(n)
	} else if !n.repeated {
		return r.readValue(n)
	}
	opening, closing := "[", "]"
	if n.shape == shapeEntry {
		opening, closing = "{", "}"
	}
	r.writeJSON(opening)
	defer r.writeJSON(closing)
	if absent {
		return r.skipAbsent(n)
	}
	for {
		if err := r.readValue(n); err != nil || first.Repetition != n.repetition {
			return err
		}
		r.writeJSON(",")
	}
}

// skipAbsent consumes the entry that each leaf has for a null or for an empty list.
func (r *parquetReader) skipAbsent(n *parquetNode) error {
	for _, leaf := range n.leaves {
		if leaf.column.Done || leaf.column.Definition >= n.definition {
			return errLevels
		}
		if leaf.listField >= 0 && !n.repeated && n.repetition > 0 { // The null keeps the later values in their places.
			leaf.list = append(leaf.list, ",null"...)
		}
		if err := r.advanceLeaf(leaf, len("null")); err != nil {
			return err
		}
	}
	return nil
}

// readValue reads one occurrence of an element that is present.
func (r *parquetReader) readValue(n *parquetNode) error {
	switch n.shape {
	case shapeLeaf:
		return r.readLeaf(n)
	case shapeWrapper:
		return r.readNode(n.children[0])
	case shapeEntry:
		return r.readEntry(n)
	case shapeObject:
	}
	r.writeJSON("{")
	for i, child := range n.children {
		if r.nested > 0 {
			if i > 0 {
				r.json = append(r.json, ',')
			}
			r.json, r.rowBytes = append(appendJSONString(r.json, child.name), ':'), r.rowBytes+len(child.name)+len(`{"":}`)
		}
		if err := r.readNode(child); err != nil {
			return err
		}
	}
	r.writeJSON("}")
	return nil
}

// readEntry appends a map's key and value to r.json. It need not check r.nested, because a map is always part of a column that
// is written as JSON.
func (r *parquetReader) readEntry(n *parquetNode) error {
	start := len(r.json)
	if err := r.readNode(n.children[0]); err != nil {
		return err
	}
	if key := string(r.json[start:]); !strings.HasPrefix(key, `"`) {
		r.json = appendJSONString(r.json[:start], key)
	}
	if r.writeJSON(":"); len(n.children) == 1 {
		r.writeJSON("null")
		return nil
	}
	return r.readNode(n.children[1])
}

func (r *parquetReader) readLeaf(n *parquetNode) error {
	if n.column.Done || n.column.Definition != n.definition {
		return errLevels
	}
	if len(n.column.Value) > n.maxBytes {
		return n.wrapError(limit.ValueError())
	}
	text := n.typ.format(n.column.Value)
	if n.field >= 0 && !n.repeated && text != "" {
		r.row.Fields[n.field], r.row.Types[n.field] = text, n.typ.kind
	}
	if r.nested > 0 {
		r.json = n.typ.appendJSON(r.json, text)
	}
	if n.listField >= 0 {
		n.list = n.typ.appendJSON(append(n.list, ','), text)
	}
	return r.advanceLeaf(n, len(text))
}

// advanceLeaf moves past an entry whose text has the given length, and enforces the limit on the size of a row.
func (r *parquetReader) advanceLeaf(n *parquetNode, length int) error {
	if r.rowBytes += length + 1; r.rowBytes > limit.Value || len(r.json) > limit.Value {
		return n.wrapError(limit.ValueError())
	}
	if err := n.column.Advance(); err != nil {
		return n.wrapError(err)
	}
	return nil
}

// writeJSON appends text to r.json if a nested value is being assembled, and otherwise does nothing.
func (r *parquetReader) writeJSON(text string) {
	if r.nested > 0 {
		r.json = append(r.json, text...)
	}
}

func (n *parquetNode) wrapError(err error) error { return fmt.Errorf("column %.200s: %w", n.path, err) }
