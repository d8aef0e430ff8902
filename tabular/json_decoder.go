package tabular

import (
	"encoding/json"
	"errors"
	"io"
	"strings"

	"github.com/xpd-platform/xpd/tabular/internal/limit"
)

// jsonDecoder reads a stream of JSON and enforces the limits on depth and size.
type jsonDecoder struct {
	decoder *json.Decoder
	input   *boundedReader
	depth   int // number of open objects and lists
}

func newJSONDecoder(text io.Reader) *jsonDecoder {
	input := &boundedReader{in: text}
	d := json.NewDecoder(input)
	d.UseNumber()
	return &jsonDecoder{decoder: d, input: input}
}

// allowValue lets the decoder read one more value of the maximum size.
func (d *jsonDecoder) allowValue() { d.input.end = d.decoder.InputOffset() + limit.Value }

// readToken returns the next token. It returns io.EOF only between two documents.
func (d *jsonDecoder) readToken() (json.Token, error) {
	d.allowValue()
	token, err := d.decoder.Token()
	if err != nil {
		return nil, d.translateError(err)
	}
	switch token {
	case json.Delim('{'), json.Delim('['):
		if d.depth++; d.depth > limit.Depth {
			return nil, limit.DepthError()
		}
	case json.Delim('}'), json.Delim(']'):
		d.depth--
	}
	return token, nil
}

// hasMore reports whether the open object or list has another element. After an error it returns
// false, and the next readToken returns the error.
func (d *jsonDecoder) hasMore() bool {
	d.allowValue()
	return d.decoder.More()
}

// readValue returns the text of the next value. It returns io.EOF only between two documents.
func (d *jsonDecoder) readValue() (string, error) {
	d.allowValue()
	var raw json.RawMessage
	if err := d.decoder.Decode(&raw); err != nil {
		return "", d.translateError(err)
	}
	text := string(raw)
	return text, checkDepth(text, d.depth)
}

// skipValue skips the next value, whatever its size.
func (d *jsonDecoder) skipValue() error {
	depth := d.depth
	if _, err := d.readToken(); err != nil {
		return err
	}
	return d.skipTo(depth)
}

// skipTo reads until only depth objects and lists are open.
func (d *jsonDecoder) skipTo(depth int) error {
	for d.depth > depth {
		if _, err := d.readToken(); err != nil {
			return err
		}
	}
	return nil
}

// translateError turns an io.EOF inside a document into io.ErrUnexpectedEOF, and the decoder's depth error into a limit error.
func (d *jsonDecoder) translateError(err error) error {
	if errors.Is(err, io.EOF) && d.depth > 0 {
		return io.ErrUnexpectedEOF
	}
	if _, ok := errors.AsType[*json.SyntaxError](err); ok && strings.Contains(err.Error(), "exceeded max depth") {
		return limit.DepthError()
	}
	return err
}

// checkDepth returns an error if text, which is already nested depth levels deep, exceeds the nesting limit. The text need
// not be valid JSON.
func checkDepth(text string, depth int) error {
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '"':
			i += stringLength(text[i:]) - 1
		case '{', '[':
			if depth++; depth > limit.Depth {
				return limit.DepthError()
			}
		case '}', ']':
			depth--
		}
	}
	return nil
}

// stringLength returns the length of the JSON string at the start of text, with its quotes.
func stringLength(text string) int {
	for i := 1; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case '"':
			return i + 1
		}
	}
	return len(text)
}

// valueLength returns the length of the valid JSON value at the start of text.
func valueLength(text string) int {
	switch text[0] {
	case '"':
		return stringLength(text)
	case '{', '[':
	default:
		if i := strings.IndexAny(text, ",]} \t\r\n"); i >= 0 {
			return i
		}
		return len(text)
	}
	for i, depth := 0, 0; i < len(text); i++ {
		switch text[i] {
		case '"':
			i += stringLength(text[i:]) - 1
		case '{', '[':
			depth++
		case '}', ']':
			if depth--; depth == 0 {
				return i + 1
			}
		}
	}
	return len(text)
}

// cutValue splits off the next name or value inside a valid JSON object or list. The text starts
// after the opening bracket or after the previous value. At the closing bracket, value is empty.
func cutValue(text string) (value, rest string) {
	for text != "" && (text[0] <= ' ' || text[0] == ',' || text[0] == ':') {
		text = text[1:]
	}
	if text == "" || text[0] == '}' || text[0] == ']' {
		return "", ""
	}
	n := valueLength(text)
	return text[:n], text[n:]
}

// cellOfJSON returns a valid JSON value as a CSV file would hold it. The result does not share
// memory with value, so that a caller who keeps the cell does not keep the row.
func cellOfJSON(value string) string {
	switch {
	case value == "" || value == "null":
		return ""
	case value[0] != '"':
		return strings.Clone(value)
	case !strings.Contains(value, `\`):
		return strings.Clone(value[1 : len(value)-1])
	}
	var text string
	_ = json.Unmarshal([]byte(value), &text) // The value is a valid string.
	return text
}

// explainSyntax names the usual cause of a syntax error, as a suffix for the error's message.
func explainSyntax(err error) string {
	switch text := err.Error(); {
	case strings.Contains(text, "'N' looking for beginning"), strings.Contains(text, "'I' looking for beginning"):
		return "; JSON has no NaN or Infinity, so export such values as null"
	case strings.Contains(text, "']' looking for beginning"), strings.Contains(text, "'}' looking for beginning"):
		return "; remove the comma before the closing bracket"
	}
	return ""
}
