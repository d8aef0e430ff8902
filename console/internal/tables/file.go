package tables

import (
	"bytes"
	"cmp"
	"encoding/csv"
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/xuri/excelize/v2"
	"golang.org/x/net/html"
	"golang.org/x/net/html/atom"

	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/internal/sheet"
)

// Cell is a cell of a download. It is exported as text, whatever it looks like, unless the console marks it as
// numeric.
type Cell struct {
	Text    string
	Numeric bool
}

// numberPattern matches a number with an optional percent sign or currency code.
var numberPattern = regexp.MustCompile(`^\+?(-?\d[\d,]*(?:\.(\d+))?(?:e[+-]?\d+)?)(?: (%|[A-Z]{3}))?$`)

// ParseNumber returns a numeric cell's digits without separators, its unit and its number of decimals. The digits are
// empty if the cell is not a number.
func (c Cell) parseNumber() (digits, unit string, decimals int) {
	found := numberPattern.FindStringSubmatch(c.Text)
	if !c.Numeric || found == nil {
		return "", "", 0
	}
	return strings.ReplaceAll(found[1], ",", ""), found[3], len(found[2])
}

// Cells returns the column names of t for a download, followed by all its rows.
func (t Table) Cells() [][]Cell {
	figures := hasClass(t.node, "figures")
	out := make([][]Cell, 1+len(t.rows))
	for i, head := range t.heads {
		if hasAttribute(head, "data-columns") {
			for name := range strings.SplitSeq(attribute(head, "data-columns"), "|") {
				out[0] = append(out[0], Cell{Text: name})
			}
		} else if t.isDataColumn(i) {
			out[0] = append(out[0], Cell{Text: cmp.Or(attribute(head, "data-header"), textOf(head))})
		}
		if hasAttribute(head, "data-more") {
			out[0] = append(out[0], Cell{Text: attribute(head, "data-more")})
		}
	}
	for r, row := range t.rows {
		for i, cell := range childElements(row) {
			out[r+1] = append(out[r+1], t.cellsAt(i, cell, figures)...)
		}
	}
	return out
}

// cellsAt returns the exported cells for one HTML cell in the given column. If numeric is true, <td> cells count as numbers.
func (t Table) cellsAt(column int, cell *html.Node, numeric bool) []Cell {
	if !t.isDataColumn(column) {
		return nil
	}
	head := t.heads[column]
	if !hasAttribute(head, "data-columns") {
		return cellsOf(cell, hasAttribute(head, "data-more"), numeric && cell.DataAtom == atom.Td)
	}
	out := make([]Cell, 1+strings.Count(attribute(head, "data-columns"), "|"))
	for i, text := range strings.SplitN(attribute(cell, "data-cells"), "|", len(out)) {
		out[i] = Cell{text, true}
	}
	return out
}

func hasClass(n *html.Node, class string) bool {
	return slices.Contains(strings.Fields(attribute(n, "class")), class)
}

// cellsOf returns the exported cells for one HTML cell. With splitSmall, text in <small> elements gets a second cell. With
// numeric, the cell counts as a number even without the CSS class "number" or "figure".
func cellsOf(n *html.Node, splitSmall, numeric bool) []Cell {
	out := []Cell{{textOf(n), numeric || hasClass(n, "number") || hasClass(n, "figure")}}
	if splitSmall {
		var small []string
		for c := range n.Descendants() {
			if c.DataAtom == atom.Small {
				small = append(small, textOf(c))
			}
		}
		out[0].Text = textOf(n, atom.Small)
		out = append(out, Cell{Text: strings.Join(small, " ")})
	}
	if hasAttribute(n, "data-value") {
		out[0].Text = attribute(n, "data-value")
	}
	if out[0].Numeric {
		if out[0].Text = plainText(out[0].Text); out[0].Text == display.Undefined {
			out[0].Text = ""
		}
	}
	return out
}

// WriteCSV writes cells to b as a CSV file. It escapes text that a spreadsheet would run as a formula.
func WriteCSV(b *bytes.Buffer, cells [][]Cell) error {
	b.WriteString("\ufeff") // without a byte order mark, Excel assumes the system's encoding
	out := csv.NewWriter(b)
	for _, row := range cells {
		line := make([]string, len(row))
		for i, c := range row {
			switch digits, unit, _ := c.parseNumber(); {
			case digits != "" && (unit == "" || unit == "%"):
				line[i] = digits + unit
			case digits != "":
				line[i] = sheet.EscapeFormulas([]string{digits + " " + unit})[0]
			default:
				line[i] = sheet.EscapeFormulas([]string{c.Text})[0]
			}
		}
		_ = out.Write(line) // out.Error reports any failure
	}
	out.Flush()
	return out.Error()
}

// workbook is an Excel file with one sheet. It caches a style for each number format.
type workbook struct {
	file   *excelize.File
	styles map[string]int
}

// WriteWorkbook writes cells to b as an Excel file. The first row is the header.
func WriteWorkbook(b *bytes.Buffer, cells [][]Cell) (err error) {
	w := workbook{excelize.NewFile(), map[string]int{}}
	defer func() { err = errors.Join(err, w.file.Close()) }()
	out, err := w.file.NewStreamWriter(w.file.GetSheetName(0))
	if err != nil {
		return err
	}
	for i := range cells[0] {
		width := 8
		for _, row := range cells {
			if i < len(row) {
				width = max(width, min(60, len(row[i].Text)))
			}
		}
		err = errors.Join(err, out.SetColWidth(i+1, i+1, float64(width+2)))
	}
	err = errors.Join(err, out.SetPanes(&excelize.Panes{Freeze: true, YSplit: 1, TopLeftCell: "A2", ActivePane: "bottomLeft"}))
	for r := 0; r < len(cells) && err == nil; r++ {
		line := make([]any, len(cells[r]))
		for i, c := range cells[r] {
			if line[i], err = w.newCell(c); err != nil {
				return err
			}
		}
		err = out.SetRow("A"+strconv.Itoa(r+1), line)
	}
	if err := errors.Join(err, out.Flush()); err != nil {
		return err
	}
	return w.file.Write(b)
}

// newCell converts a cell for Excel. Text cells get the text format, so that they stay text when they are edited.
func (w workbook) newCell(c Cell) (out excelize.Cell, err error) {
	format := "@"
	if c.Text != "" {
		out.Value = c.Text
	}
	if digits, unit, decimals := c.parseNumber(); digits != "" {
		format = strings.TrimSuffix("#,##0."+strings.Repeat("0", decimals), ".")
		switch {
		case strings.Contains(digits, "e"):
			format = "General"
		case unit == "%":
			digits, format = digits+"e-2", format+"%"
		case unit != "":
			format += ` "` + unit + `"`
		}
		if out.Value, err = strconv.ParseFloat(digits, 64); err != nil {
			return out, err
		}
	}
	if _, ok := w.styles[format]; !ok {
		w.styles[format], err = w.file.NewStyle(&excelize.Style{CustomNumFmt: &format})
	}
	out.StyleID = w.styles[format]
	return out, err
}
