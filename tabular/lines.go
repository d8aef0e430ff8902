package tabular

import (
	"bufio"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/xpd-platform/xpd/tabular/internal/limit"
)

// maxRecord is the maximum size in bytes of a record, which may span several lines.
const maxRecord = 64 << 10

// badQuote is the Row.Bad text for a record whose quotes cannot be parsed.
const badQuote = "has an unclosed or misplaced quote"

// recordReader splits text into records. A record is one line, or several if a quoted field spans them. Unlike
// encoding/csv, it limits the size of a record, so an unclosed quote invalidates only its own line and not the rest of
// the file.
type recordReader struct {
	in        *bufio.Reader
	separator rune
	ahead     []physicalLine // lines that were read ahead in search of a closing quote
	line      int64          // number of the last consumed line, from 1
	maxLine   int            // longer lines are truncated and marked as tooLong
}

type physicalLine struct {
	text    string
	tooLong bool // text is truncated
}

func newRecordReader(r io.Reader, separator rune) *recordReader {
	return &recordReader{in: bufio.NewReaderSize(r, maxRecord), separator: separator, maxLine: maxRecord}
}

// next returns the next record, or io.EOF. It skips empty lines.
func (r *recordReader) next() (Row, error) {
	for range limit.EmptyRows + 1 {
		first, err := r.takeLine()
		if err != nil {
			return Row{}, err
		}
		// Each of several concatenated files can start with a byte order mark.
		if first.text = strings.TrimPrefix(first.text, "\ufeff"); first.text == "" {
			continue
		}
		rec := Row{Line: r.line, Last: r.line, Raw: first.text}
		switch {
		case first.tooLong:
			rec.Bad = fmt.Sprintf("is longer than %d bytes", maxRecord)
		case !strings.Contains(first.text, `"`):
			rec.Fields = strings.Split(first.text, string(r.separator))
		default:
			if err := r.readQuoted(&rec); err != nil {
				return Row{}, err
			}
		}
		return rec, nil
	}
	return Row{}, limit.EmptyRowsError()
}

// readQuoted completes a record that contains quotes, reading more lines while a quote is open. If the record is
// malformed, only its first line is marked as bad.
func (r *recordReader) readQuoted(rec *Row) error {
	text, lines := []byte(rec.Raw), 0
	for open := countQuotes(rec.Raw); open%2 == 1; {
		more, err := r.peekLine(lines)
		if errors.Is(err, io.EOF) {
			more, err = physicalLine{tooLong: true}, nil // Treat the end of the file like an oversized record.
		}
		if err != nil {
			return err
		}
		if more.tooLong || len(text)+1+len(more.text) > maxRecord {
			rec.Bad = badQuote
			return nil
		}
		text = append(append(text, '\n'), more.text...)
		open += countQuotes(more.text)
		lines++
	}
	fields, ok := r.parseFields(string(text))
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

func countQuotes(s string) int { return strings.Count(s, `"`) }

// parseFields splits text into fields, and returns false if text is not exactly one record. If necessary, it ignores
// spaces between a separator and a quote.
func (r *recordReader) parseFields(text string) ([]string, bool) {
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

// takeLine consumes the next line and increments the line number.
func (r *recordReader) takeLine() (physicalLine, error) {
	if len(r.ahead) == 0 {
		l, err := r.readLine()
		if err == nil {
			r.line++
		}
		return l, err
	}
	l := r.ahead[0]
	r.ahead = r.ahead[1:]
	r.line++
	return l, nil
}

// peekLine returns the line that comes i lines after the next line, without consuming anything.
func (r *recordReader) peekLine(i int) (physicalLine, error) {
	for len(r.ahead) <= i {
		l, err := r.readLine()
		if err != nil {
			return l, err
		}
		r.ahead = append(r.ahead, l)
	}
	return r.ahead[i], nil
}

// readLine reads a line from the input, without its line ending. An overlong line is truncated.
func (r *recordReader) readLine() (physicalLine, error) {
	text, err := r.in.ReadSlice('\n')
	l := physicalLine{text: string(text)}
	if errors.Is(err, bufio.ErrBufferFull) {
		l, err = r.readLongLine(l.text)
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

// readLongLine reads the rest of a line that is longer than the buffer.
func (r *recordReader) readLongLine(start string) (physicalLine, error) {
	var line strings.Builder
	line.WriteString(start)
	for size := len(start); ; {
		text, err := r.in.ReadSlice('\n')
		if size += len(text); size > limit.Value {
			return physicalLine{}, fmt.Errorf("line %d %w", r.line+int64(len(r.ahead))+1, limit.ValueError())
		}
		if size <= r.maxLine {
			line.Write(text)
		}
		if !errors.Is(err, bufio.ErrBufferFull) {
			return physicalLine{text: line.String(), tooLong: size > r.maxLine}, err
		}
	}
}
