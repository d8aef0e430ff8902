package tabular

import (
	"encoding/xml"
	"fmt"
	"io"
	"strings"

	"github.com/xpd-platform/xpd/tabular/internal/limit"
)

// maxAttributes bounds the attributes of one element.
const maxAttributes = 1000

// xmlDecoder returns the tokens of a UTF-8 document and enforces the limits on depth and size.
type xmlDecoder struct {
	decoder   *xml.Decoder
	input     *boundedReader
	tags      []int64 // the size of the start tag of each open element
	openBytes int64   // the sum of tags, which the decoder holds in memory
}

func newXMLDecoder(text io.Reader) *xmlDecoder {
	input := &boundedReader{in: text}
	d := xml.NewDecoder(input)
	d.CharsetReader = func(_ string, in io.Reader) (io.Reader, error) { return in, nil }
	return &xmlDecoder{decoder: d, input: input}
}

// Token returns the next token, or io.EOF at the end of the document.
func (d *xmlDecoder) Token() (xml.Token, error) {
	start := d.decoder.InputOffset()
	d.input.end = start + limit.Value - d.openBytes
	token, err := d.decoder.Token()
	if err != nil {
		return nil, err
	}
	switch token := token.(type) {
	case xml.StartElement:
		size := d.decoder.InputOffset() - start
		d.tags, d.openBytes = append(d.tags, size), d.openBytes+size
		if len(d.tags) > limit.Depth {
			return nil, fmt.Errorf("line %d %w", d.line(), limit.DepthError())
		}
		if len(token.Attr) > maxAttributes {
			return nil, &limit.Error{Name: "the attributes of an element", Value: fmt.Sprint(maxAttributes), Advice: "export fewer columns"}
		}
	case xml.EndElement:
		last := len(d.tags) - 1
		d.tags, d.openBytes = d.tags[:last], d.openBytes-d.tags[last]
	}
	return token, nil
}

func (d *xmlDecoder) line() int64 {
	line, _ := d.decoder.InputPos()
	return int64(line)
}

// readText reads to the end of the open element, and returns the element's text without the text of its children.
func (d *xmlDecoder) readText() (string, error) {
	var text strings.Builder
	for depth := len(d.tags); len(d.tags) >= depth; {
		token, err := d.Token()
		if err != nil {
			return "", errOr(err, io.ErrUnexpectedEOF)
		}
		if data, ok := token.(xml.CharData); ok && len(d.tags) == depth {
			if text.Write(data); text.Len() > limit.Value {
				return "", limit.ValueError()
			}
		}
	}
	return text.String(), nil
}

// eachChild calls visit for each child of the open element, and reads to the end of that element.
// If visit does not read the child, eachChild skips the child.
func (d *xmlDecoder) eachChild(visit func(xml.StartElement) error) error {
	for depth := len(d.tags); len(d.tags) >= depth; {
		token, err := d.Token()
		if err != nil {
			return errOr(err, io.ErrUnexpectedEOF)
		}
		if start, ok := token.(xml.StartElement); ok && len(d.tags) == depth+1 {
			if err := visit(start); err != nil {
				return err
			}
		}
	}
	return nil
}

// nextElement returns the next start tag with a local name, or io.EOF. An empty name matches every tag.
func (d *xmlDecoder) nextElement(name string) (xml.StartElement, error) {
	for {
		token, err := d.Token()
		if err != nil {
			return xml.StartElement{}, err
		}
		if start, ok := token.(xml.StartElement); ok && (name == "" || start.Name.Local == name) {
			return start, nil
		}
	}
}

// attributeOf returns the value of the attribute with a local name, or "".
func attributeOf(start xml.StartElement, name string) string {
	for _, a := range start.Attr {
		if a.Name.Local == name {
			return a.Value
		}
	}
	return ""
}
