package tabular

import (
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
)

// Limits on the columns that one element collects. A row that exceeds a limit is rejected.
const (
	maxElementNames = 1000
	maxElementBytes = 4 * maxRecord
)

// xmlReader reads each element with a given name as a row. The columns are the element's attributes and descendants,
// with dots between nested names. The row also gets the values that its ancestors had before the row began, such as
// order.id.
type xmlReader struct {
	in       *xmlDecoder
	name     string    // the local name of the row element
	open     []element // the elements that have started and not ended, outermost first
	rowDepth int       // depth of the open row element, or 0
	seen     []string  // the first few names of elements with values, for error messages
	last     int64     // the line number given to the previous row
}

// element is an open XML element, with the values that it has collected from its attributes and descendants.
type element struct {
	name        string
	line        int64
	text        []byte
	hasChildren bool
	hasRows     bool // the element contains rows, so its values are not passed to its parent
	object           // the values collected so far, by relative name

	attributes int  // number of leading names that are attributes
	bytes      int  // total length of the names and values
	overflow   bool // values were dropped, because the element exceeds a size or column limit
}

// xmlEncodingPattern matches an XML declaration with an encoding that cannot be detected from the bytes.
var xmlEncodingPattern = regexp.MustCompile(`^<\?xml[^>]*encoding=["']([^"'Uu][^"']*)["']`)

func (t *Table) openXML(text io.Reader, o Options) error {
	x := &xmlReader{in: newXMLDecoder(text), name: localName(o.Rows)}
	err := t.openObjects(x.read, o)
	if errors.Is(err, ErrNoRows) {
		if len(x.seen) == 0 { // Package feed/convert recognizes a document without values by the suffix "and no values".
			return fmt.Errorf("%w: the document has no element %s and no values", err, x.name)
		}
		return fmt.Errorf("%w: the document has no element %s; the elements with values include: %s", err, x.name, strings.Join(x.seen, ", "))
	}
	return err
}

// localName returns an element's name without its ancestors and namespace prefix.
func localName(path string) string { return path[strings.LastIndexAny(path, "/:")+1:] }

func (x *xmlReader) read() (object, error) {
	for {
		token, err := x.in.Token()
		if err != nil {
			return object{}, err
		}
		switch token := token.(type) {
		case xml.StartElement:
			if err := x.startElement(token); err != nil {
				return object{}, err
			}
		case xml.CharData:
			if n := len(x.open); n > 0 && !x.open[n-1].hasChildren {
				x.open[n-1].appendText(token)
			}
		case xml.EndElement:
			if o, isRow, err := x.endElement(); isRow || err != nil {
				return o, err
			}
		}
	}
}

func (x *xmlReader) startElement(start xml.StartElement) error {
	e := element{name: start.Name.Local, line: x.in.line()}
	switch n := len(x.open); {
	case n == 0 && strings.EqualFold(e.name, "html"):
		return errors.New("is a web page, such as a sign-in page, instead of data")
	case n > 0:
		x.open[n-1].hasChildren = true
	}
	e.addAttributes(start.Attr)
	if x.open = append(x.open, e); x.rowDepth == 0 && strings.EqualFold(e.name, x.name) {
		x.rowDepth = len(x.open)
	}
	return nil
}

// addValue records a value. The values of a repeated name are joined with newlines.
func (e *element) addValue(name, value string) {
	if e.overflow {
		return
	}
	i := slices.Index(e.names, name)
	if i >= 0 && i < e.attributes { // A child element takes the name, and the attribute becomes @name.
		e.names[i], i = "@"+name, -1
	}
	if e.bytes += len(value) + 1; i < 0 {
		e.bytes += len(name)
	}
	switch {
	case e.bytes > maxElementBytes, i < 0 && len(e.names) == maxElementNames, i >= 0 && len(e.values[i]) > maxRecord:
		e.overflow = true
	case i >= 0:
		e.values[i] += "\n" + value
	default:
		e.names, e.values = append(e.names, name), append(e.values, value)
	}
}

// addAttributes adds attributes by their local names. If an element has both type and xsi:type, xsi:type becomes @type.
func (e *element) addAttributes(attrs []xml.Attr) {
	for _, a := range attrs {
		if a.Name.Space == "xmlns" || a.Name.Local == "xmlns" || a.Name.Local == "nil" {
			continue
		}
		name := a.Name.Local
		if a.Name.Space != "" && slices.ContainsFunc(attrs, func(b xml.Attr) bool { return b.Name == xml.Name{Local: name} }) {
			name = "@" + name
		}
		e.addValue(name, a.Value)
	}
	e.attributes = len(e.names)
}

func (e *element) appendText(text []byte) {
	if len(e.text)+len(text) > maxElementBytes {
		e.overflow = e.overflow || len(bytes.TrimSpace(text)) > 0
		return
	}
	e.text = append(e.text, text...)
}

// endElement closes the innermost element. If that is a row element, endElement returns the row and isRow is true.
func (x *xmlReader) endElement() (_ object, isRow bool, err error) {
	depth := len(x.open)
	e := x.open[depth-1]
	x.open = x.open[:depth-1]
	if len(e.names) > 0 && len(x.seen) < 10 && !slices.Contains(x.seen, e.name) {
		x.seen = append(x.seen, e.name)
	}
	switch {
	case depth == x.rowDepth:
		x.rowDepth = 0
		return x.buildRow(e), true, nil
	case e.name == "Fault" && depth == 3 && x.open[0].name == "Envelope":
		return object{}, false, fmt.Errorf("is a SOAP fault: %.300s", strings.Join(e.values, " "))
	case depth == 1:
		return object{}, false, nil
	}
	outer := &x.open[depth-2]
	if !e.hasChildren {
		outer.addValue(e.name, strings.TrimSpace(string(e.text)))
	}
	if !e.hasRows {
		outer.addColumnsOf(&e)
	}
	return object{}, false, nil
}

// addColumnsOf adds the columns of another element, prefixed with that element's name.
func (e *element) addColumnsOf(other *element) {
	for i := 0; i < len(other.names) && !e.overflow; i++ {
		e.addValue(other.name+"."+other.names[i], other.values[i])
	}
	e.overflow = e.overflow || other.overflow
}

// buildRow turns the finished row element e into a row, adds the values of its open ancestors, and marks those ancestors as
// containing rows.
func (x *xmlReader) buildRow(e element) object {
	if !e.hasChildren && len(e.text) > 0 {
		e.addValue(e.name, strings.TrimSpace(string(e.text)))
	}
	for i := range x.open {
		outer := &x.open[i]
		outer.hasRows = true
		e.addColumnsOf(outer)
	}
	// Rows that share a line are numbered consecutively, because the position identifies a row.
	x.last = max(e.line, x.last+1)
	e.Line, e.Last, e.Raw = x.last, max(x.last, x.in.line()), strings.Join(e.values, ",")
	if len(e.Raw) > maxRecord || e.overflow {
		e.Raw = strings.Clone(e.Raw[:min(len(e.Raw), 1000)])
		e.Bad = fmt.Sprintf("is longer than %d bytes or has more than %d columns, including the values of the enclosing elements", maxRecord, maxElementNames)
	}
	return e.object
}
