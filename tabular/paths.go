package tabular

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
)

// errAbsent means that a document has no value at a path.
var errAbsent = errors.New("has no member named")

// cutPath returns the rest of a dotted path after the member name, and whether the path starts with that name. A name may
// contain dots, as @odata.nextLink does.
func cutPath(path, name string) (below string, ok bool) {
	if path == name {
		return "", true
	}
	return strings.CutPrefix(path, name+".")
}

// seekMember reads the open object up to the value of the member with which a path starts. It
// returns the member's name and the rest of the path.
func seekMember(d *jsonDecoder, path string) (name, below string, err error) {
	var others []string
	for {
		token, err := d.readToken()
		if err != nil {
			return "", "", err
		}
		name, more := token.(string)
		if !more {
			return "", "", fmt.Errorf("%w %s; the members are: %s", errAbsent, path, strings.Join(others, ", "))
		}
		if below, ok := cutPath(path, name); ok {
			return name, below, nil
		}
		if len(others) < 20 {
			others = append(others, fmt.Sprintf("%.100s", name))
		}
		if err := d.skipValue(); err != nil {
			return "", "", err
		}
	}
}

// seekPath reads up to the value at a path such as data.orders.
func seekPath(d *jsonDecoder, path string) error {
	for path != "" {
		start, err := d.readToken()
		if err != nil {
			return errOr(err, io.ErrUnexpectedEOF)
		} else if start != json.Delim('{') {
			return fmt.Errorf("%w %s", errAbsent, path)
		}
		if _, path, err = seekMember(d, path); err != nil {
			return err
		}
	}
	return nil
}

// Find returns the value at a JSON path, such as meta.next, or the text of the first XML element with that name. It
// returns "" if the document has no such value.
func Find(in io.Reader, path string) (string, error) {
	decoded, err := newCharsetReader(bufio.NewReaderSize(in, maxRecord), "")
	if err != nil {
		return "", err
	}
	text := bufio.NewReader(decoded)
	if head, _ := text.Peek(512); strings.HasPrefix(Trim(string(head)), "<") { // A later read reports any error.
		return findElement(newXMLDecoder(text), localName(path))
	}
	d := newJSONDecoder(text)
	var value string
	if err = seekPath(d, path); err == nil {
		value, err = d.readValue()
	}
	if errors.Is(err, errAbsent) {
		return "", nil
	}
	return cellOfJSON(value), err
}

// findElement returns the trimmed text of the next XML element with the given name, or "" if there is none.
func findElement(d *xmlDecoder, name string) (string, error) {
	if _, err := d.nextElement(name); err != nil {
		return "", errOr(err, nil)
	}
	text, err := d.readText()
	return strings.TrimSpace(text), err
}
