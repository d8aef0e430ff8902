package tabular

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

// sampleObjects are read to learn which columns there are: an object leaves out what
// it does not have.
const sampleObjects = 1000

const notObject = "is no JSON object"

// objectReader reads objects as rows, whose columns are the names in them.
type objectReader struct {
	read   func() (object, error)
	places map[string]int
	names  []string
	sample []object // read already
	err    error    // what came after them
}

// object is one with its names in their order.
type object struct {
	Row

	names, values []string
}

type jsonReader struct {
	lines  *recordReader // of JSON lines
	values *json.Decoder // or of an array, or of objects that span lines
	array  bool
	line   int64
	whole  []string // see Options.Objects
}

// openJSON reads JSON lines, an array of objects, or objects one after the other.
func (t *Table) openJSON(text *bufio.Reader, head string, o Options) error {
	r := &jsonReader{whole: o.Objects}
	first, _, _ := strings.Cut(strings.TrimSpace(head), "\n")
	switch {
	case strings.HasPrefix(first, "[") || o.Rows != "":
		r.values, r.array = json.NewDecoder(text), true
		if o.Rows != "" {
			if err := descend(r.values, o.Rows); err != nil {
				return err
			}
		}
		switch start, err := r.values.Token(); {
		case err != nil:
			return errOr(err, io.ErrUnexpectedEOF)
		case start == nil:
			return fmt.Errorf("%w: %s is null", ErrNoRows, o.Rows)
		case start != json.Delim('['):
			return fmt.Errorf("has no list at %s", o.Rows)
		}
	case json.Valid([]byte(first)):
		r.lines = newRecordReader(text, ',')
	default:
		r.values = json.NewDecoder(text)
	}
	return t.openObjects(r.read, o)
}

// openObjects learns the header from the first of them.
func (t *Table) openObjects(read func() (object, error), o Options) error {
	r := &objectReader{read: read, places: map[string]int{}}
	for range sampleObjects {
		o, err := r.read()
		if err != nil {
			r.err = err
			break
		}
		r.learn(o.names)
		r.sample = append(r.sample, o)
	}
	switch {
	case len(r.sample) == 0:
		return errOr(r.err, ErrNoRows)
	case len(r.names) == 0:
		return fmt.Errorf("has no objects with values in them: %w", errOr(r.err, io.ErrUnexpectedEOF))
	}
	r.learn(o.Objects) // which may come later
	for _, name := range o.Later {
		if _, err := find(r.names, name); err != nil {
			r.learn([]string{name})
		}
	}
	t.Header, t.rows = r.names, r
	return nil
}

// learn adds the names that are no columns yet.
func (r *objectReader) learn(names []string) {
	for _, name := range names {
		if _, known := r.places[name]; !known {
			r.places[name] = len(r.names)
			r.names = append(r.names, name)
		}
	}
}

func errOr(err, other error) error {
	if err == nil || errors.Is(err, io.EOF) {
		return other
	}
	return err
}

func (r *objectReader) next() (Row, error) {
	var o object
	switch {
	case len(r.sample) > 0:
		o, r.sample = r.sample[0], r.sample[1:]
	case r.err != nil:
		return Row{}, r.err
	default:
		var err error
		if o, err = r.read(); err != nil {
			return Row{}, err
		}
	}
	if o.Bad != "" {
		return o.Row, nil
	}
	o.Fields = make([]string, len(r.names))
	for i, name := range o.names {
		if place, known := r.places[name]; known {
			o.Fields[place] = o.values[i]
		}
	}
	return o.Row, nil
}

// read returns the next object. A line that holds none is bad by itself; elsewhere
// nobody knows where the next object begins.
func (r *jsonReader) read() (object, error) {
	if r.lines != nil {
		l, err := r.lines.take()
		if err != nil {
			return object{}, err
		}
		o := object{Row: Row{Line: r.lines.line, Last: r.lines.line, Raw: l.text}}
		if strings.TrimSpace(l.text) != "" && (l.tooLong || o.parse([]byte(l.text), r.whole) != nil) {
			o.Bad = notObject
		}
		return o, nil
	}
	if r.array && !r.values.More() {
		if _, err := r.values.Token(); err != nil { // the closing bracket, if the file is whole
			return object{}, errOr(err, io.ErrUnexpectedEOF)
		}
		return object{}, io.EOF
	}
	var raw json.RawMessage
	if err := r.values.Decode(&raw); err != nil {
		if _, wrong := errors.AsType[*json.SyntaxError](err); wrong {
			err = fmt.Errorf("object %d is no JSON: %w", r.line+1, err)
		} else if r.array {
			err = errOr(err, io.ErrUnexpectedEOF)
		}
		return object{}, err
	}
	r.line++
	o := object{Row: Row{Line: r.line, Last: r.line, Raw: string(raw)}}
	if o.parse(raw, r.whole) != nil {
		o.Bad = notObject
	}
	return o, nil
}

// parse takes in the members of an object; those of an inner one get its name and a
// point before theirs. An inner one of whole is a member, too.
func (o *object) parse(text []byte, whole []string) error {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	start, err := d.Token()
	if err != nil || start != json.Delim('{') {
		return errors.Join(err, errors.New(notObject))
	}
	if err := o.members(d, "", whole); err != nil {
		return err
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return errors.New("goes on after its end")
	}
	return nil
}

func (o *object) members(d *json.Decoder, prefix string, whole []string) error {
	for d.More() {
		name, err := d.Token()
		if err != nil {
			return err
		}
		full := prefix + fmt.Sprint(name)
		var raw json.RawMessage
		if err := d.Decode(&raw); err != nil {
			return err
		}
		if raw[0] == '{' {
			inner := json.NewDecoder(bytes.NewReader(raw))
			_, _ = inner.Token() // the bracket that was just seen
			if err := o.members(inner, full+".", whole); err != nil {
				return err
			}
			if !slices.Contains(whole, full) {
				continue
			}
		}
		if slices.Contains(o.names, full) {
			return fmt.Errorf("%s occurs twice", full)
		}
		o.names, o.values = append(o.names, full), append(o.values, cell(raw))
	}
	_, err := d.Token()
	return err
}

// cell returns a value as a CSV file would hold it.
func cell(raw json.RawMessage) string {
	var text string
	switch {
	case string(raw) == "null":
		return ""
	case json.Unmarshal(raw, &text) == nil:
		return text
	}
	return string(raw)
}
