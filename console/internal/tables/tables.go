// Package tables adds sorting, pagination and download links to the tables of a rendered page, and writes tables as CSV
// and Excel files.
package tables

import (
	"bytes"
	"fmt"
	"html/template"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/html"
	"golang.org/x/net/html/atom"

	"github.com/xpd-platform/xpd/internal/words"
)

// Sorting, pagination and export are applied to every table in a page's rendered HTML. Pages therefore need no code for
// them, and a download matches what the user saw. Templates can use these attributes:
//
//	<table data-name="x">    the table's name in URLs and file names
//	<table data-rows="50">   the number of rows per page
//	<table data-plain>       leave the table unchanged; on a <th>, do not sort or export the column
//	<th data-header="Old">   the column's name in downloads, which must not change when the heading is reworded
//	<th data-more="Count">   export the <small> in the column's cells as an extra column with this name
//	<th data-columns="A|B">  export the column as these columns, from data-cells="1|2" on its cells
//	<td data-value="…">      the value to export and sort by, instead of the text; data-sort only sorts
//	<td class="number">      export the cell as a number if possible (also class="figure"); others stay text
const (
	SortParam     = "sort"     // table.column, or table.column.down
	RowsParam     = "rows"     // table.page
	DownloadParam = "download" // table.csv or table.xlsx
)

// Table is a parsed HTML table of a page.
type Table struct {
	Name  string
	node  *html.Node
	heads []*html.Node
	rows  []*html.Node
}

// Rewrite returns the page with each table replaced by the output of rewrite. Searching for the tags as text is
// safe, because user input is escaped.
func Rewrite(page []byte, rewrite func(out *bytes.Buffer, t Table) error) ([]byte, error) {
	const begin, end = "<table", "</table>"
	var out bytes.Buffer
	seen := map[string]bool{}
	for no := 1; ; no++ {
		from, to := bytes.Index(page, []byte(begin)), bytes.Index(page, []byte(end))
		if from < 0 || to < from {
			return append(out.Bytes(), page...), nil
		}
		out.Write(page[:from])
		text := page[from : to+len(end)]
		page = page[to+len(end):]
		nodes, err := html.ParseFragment(bytes.NewReader(text), &html.Node{Type: html.ElementNode, Data: "div", DataAtom: atom.Div})
		if err != nil {
			return nil, err
		}
		t := newTable(nodes[0])
		if len(nodes) > 1 || hasAttribute(t.node, "data-plain") || len(t.heads) == 0 || len(t.rows) == 0 {
			out.Write(text)
			continue
		}
		if t.Name == "" || seen[t.Name] {
			t.Name = fmt.Sprintf("%stable-%d", t.Name, no)
		}
		seen[t.Name] = true
		if err := rewrite(&out, t); err != nil {
			return nil, err
		}
	}
}

func newTable(n *html.Node) Table {
	t := Table{node: n, Name: strings.Map(func(r rune) rune {
		isLetter := r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z'
		isDigit := r >= '0' && r <= '9'
		if isLetter || isDigit || r == '_' {
			return r
		}
		return '-'
	}, attribute(n, "data-name"))}
	for _, part := range childElements(n) {
		if rows := childElements(part); part.DataAtom == atom.Thead && len(rows) > 0 {
			t.heads = childElements(rows[len(rows)-1])
		} else if part.DataAtom == atom.Tbody {
			t.rows = append(t.rows, rows...)
		}
	}
	return t
}

func childElements(n *html.Node) (out []*html.Node) {
	for c := range n.ChildNodes() {
		if c.Type == html.ElementNode {
			out = append(out, c)
		}
	}
	return out
}

func hasAttribute(n *html.Node, name string) bool {
	return slices.ContainsFunc(n.Attr, func(a html.Attribute) bool { return a.Key == name })
}

func attribute(n *html.Node, name string) string {
	for _, a := range n.Attr {
		if a.Key == name {
			return a.Val
		}
	}
	return ""
}

// isDataColumn reports whether a column can be sorted and exported.
func (t Table) isDataColumn(column int) bool {
	return column >= 0 && column < len(t.heads) && !hasAttribute(t.heads[column], "data-plain") && !hasAttribute(t.heads[column], "aria-hidden")
}

// sortColumn returns the sort column and direction that the query requests for t. The column is -1 if there is none.
func (t Table) sortColumn(q url.Values) (column int, descending bool) {
	text, matches := strings.CutPrefix(q.Get(SortParam), t.Name+".")
	text, descending = strings.CutSuffix(text, ".down")
	column, err := strconv.Atoi(text)
	if !matches || err != nil || !t.isDataColumn(column) {
		return -1, false
	}
	return column, descending
}

// Sort sorts t.rows. It does not reorder the HTML nodes.
func (t Table) Sort(q url.Values) {
	column, descending := t.sortColumn(q)
	if column < 0 {
		return
	}
	keys := make(map[*html.Node]sortKey, len(t.rows))
	for _, row := range t.rows {
		if cells := childElements(row); column < len(cells) {
			keys[row] = sortKeyOf(cells[column])
		}
	}
	slices.SortStableFunc(t.rows, func(a, b *html.Node) int { return keys[a].compare(keys[b], descending) })
}

// Tools renders tables with links for sorting, pagination and download.
type Tools struct {
	Page url.URL // the page that shows the table
	From url.URL // the request that renders the table, which may be for a fragment
}

