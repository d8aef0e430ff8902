package tabular

import (
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
)

const maxDepth = 100

// xmlReader reads each element of one name as a row. Its columns are its attributes and the
// elements in it, with a point between the names of inner ones, and what the elements around it
// have said before it, such as order.id.
type xmlReader struct {
	in    *xml.Decoder
	name  string
	open  []element
	inRow int      // the depth of the row that is open; 0: none
	seen  []string // the first names of elements that have others in them
}

type element struct {
	name   string
	line   int64
	text   []byte
	parent bool
	rows   bool // were in it, to which alone it speaks
	object      // what it has said so far, by names below its own
}

// declared finds an encoding that cannot be seen from the bytes.
var declared = regexp.MustCompile(`^<\?xml[^>]*encoding=["']([^"'Uu][^"']*)["']`)

func newXMLDecoder(text io.Reader) *xml.Decoder {
	d := xml.NewDecoder(text)
	d.CharsetReader = func(_ string, in io.Reader) (io.Reader, error) { return in, nil } // it is UTF-8 by now
	return d
}

func (t *Table) openXML(text io.Reader, o Options) error {
	x := &xmlReader{in: newXMLDecoder(text), name: lastName(o.Rows)}
	err := t.openObjects(x.read, o)
	if errors.Is(err, ErrNoRows) {
		return fmt.Errorf("%w: it has no element %s, but: %s", err, x.name, strings.Join(x.seen, ", "))
	}
	return err
}

// lastName is that of an element without those around it, and without its namespace.
func lastName(path string) string { return path[strings.LastIndexAny(path, "/:")+1:] }

func (x *xmlReader) read() (object, error) {
	for {
		token, err := x.in.Token()
		if err != nil {
			return object{}, err
		}
		switch token := token.(type) {
		case xml.StartElement:
			if err := x.begin(token); err != nil {
				return object{}, err
			}
		case xml.CharData:
			if n := len(x.open); n > 0 && !x.open[n-1].parent && len(x.open[n-1].text) <= maxRecord {
				x.open[n-1].text = append(x.open[n-1].text, token...)
			}
		case xml.EndElement:
			if o, isRow, err := x.end(); isRow || err != nil {
				return o, err
			}
		}
	}
}

func (x *xmlReader) begin(start xml.StartElement) error {
	line, _ := x.in.InputPos()
	e := element{name: start.Name.Local, line: int64(line)}
	switch n := len(x.open); {
	case n == 0 && strings.EqualFold(e.name, "html"):
		return errors.New("is a web page, such as one to sign in, and no data")
	case n >= maxDepth:
		return fmt.Errorf("line %d: elements lie more than %d deep", line, maxDepth)
	case n > 0:
		x.open[n-1].parent = true
	}
	for _, a := range start.Attr {
		if a.Name.Space != "xmlns" && a.Name.Local != "xmlns" && a.Name.Local != "nil" {
			e.say(a.Name.Local, a.Value)
		}
	}
	if x.open = append(x.open, e); x.inRow == 0 && strings.EqualFold(e.name, x.name) {
		x.inRow = len(x.open)
	}
	return nil
}

// say notes a value. Those of a name that comes again follow the first, each on its line.
func (e *element) say(name, value string) {
	const most = 1000
	switch i := slices.Index(e.names, name); {
	case i >= 0 && len(e.values[i]) <= maxRecord:
		e.values[i] += "\n" + value
	case i < 0 && len(e.names) < most:
		e.names, e.values = append(e.names, name), append(e.values, value)
	}
}

func (x *xmlReader) end() (_ object, isRow bool, err error) {
	depth := len(x.open)
	e := x.open[depth-1]
	x.open = x.open[:depth-1]
	if len(e.names) > 0 && len(x.seen) < 10 && !slices.Contains(x.seen, e.name) {
		x.seen = append(x.seen, e.name)
	}
	switch {
	case depth == x.inRow:
		x.inRow = 0
		return x.row(e), true, nil
	case e.name == "Fault" && depth == 3 && x.open[0].name == "Envelope":
		return object{}, false, fmt.Errorf("is a fault of SOAP: %.300s", strings.Join(e.values, " "))
	case depth == 1:
		return object{}, false, nil
	}
	outer := &x.open[depth-2]
	if !e.parent {
		outer.say(e.name, strings.TrimSpace(string(e.text)))
	}
	for i, name := range e.names {
		if !e.rows {
			outer.say(e.name+"."+name, e.values[i])
		}
	}
	return object{}, false, nil
}

func (x *xmlReader) row(e element) object {
	if !e.parent && len(e.text) > 0 {
		e.say(e.name, strings.TrimSpace(string(e.text)))
	}
	for i := range x.open {
		outer := &x.open[i]
		outer.rows = true
		for i, name := range outer.names {
			e.say(outer.name+"."+name, outer.values[i])
		}
	}
	last, _ := x.in.InputPos()
	e.Line, e.Last, e.Raw = e.line, int64(last), strings.Join(e.values, ",")
	if len(e.Raw) > maxRecord {
		e.Raw, e.Bad = e.Raw[:1000], fmt.Sprintf("is longer than %d bytes", maxRecord)
	}
	return e.object
}
