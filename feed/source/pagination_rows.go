package source

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/tabular"
)

type digest [sha256.Size]byte

func (d digest) shorten() uint64 { return binary.BigEndian.Uint64(d[:]) }

// rowSummary describes the rows of a page without the envelope around them, which may contain a timestamp.
type rowSummary struct {
	count  int
	digest digest   // The hash of all rows.
	hashes []uint64 // The hash of each row, if the rows can be read without the feed's columns.
}

// overlaps reports whether the two pages have a row in common.
func (s rowSummary) overlaps(other rowSummary) bool {
	counts := countRows(other.hashes)
	return slices.ContainsFunc(s.hashes, func(row uint64) bool { return counts[row] > 0 })
}

// summarizeRows counts and hashes the rows of a page. It counts the items of the outermost list, as the server does. If the
// feed loads the line items of orders, a page therefore has as many rows as orders.
func (p *httpSource) summarizeRows(r response) (rowSummary, error) {
	lines, err := p.o.Count(r.open())
	if err != nil {
		return rowSummary{}, err
	}
	list := p.findOuterList(r)
	summary, err := p.hashRows(r, list)
	if list != p.o.Feed.Read.Rows {
		return summary, err
	}
	if summary.count == 0 || err != nil { // Count knows the feed's columns, and can therefore read more layouts.
		sum := sha256.New()
		if _, err := io.Copy(sum, r.open()); err != nil {
			return rowSummary{}, err
		}
		summary = rowSummary{digest: digest(sum.Sum(nil))}
	}
	summary.count = lines
	return summary, nil
}

// findOuterList returns the path of the first JSON list on the way to read.rows.
func (p *httpSource) findOuterList(r response) string {
	path := p.o.Feed.Read.Rows
	switch findOpener(r) {
	case '[':
		return ""
	case '{':
		for i, c := range path {
			if c != '.' {
				continue
			}
			if t, err := p.openRows(r, path[:i], nil); err == nil {
				_ = t.Close() // The table was only read.
				return path[:i]
			}
		}
	}
	return path
}

// openRows opens the list at the path list as a table. The table has the extraColumns even if no item has them.
func (p *httpSource) openRows(r response, list string, extraColumns []string) (*tabular.Table, error) {
	read := p.o.Feed.Read
	return tabular.Open(r.open(), tabular.Options{
		Rows: list, Later: extraColumns, Sheet: read.Sheet, Separator: read.Separator, Encoding: read.Encoding, Canceled: p.canceled,
		ColumnNames: read.ColumnNames, TempDir: p.o.Dir,
	})
}

// scanRows calls visit for each item of the list at a path. The table has the extraColumns even if no item has them.
func (p *httpSource) scanRows(r response, list string, extraColumns []string, visit func(*tabular.Table, tabular.Row)) error {
	t, err := p.openRows(r, list, extraColumns)
	return visitRows(t, err, visit)
}

// visitRows calls visit for each row of t, and closes t. err is the result of opening t.
func visitRows(t *tabular.Table, err error, visit func(*tabular.Table, tabular.Row)) error {
	if errors.Is(err, tabular.ErrNoRows) {
		return nil
	} else if err != nil {
		return err
	}
	defer t.Close()
	for {
		row, err := t.Next()
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		visit(t, row)
	}
}

type cell struct{ column, value string }

// scanCells calls visit with the cells of each item of the list at a path. It omits empty values, the values of the XML envelope and
// the volatile columns.
func (p *httpSource) scanCells(r response, list string, visit func(tabular.Row, []cell)) error {
	envelope := findEnvelope(r)
	return p.scanRows(r, list, nil, func(t *tabular.Table, row tabular.Row) {
		var cells []cell
		for i, value := range row.Fields[:min(len(row.Fields), len(t.Header))] {
			outer, _, nested := strings.Cut(t.Header[i], ".")
			if value != "" && (!nested || !slices.Contains(envelope, outer)) && !p.volatile[t.Header[i]] {
				cells = append(cells, cell{t.Header[i], value})
			}
		}
		visit(row, cells)
	})
}

// hashRows counts and hashes the items of the list at the path list.
func (p *httpSource) hashRows(r response, list string) (rowSummary, error) {
	var summary rowSummary
	pageHash := sha256.New()
	err := p.scanCells(r, list, func(row tabular.Row, cells []cell) {
		var texts []string
		for _, c := range cells {
			texts = append(texts, c.column+"\x00"+c.value)
		}
		if row.Bad != "" {
			texts = append(texts, row.Raw)
		}
		slices.Sort(texts) // A server may write the members of an object in any order.
		sum := digest(sha256.Sum256([]byte(strings.Join(texts, "\x00"))))
		pageHash.Write(sum[:])
		summary.count, summary.hashes = summary.count+1, append(summary.hashes, sum.shorten())
	})
	summary.digest = digest(pageHash.Sum(nil))
	return summary, err
}

// findLastRowCursor returns a field of the last item of a list, or "" if the list is empty.
func (p *httpSource) findLastRowCursor(r response, list, field string) (cursor string, err error) {
	var rows int
	err = p.scanRows(r, list, []string{field}, func(t *tabular.Table, row tabular.Row) {
		rows, cursor = rows+1, ""
		if i, err := t.Column(field); err == nil && i < len(row.Fields) {
			cursor = row.Fields[i]
		}
	})
	if err != nil {
		return "", fmt.Errorf("look for %s: %w", p.from.Next, err)
	}
	if rows == 0 { // An XML element that does not exist also gives no rows.
		if rows, err = p.o.Count(r.open()); err != nil {
			return "", err
		}
	}
	if rows > 0 && cursor == "" {
		return "", fmt.Errorf("the page has rows, but no cursor at %s: correct from.next", p.from.Next)
	}
	return cursor, nil
}

// findOpener returns the first character of a JSON or XML page, and 0 for any other page.
func findOpener(r response) byte {
	var head [512]byte
	n, _ := r.body.ReadAt(head[:], 0) // A short page ends with io.EOF.
	for _, c := range head[:n] {
		switch c {
		case '{', '[', '<':
			return c
		case ' ', '\t', '\r', '\n', 0, 0xef, 0xbb, 0xbf, 0xfe, 0xff: // White space, byte order marks and halves of UTF-16.
		default:
			return 0
		}
	}
	return 0
}

// findEnvelope returns the XML elements that describe the response and not its rows: the root, and in SOAP the body
// and the body's first child. Each row has columns for the values of these elements.
func findEnvelope(r response) (names []string) {
	if findOpener(r) != '<' {
		return nil
	}
	d := xml.NewDecoder(io.LimitReader(r.open(), 1<<20))
	d.CharsetReader = func(_ string, in io.Reader) (io.Reader, error) { return in, nil } // Only the names matter.
	for {
		token, err := d.Token()
		if err != nil {
			return names
		}
		start, ok := token.(xml.StartElement)
		switch {
		case !ok:
		case len(names) == 0 && start.Name.Local == "Envelope", len(names) == 1 && start.Name.Local == "Body":
			names = append(names, start.Name.Local)
		case len(names) != 1:
			return append(names, start.Name.Local)
		}
	}
}
