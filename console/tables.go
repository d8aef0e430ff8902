package console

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

// Every table of a page is sorted, cut into pages and saved here, from what its template has
// written: so no page has to think of it, and a file has what people saw. Templates may say:
//
//	<table data-name="x">   what it is called in addresses and files
//	<table data-rows="50">  how many rows are shown at once
//	<table data-plain>      leave it alone; of a <th>: leave the column out
//	<th data-more="Count">  in files, the <small> of its cells is a column of that name
//	<td data-value="…">     what is saved and sorted by, if not the text; data-sort: only sorted by
//	<td class="number">     or "figure": in files a number, if it is one; all else stays text
const (
	sortParam     = "sort"     // table.column, or table.column.down
	rowsParam     = "rows"     // table.page
	downloadParam = "download" // table.csv or table.xlsx
)

// table is one of a page.
type table struct {
	name  string
	node  *html.Node
	heads []*html.Node
	rows  []*html.Node
}

// eachTable returns a page in which do has replaced each table. What people wrote is escaped
// there, so that it cannot begin or end one.
func eachTable(page []byte, do func(out *bytes.Buffer, t table) error) ([]byte, error) {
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
		if len(nodes) > 1 || has(t.node, "data-plain") || len(t.heads) == 0 || len(t.rows) == 0 {
			out.Write(text)
			continue
		}
		if t.name == "" || seen[t.name] {
			t.name = fmt.Sprintf("%stable-%d", t.name, no)
		}
		seen[t.name] = true
		if err := do(&out, t); err != nil {
			return nil, err
		}
	}
}

func newTable(n *html.Node) table {
	t := table{node: n, name: strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '_' {
			return r
		}
		return '-'
	}, attribute(n, "data-name"))}
	for _, part := range elements(n) {
		if rows := elements(part); part.DataAtom == atom.Thead && len(rows) > 0 {
			t.heads = elements(rows[len(rows)-1])
		} else if part.DataAtom == atom.Tbody {
			t.rows = append(t.rows, rows...)
		}
	}
	return t
}

func elements(n *html.Node) (out []*html.Node) {
	for c := range n.ChildNodes() {
		if c.Type == html.ElementNode {
			out = append(out, c)
		}
	}
	return out
}

func has(n *html.Node, name string) bool {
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

// tells reports whether a column has something to sort by and to save.
func (t table) tells(column int) bool {
	return column >= 0 && column < len(t.heads) && !has(t.heads[column], "data-plain") && !has(t.heads[column], "aria-hidden")
}

// order returns the column that a query asks for, or -1.
func (t table) order(q url.Values) (column int, down bool) {
	text, ours := strings.CutPrefix(q.Get(sortParam), t.name+".")
	text, down = strings.CutSuffix(text, ".down")
	column, err := strconv.Atoi(text)
	if !ours || err != nil || !t.tells(column) {
		return -1, false
	}
	return column, down
}

// sort orders t.rows, not yet their nodes.
func (t table) sort(q url.Values) {
	column, down := t.order(q)
	if column < 0 {
		return
	}
	keys := make(map[*html.Node]sortKey, len(t.rows))
	for _, row := range t.rows {
		if cells := elements(row); column < len(cells) {
			keys[row] = sortKeyOf(cells[column])
		}
	}
	slices.SortStableFunc(t.rows, func(a, b *html.Node) int { return keys[a].compare(keys[b], down) })
}

// tableTools puts links into tables.
type tableTools struct {
	page url.URL // on which people see them
	from url.URL // that makes them
}

func (l tableTools) write(out *bytes.Buffer, t table) error {
	q := l.from.Query()
	t.sort(q)
	if len(t.rows) > 1 {
		l.linkHeads(t)
	}
	each, _ := strconv.Atoi(attribute(t.node, "data-rows"))
	if each <= 0 {
		each = len(t.rows)
	}
	asked, _ := strconv.Atoi(strings.TrimPrefix(q.Get(rowsParam), t.name+".")) // what is no number asks for the first
	last := (len(t.rows)-1)/each + 1
	page := min(max(asked, 1), last)
	from, to, body := (page-1)*each, min(page*each, len(t.rows)), t.rows[0].Parent
	for i, row := range t.rows {
		if row.Parent.RemoveChild(row); i >= from && i < to {
			body.AppendChild(row)
		}
	}
	for c := body.FirstChild; c.Type == html.TextNode; c = body.FirstChild { // what stood between the rows
		body.RemoveChild(c)
	}
	if !has(t.node, "id") {
		t.node.Attr = append(t.node.Attr, html.Attribute{Key: "id", Val: "t-" + t.name})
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
			link(l.onPage(t, rowsParam, fmt.Sprint(t.name, ".", page-1)), "Previous rows of "+t.name, "Previous")
		}
		if page < last {
			link(l.onPage(t, rowsParam, fmt.Sprint(t.name, ".", page+1)), "Next rows of "+t.name, "Next")
		}
		out.WriteString(`</span> `)
	}
	out.WriteString(`<span>Download`)
	link(changed(l.from, downloadParam, t.name+".csv"), "CSV of "+t.name, "CSV")
	link(changed(l.from, downloadParam, t.name+".xlsx"), "Excel file of "+t.name, "Excel")
	out.WriteString(`</span></p>`)
	return nil
}

func (l tableTools) onPage(t table, pairs ...string) string {
	id := "t-" + t.name
	if has(t.node, "id") {
		id = attribute(t.node, "id")
	}
	return changed(l.page, pairs...) + "#" + id
}

// linkHeads makes each heading a link that sorts by it, and the other way round if it does already.
func (l tableTools) linkHeads(t table) {
	sorted, down := t.order(l.from.Query())
	for i, head := range t.heads {
		if !t.tells(i) || textOf(head) == "" || slices.ContainsFunc(slices.Collect(head.Descendants()), func(n *html.Node) bool { return n.DataAtom == atom.A }) {
			continue
		}
		next := fmt.Sprint(t.name, ".", i)
		if i == sorted {
			way := "descending"
			if !down {
				way, next = "ascending", next+".down"
			}
			head.Attr = append(head.Attr, html.Attribute{Key: "aria-sort", Val: way})
		}
		a := &html.Node{Type: html.ElementNode, Data: "a", DataAtom: atom.A, Attr: []html.Attribute{
			{Key: "class", Val: "sort"}, {Key: "href", Val: l.onPage(t, sortParam, next, rowsParam, "")},
		}}
		for c := head.FirstChild; c != nil; c = head.FirstChild {
			head.RemoveChild(c)
			a.AppendChild(c)
		}
		head.AppendChild(a)
	}
}

// changed returns an address with other values of some parameters; an empty one removes its own.
// What was said of the visit before is left out.
func changed(u url.URL, pairs ...string) string {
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

// pageOf returns the address of the page that a fragment at u is put into.
func pageOf(u url.URL) url.URL {
	for _, part := range []string{"/now", "/reach"} {
		if before, ok := strings.CutSuffix(u.Path, part); ok && strings.Count(before, "/") == strings.Count(Root, "/") {
			u.Path, u.RawPath = before, ""
		}
	}
	q := u.Query()
	q.Del(partParam)
	q.Del("after")
	u.RawQuery = q.Encode()
	return u
}

// textOf returns what people read in a node, but for the elements that it is to skip.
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
			case c.DataAtom != atom.Svg && c.DataAtom != atom.Form && !has(c, "aria-hidden") && !slices.Contains(skip, c.DataAtom):
				walk(c)
			}
		}
	}
	walk(n)
	return strings.Join(strings.Fields(b.String()), " ")
}
