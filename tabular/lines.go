package tabular

import (
	"bufio"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"strings"
)

// maxRecord bounds a record, which may span lines, in bytes.
const maxRecord = 64 << 10

const badQuote = "has a quote that is open or misplaced"

// recordReader splits text into records: a line, or more if a quoted field spans
// them. Unlike encoding/csv it bounds them: a quote that is never closed spoils its
// own line and not the rest of the file.
type recordReader struct {
	in        *bufio.Reader
	separator rune
	ahead     []physicalLine // read while looking for a closing quote
	line      int64
}

type physicalLine struct {
	text    string
	tooLong bool // text is only its beginning
}

func newRecordReader(r io.Reader, separator rune) *recordReader {
	return &recordReader{in: bufio.NewReaderSize(r, maxRecord), separator: separator}
}

// next returns io.EOF after the last record. Empty lines are skipped.
func (r *recordReader) next() (Row, error) {
	for {
		first, err := r.take()
		if err != nil {
			return Row{}, err
		}
		if first.text == "" {
			continue
		}
		rec := Row{Line: r.line, Last: r.line, Raw: first.text}
		switch {
		case first.tooLong:
			rec.Bad = fmt.Sprintf("is longer than %d bytes", maxRecord)
		case !strings.Contains(first.text, `"`):
			rec.Fields = strings.Split(first.text, string(r.separator))
		default:
			if err := r.quoted(&rec); err != nil {
				return Row{}, err
			}
		}
		return rec, nil
	}
}

// quoted reads a record with quotes, which goes on in the next lines as long as a
// quote is open. If no end makes it well formed, its first line is bad by itself.
func (r *recordReader) quoted(rec *Row) error {
	text, lines := []byte(rec.Raw), 0
	for open := quotes(rec.Raw); open%2 == 1; {
		more, err := r.peek(lines)
		if errors.Is(err, io.EOF) {
			more, err = physicalLine{tooLong: true}, nil // as good as one that has no room
		}
		if err != nil {
			return err
		}
		if more.tooLong || len(text)+1+len(more.text) > maxRecord {
			rec.Bad = badQuote
			return nil
		}
		text = append(append(text, '\n'), more.text...)
		open += quotes(more.text)
		lines++
	}
	fields, ok := r.parse(string(text))
	if !ok {
		rec.Bad = badQuote
		return nil
	}
	rec.Raw, rec.Fields = string(text), fields
	r.ahead = r.ahead[lines:]
	r.line += int64(lines)
	rec.Last = r.line
	return nil
}

func quotes(s string) int { return strings.Count(s, `"`) }

// parse returns false if text is not exactly one record. Blanks between a separator
// and a quote are left out if that makes it one.
func (r *recordReader) parse(text string) ([]string, bool) {
	for _, trim := range []bool{false, r.separator != '\t'} {
		c := csv.NewReader(strings.NewReader(text))
		c.FieldsPerRecord, c.Comma, c.TrimLeadingSpace = -1, r.separator, trim
		fields, err := c.Read()
		if err != nil {
			continue
		}
		if _, err = c.Read(); errors.Is(err, io.EOF) {
			return fields, true
		}
	}
	return nil, false
}

// take returns the next line and counts it.
func (r *recordReader) take() (physicalLine, error) {
	l, err := r.peek(0)
	if err != nil {
		return l, err
	}
	r.ahead = r.ahead[1:]
	r.line++
	return l, nil
}

// peek returns the line that comes i lines after the next one.
func (r *recordReader) peek(i int) (physicalLine, error) {
	for len(r.ahead) <= i {
		l, err := r.read()
		if err != nil {
			return l, err
		}
		r.ahead = append(r.ahead, l)
	}
	return r.ahead[i], nil
}

// read returns the next line of the input without its end. Of one that is too
// long it keeps the beginning.
func (r *recordReader) read() (physicalLine, error) {
	text, err := r.in.ReadSlice('\n')
	l := physicalLine{text: string(text)}
	for errors.Is(err, bufio.ErrBufferFull) {
		l.tooLong = true
		_, err = r.in.ReadSlice('\n')
	}
	if errors.Is(err, io.EOF) && len(l.text) > 0 {
		err = nil
	}
	if err != nil {
		return physicalLine{}, err
	}
	l.text = strings.TrimSuffix(strings.TrimSuffix(l.text, "\n"), "\r")
	return l, nil
}
