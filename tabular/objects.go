package tabular

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/tabular/internal/limit"
)

// Limits on the sample of leading objects from which the header is inferred. One object is not enough, because objects
// can omit columns. The sample ends at whichever limit comes first.
const (
	sampleObjects = 1000
	sampleBytes   = 16 << 20
)

// objectReader converts objects to rows. The names in the objects become the columns.
type objectReader struct {
	read        func() (object, error)
	indexes     map[string]int // the index of each name in names
	names       []string
	bytes       int            // total length of names
	lateColumns map[string]int // indexes of the expected columns that are missing from the sample, by foldName
	sample      []object       // sampled objects that have not been returned yet
	err         error          // the error that ended the sample

	spellings       map[string]int // indexes of the columns that accept other spellings, by normalizeSpelling
	optionalColumns []int          // indexes of the optional columns (Options.Later), for which rows report Omitted
	missed          *missedValues
}

// object is a flattened JSON object or XML element, with its names in file order.
type object struct {
	Row

	names, values []string
	types         CellTypes // the type of each value; nil in XML
}

// size estimates the memory that the object occupies, in bytes.
func (o *object) size() int {
	size := len(o.Raw)
	for i, name := range o.names {
		size += len(name) + len(o.values[i]) + 2*stringOverhead
	}
	return size
}

// openObjects infers the header from a sample of the first objects.
func (t *Table) openObjects(read func() (object, error), o Options) error {
	r := &objectReader{read: read, indexes: map[string]int{}, lateColumns: map[string]int{}, missed: &t.missed}
	t.missed.isNeeded = o.Needed
	for bytes := 0; len(r.sample) < sampleObjects && bytes < sampleBytes; {
		next, err := r.read()
		if _, exceeded := errors.AsType[*limit.Error](err); exceeded {
			return err
		} else if err != nil {
			r.err = err
			break
		}
		if r.addColumns(next.names); len(r.names) > limit.Columns || r.bytes > limit.Value {
			return limit.ColumnsError()
		}
		r.sample, bytes = append(r.sample, next), bytes+next.size()
	}
	switch {
	case len(r.sample) == 0:
		return errOr(r.err, ErrNoRows)
	case len(r.names) == 0:
		return fmt.Errorf("contains no objects with values: %w", errOr(r.err, io.ErrUnexpectedEOF))
	}
	r.addColumns(o.Objects) // These columns may first occur after the sample.
	r.mergeSpellings(o)
	for _, name := range slices.Concat(o.Later, r.listNullColumns(o.Columns)) {
		if !hasColumn(r.names, name) {
			r.lateColumns[foldName(name)] = len(r.names)
			r.addColumns([]string{name})
		}
	}
	r.trackOmittedColumns(o.Later)
	t.Header, t.rows = r.names, r
	return nil
}

// foldName returns the same key for names that differ only in case, spaces and punctuation.
func foldName(name string) string { return strings.ToLower(keepAlphanumeric(name)) }

// addColumns adds the names that are not columns yet.
func (r *objectReader) addColumns(names []string) {
	for _, name := range names {
		if _, known := r.indexes[name]; !known {
			r.indexes[name] = len(r.names)
			r.names, r.bytes = append(r.names, name), r.bytes+len(name)
		}
	}
}

// errOr returns err, or fallback if err is nil or io.EOF.
func errOr(err, fallback error) error {
	if err == nil || errors.Is(err, io.EOF) {
		return fallback
	}
	return err
}

func (r *objectReader) next() (Row, error) {
	var o object
	switch {
	case len(r.sample) > 0:
		o, r.sample[0] = r.sample[0], object{}
		r.sample = r.sample[1:]
	case r.err != nil:
		return Row{}, r.err
	default:
		var err error
		if o, err = r.read(); err != nil {
			return Row{}, err
		}
	}
	if o.Bad != "" || len(o.names) == 0 {
		return o.Row, nil
	}
	o.Fields = make([]string, len(r.names))
	if o.types != nil {
		o.Types = make(CellTypes, len(r.names))
	}
	for i, name := range o.names {
		index, known := r.indexes[name]
		if !known {
			index, known = r.findSpelling(&o, name)
		}
		if !known && len(r.lateColumns) > 0 {
			index, known = r.lateColumns[foldName(name)]
		}
		if !known {
			r.missed.countValue(&o, i)
			continue
		}
		if o.Fields[index] = o.values[i]; o.types != nil {
			o.Types[index] = o.types[i]
		}
	}
	o.Omitted = r.findOmitted(o)
	return o.Row, nil
}
