package tabular

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode"
)

// Options say what is looked for, and what the caller knows better than the file
// shows.
type Options struct {
	Columns   []string // that the header has
	Later     []string // that may first come far down in JSON or XML, or never
	Objects   []string // names in JSON whose objects are columns by themselves, too, in every file
	Separator string   // of the fields; "": recognised
	Encoding  string   // such as windows-1252 or utf-16; "": recognised
	Sheet     string   // of a workbook; "": the first with the columns
	Rows      string   // where they are in JSON, such as data.orders; in XML the name of their element
}

// ErrNoRows is for a file that has not even a header.
var ErrNoRows = errors.New("is empty")

// Row is one row below the header.
type Row struct {
	Line   int64    // where it begins, from 1; the number of a row in a workbook or a JSON array
	Last   int64    // where it ends
	Raw    string   // as it is in the file
	Fields []string // none if it could not be read
	Bad    string   // why it could not be read
}

// Table is an open file past its header.
type Table struct {
	Header   []string
	Workbook bool // cells may hold the serial number of a time, if they lack its format
	Date1904 bool // which counts from 1904
	Typed    bool // numbers were numbers in the file, and have a point before their fraction

	rows      rowReader
	ahead     []Row // read before they were asked for
	blank     int64
	remarks   []string
	decoding  *decoding
	closeAll  []func() error
	firstLine int64
}

// rowReader returns io.EOF after the last row. Rows may be blank.
type rowReader interface {
	next() (Row, error)
}

// Next returns the next row that has something in it, and io.EOF after the last.
func (t *Table) Next() (Row, error) {
	if len(t.ahead) > 0 {
		r := t.ahead[0]
		t.ahead = t.ahead[1:]
		return r, nil
	}
	return t.read()
}

func (t *Table) read() (Row, error) {
	for {
		r, err := t.rows.next()
		if err != nil {
			return r, err
		}
		if r.Bad == "" && blank(r.Fields) {
			t.blank++
			continue
		}
		return r, nil
	}
}

// Peek returns the row that comes i rows after the next one, or io.EOF.
func (t *Table) Peek(i int) (Row, error) {
	for len(t.ahead) <= i {
		r, err := t.read()
		if err != nil {
			return Row{}, err
		}
		t.ahead = append(t.ahead, r)
	}
	return t.ahead[i], nil
}

// Column returns the place of the column called name: as it is written, or else in
// other letter case or with other blanks.
func (t *Table) Column(name string) (int, error) { return find(t.Header, name) }

// Remarks tell how the file was read so far, as far as it is not a plain one.
func (t *Table) Remarks() []string {
	all := slices.Clone(t.remarks)
	if t.decoding != nil && t.decoding.name != "" {
		all = append(all, "text is "+t.decoding.name)
	}
	if t.firstLine > 1 {
		all = append(all, fmt.Sprintf("the header is line %d", t.firstLine))
	}
	if t.blank > 0 {
		all = append(all, fmt.Sprintf("empty rows were skipped (%d)", t.blank))
	}
	return all
}

// Close lets go of the file.
func (t *Table) Close() error {
	var errs []error
	for _, c := range slices.Backward(t.closeAll) {
		errs = append(errs, c())
	}
	t.closeAll = nil
	return errors.Join(errs...)
}

func blank(fields []string) bool {
	return !slices.ContainsFunc(fields, func(f string) bool { return Trim(f) != "" })
}

// Trim cuts blanks off both ends, also those that no eye can see.
func Trim(s string) string {
	if s == "" || s[0] > ' ' && s[0] < 0x7f && s[len(s)-1] > ' ' && s[len(s)-1] < 0x7f {
		return s
	}
	return strings.TrimFunc(s, func(r rune) bool {
		return unicode.IsSpace(r) || r == '\ufeff' || r == '\u200b' || r == '\u2060' || r == 0
	})
}

// find returns the place of name in a header.
func find(header []string, name string) (int, error) {
	for _, form := range []func(string) string{nil, Trim, letters} {
		same := func(s string) bool { return s == name }
		if form != nil {
			same = func(s string) bool { return form(s) != "" && strings.EqualFold(form(s), form(name)) }
		}
		i := slices.IndexFunc(header, same)
		switch {
		case i < 0:
			continue
		case slices.ContainsFunc(header[i+1:], same):
			return 0, fmt.Errorf("the column %q occurs twice", name)
		}
		return i, nil
	}
	return 0, fmt.Errorf("there is no column %q, but: %s", name, strings.Join(header, ", "))
}

// letters returns what is left of "Assigned at" and assigned_at alike.
func letters(s string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsNumber(r) {
			return r
		}
		return -1
	}, s)
}

// headerRows is how many rows may come before the header, which has many in files
// that people make for people.
const headerRows = 30

// header is where a header seems to be.
type header struct {
	row   int // from 0
	found int // columns of those that are looked for
	width int
}

// findHeader looks for the first row with the most of the columns.
func findHeader(next func() (Row, error), columns []string) (header, error) {
	best := header{found: -1}
	for i := range headerRows {
		r, err := next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return best, err
		}
		h := header{row: i, width: len(r.Fields)}
		for _, c := range columns {
			if _, err := find(r.Fields, c); err == nil || strings.Contains(err.Error(), "twice") {
				h.found++
			}
		}
		if h.found > best.found {
			best = h
		}
		if h.found == len(columns) {
			break
		}
	}
	return best, nil
}
