package tabular

import (
	"bufio"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"strings"
)

// errAbsent says that a document has nothing at a path.
var errAbsent = errors.New("has nothing called")

// descend reads up to the value at a path such as data.orders.
func descend(d *json.Decoder, path string) error {
	if start, err := d.Token(); err != nil {
		return errOr(err, io.ErrUnexpectedEOF)
	} else if start != json.Delim('{') {
		return fmt.Errorf("%w %s", errAbsent, path)
	}
	var others []string
	for {
		token, err := d.Token()
		if err != nil {
			return errOr(err, io.ErrUnexpectedEOF)
		}
		name, more := token.(string)
		if !more {
			return fmt.Errorf("%w %s, but: %s", errAbsent, path, strings.Join(others[:min(len(others), 20)], ", "))
		}
		if path == name { // which may have points in it, as @odata.nextLink
			return nil
		}
		if below, ok := strings.CutPrefix(path, name+"."); ok {
			return descend(d, below)
		}
		others = append(others, name)
		if err := d.Decode(new(json.RawMessage)); err != nil {
			return err
		}
	}
}

// Find returns the value at a path of JSON, such as meta.next, or in the first element of XML with
// that name; "" if there is none.
func Find(in io.Reader, path string) (string, error) {
	decoded, err := newDecoding(bufio.NewReaderSize(in, maxRecord), "")
	if err != nil {
		return "", err
	}
	text := bufio.NewReader(decoded)
	if head, _ := text.Peek(512); strings.HasPrefix(Trim(string(head)), "<") { // an error comes again
		return findElement(newXMLDecoder(text), lastName(path))
	}
	d := json.NewDecoder(text)
	var raw json.RawMessage
	if err = descend(d, path); err == nil {
		err = d.Decode(&raw)
	}
	if errors.Is(err, errAbsent) {
		return "", nil
	}
	return cell(raw), err
}

func findElement(d *xml.Decoder, name string) (string, error) {
	for {
		token, err := d.Token()
		if err != nil {
			return "", errOr(err, nil)
		}
		if start, ok := token.(xml.StartElement); ok && start.Name.Local == name {
			var text string
			err := d.DecodeElement(&text, &start)
			return strings.TrimSpace(text), err
		}
	}
}
