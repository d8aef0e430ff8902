package source

import (
	"crypto/sha256"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/tabular"
)

// sampledRows is the number of rows at the start of a page by which two pages are checked for an overlap.
const sampledRows = 1000

type digest [sha256.Size]byte

// rowSummary describes the rows of a page without the envelope around them, which may contain a timestamp.
type rowSummary struct {
	count  int
	digest digest   // The hash of all rows.
	sample []digest // The hash of each of the first sampledRows rows.
}

// overlaps reports whether the samples of the two pages have a row in common.
func (s rowSummary) overlaps(other rowSummary) bool {
	return slices.ContainsFunc(s.sample, func(row digest) bool { return slices.Contains(other.sample, row) })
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

// hashRows counts and hashes the items of the list at the path list. It ignores empty values and the values of the XML envelope.
func (p *httpSource) hashRows(r response, list string) (rowSummary, error) {
	var summary rowSummary
	envelope, pageHash := findEnvelope(r), sha256.New()
	err := p.scanRows(r, list, nil, func(t *tabular.Table, row tabular.Row) {
		var cells []string
		for i, value := range row.Fields[:min(len(row.Fields), len(t.Header))] {
			if outer, _, nested := strings.Cut(t.Header[i], "."); value != "" && (!nested || !slices.Contains(envelope, outer)) {
				cells = append(cells, t.Header[i]+"\x00"+value)
			}
		}
		if row.Bad != "" {
			cells = append(cells, row.Raw)
		}
		slices.Sort(cells) // A server may write the members of an object in any order.
		sum := digest(sha256.Sum256([]byte(strings.Join(cells, "\x00"))))
		pageHash.Write(sum[:])
		if summary.count++; summary.count <= sampledRows {
			summary.sample = append(summary.sample, sum)
		}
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