// Write renders the requested page of rows of t to out, in the requested order, followed by the pagination and download links.
func (l Tools) Write(out *bytes.Buffer, t Table) error {
	q := l.From.Query()
	t.Sort(q)
	if len(t.rows) > 1 {
		l.addSortLinks(t)
	}
	pageSize, _ := strconv.Atoi(attribute(t.node, "data-rows"))
	if pageSize <= 0 {
		pageSize = len(t.rows)
	}
	requested, _ := strconv.Atoi(strings.TrimPrefix(q.Get(RowsParam), t.Name+".")) // an invalid number selects the first page
	last := (len(t.rows)-1)/pageSize + 1
	page := min(max(requested, 1), last)
	from, to, body := (page-1)*pageSize, min(page*pageSize, len(t.rows)), t.rows[0].Parent
	for i, row := range t.rows {
		if row.Parent.RemoveChild(row); i >= from && i < to {
			body.AppendChild(row)
		}
	}
	for c := body.FirstChild; c.Type == html.TextNode; c = body.FirstChild { // remove the whitespace that was between the rows
		body.RemoveChild(c)
	}
	if !hasAttribute(t.node, "id") {
		t.node.Attr = append(t.node.Attr, html.Attribute{Key: "id", Val: "t-" + t.Name})
	}
	if err := html.Render(out, t.node); err != nil {
		return err
	}
	link := func(address, label, text string) {
		fmt.Fprintf(out, ` <a href="%s" aria-label="%s">%s</a>`, template.HTMLEscapeString(address), template.HTMLEscapeString(label), text)
	}
	out.WriteString(`<p class="table-tools">`)
	if last > 1 {
		fmt.Fprintf(out, `<span class="paging">Rows %s to %s of %s`, words.Count(from+1), words.Count(to), words.Count(len(t.rows)))
		if page > 1 {
			link(l.tableURL(t, RowsParam, fmt.Sprint(t.Name, ".", page-1)), "Previous rows of "+t.Name, "Previous")
		}
		if page < last {
			link(l.tableURL(t, RowsParam, fmt.Sprint(t.Name, ".", page+1)), "Next rows of "+t.Name, "Next")
		}
		out.WriteString(`</span> `)
	}
	out.WriteString(`<span>Download`)
	link(WithParams(l.From, DownloadParam, t.Name+".csv"), "CSV of "+t.Name, "CSV")
	link(WithParams(l.From, DownloadParam, t.Name+".xlsx"), "Excel file of "+t.Name, "Excel")
	out.WriteString(`</span></p>`)
	return nil
}

// tableURL returns a link to t on its page, with the query parameters in pairs (name, value, …) replaced.
func (l Tools) tableURL(t Table, pairs ...string) string {
	id := "t-" + t.Name
	if hasAttribute(t.node, "id") {
		id = attribute(t.node, "id")
	}
	return WithParams(l.Page, pairs...) + "#" + id
}

// addSortLinks turns each heading into a link that sorts by its column, or reverses the current order.
func (l Tools) addSortLinks(t Table) {
	sorted, descending := t.sortColumn(l.From.Query())
	for i, head := range t.heads {
		hasLink := slices.ContainsFunc(slices.Collect(head.Descendants()), func(n *html.Node) bool { return n.DataAtom == atom.A })
		if !t.isDataColumn(i) || textOf(head) == "" || hasLink {
			continue
		}
		next := fmt.Sprint(t.Name, ".", i)
		if i == sorted {
			direction := "descending"
			if !descending {
				direction, next = "ascending", next+".down"
			}
			head.Attr = append(head.Attr, html.Attribute{Key: "aria-sort", Val: direction})
		}
		a := &html.Node{Type: html.ElementNode, Data: "a", DataAtom: atom.A, Attr: []html.Attribute{
			{Key: "class", Val: "sort"}, {Key: "href", Val: l.tableURL(t, SortParam, next, RowsParam, "")},
		}}
		for c := head.FirstChild; c != nil; c = head.FirstChild {
			head.RemoveChild(c)
			a.AppendChild(c)
		}
		head.AppendChild(a)
	}
}

// WithParams returns u with the given pairs of query parameters replaced. An empty value removes its parameter. The
// one-time parameters "done" and "followed" are always removed.
func WithParams(u url.URL, pairs ...string) string {
	q := u.Query()
	q.Del("done")
	q.Del("followed")
	for pair := range slices.Chunk(pairs, 2) {
		if q.Set(pair[0], pair[1]); pair[1] == "" {
			q.Del(pair[0])
		}
	}
	u.RawQuery, u.ForceQuery = q.Encode(), false
	return u.RequestURI()
}

// textOf returns the visible text of a node, omitting the elements in skip.
func textOf(n *html.Node, skip ...atom.Atom) string {
	var b strings.Builder
	var walk func(n *html.Node)
	walk = func(n *html.Node) {
		for c := range n.ChildNodes() {
			switch {
			case c.Type == html.TextNode:
				b.WriteString(c.Data)
			case slices.Contains([]atom.Atom{atom.Br, atom.P, atom.Li, atom.Div}, c.DataAtom):
				b.WriteByte(' ')
				walk(c)
			case c.DataAtom != atom.Svg && c.DataAtom != atom.Form && !hasAttribute(c, "aria-hidden") && !slices.Contains(skip, c.DataAtom):
				walk(c)
			}
		}
	}
	walk(n)
	return strings.Join(strings.Fields(b.String()), " ")
}
