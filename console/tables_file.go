package console

import (
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"mime"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/xuri/excelize/v2"
	"golang.org/x/net/html"
	"golang.org/x/net/html/atom"

	"github.com/xpd-platform/xpd/internal/sheet"
)

// sheetCell is text, whatever it looks like, unless the console itself has worked it out as a figure.
type sheetCell struct {
	text   string
	figure bool
}

// oneFigure is a number alone, or with % or a currency.
var oneFigure = regexp.MustCompile(`^\+?(-?\d[\d,]*(?:\.(\d+))?(?:e[+-]?\d+)?)(?: (%|[A-Z]{3}))?$`)

// number returns a figure as programs read it, with its unit and how many decimals it has.
// What is none has no digits.
func (c sheetCell) number() (digits, unit string, decimals int) {
	found := oneFigure.FindStringSubmatch(c.text)
	if !c.figure || found == nil {
		return "", "", 0
	}
	return strings.ReplaceAll(found[1], ",", ""), found[3], len(found[2])
}

// cells returns the headings of t, and below them all its rows.
func (t table) cells() [][]sheetCell {
	figures := isOf(t.node, "figures")
	out := make([][]sheetCell, 1+len(t.rows))
	for i, head := range t.heads {
		if t.tells(i) {
			out[0] = append(out[0], sheetCell{text: textOf(head)})
		}
		if has(head, "data-more") {
			out[0] = append(out[0], sheetCell{text: attribute(head, "data-more")})
		}
	}
	for r, row := range t.rows {
		for i, cell := range elements(row) {
			if t.tells(i) {
				out[r+1] = append(out[r+1], cellsOf(cell, has(t.heads[i], "data-more"), figures && cell.DataAtom == atom.Td)...)
			}
		}
	}
	return out
}

func isOf(n *html.Node, class string) bool {
	return slices.Contains(strings.Fields(attribute(n, "class")), class)
}

func cellsOf(n *html.Node, more, figure bool) []sheetCell {
	out := []sheetCell{{textOf(n), figure || isOf(n, "number") || isOf(n, "figure")}}
	if more {
		var small []string
		for c := range n.Descendants() {
			if c.DataAtom == atom.Small {
				small = append(small, textOf(c))
			}
		}
		out[0].text = textOf(n, atom.Small)
		out = append(out, sheetCell{text: strings.Join(small, " ")})
	}
	if has(n, "data-value") {
		out[0].text = attribute(n, "data-value")
	}
	if out[0].figure {
		if out[0].text = plainText(out[0].text); out[0].text == undefined {
			out[0].text = ""
		}
	}
	return out
}

// download answers with the table of a page that the request names.
func (v *visit) download(page []byte, file string) error {
	var cells [][]sheetCell
	_, err := eachTable(page, func(_ *bytes.Buffer, t table) error {
		if t.name+path.Ext(file) == file {
			t.sort(v.r.URL.Query())
			cells = t.cells()
		}
		return nil
	})
	switch {
	case err != nil:
		return err
	case cells == nil:
		return errNoPage
	}
	return v.sendSheet(file, cells)
}

// sendSheet answers with a file of the kind that its name says.
func (v *visit) sendSheet(file string, cells [][]sheetCell) (err error) {
	var b bytes.Buffer
	var media string
	switch path.Ext(file) {
	case ".csv":
		media, err = "text/csv; charset=utf-8; header=present", writeCSV(&b, cells)
	case ".xlsx":
		media, err = "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet", writeWorkbook(&b, cells)
	default:
		return errNoPage
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", file, err)
	}
	if key := v.r.PathValue("key"); key != "" {
		file = key + "-" + file
	}
	v.w.Header().Set("Content-Type", media)
	v.w.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": file}))
	_, _ = v.w.Write(b.Bytes()) // the viewer has gone: nobody is left to tell
	return nil
}

func writeCSV(b *bytes.Buffer, cells [][]sheetCell) error {
	b.WriteString("\ufeff") // or Excel takes it for the system's own encoding
	out := csv.NewWriter(b)
	for _, row := range cells {
		line := make([]string, len(row))
		for i, c := range row {
			switch digits, unit, _ := c.number(); {
			case digits != "" && (unit == "" || unit == "%"):
				line[i] = digits + unit
			case digits != "":
				line[i] = sheet.EscapeFormulas([]string{digits + " " + unit})[0]
			default:
				line[i] = sheet.EscapeFormulas([]string{c.text})[0]
			}
		}
		_ = out.Write(line) // Error tells
	}
	out.Flush()
	return out.Error()
}

// workbook has one sheet, and a style for each format of its cells.
type workbook struct {
	file   *excelize.File
	styles map[string]int
}

func writeWorkbook(b *bytes.Buffer, cells [][]sheetCell) (err error) {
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
				width = max(width, min(60, len(row[i].text)))
			}
		}
		err = errors.Join(err, out.SetColWidth(i+1, i+1, float64(width+2)))
	}
	err = errors.Join(err, out.SetPanes(&excelize.Panes{Freeze: true, YSplit: 1, TopLeftCell: "A2", ActivePane: "bottomLeft"}))
	for r := 0; r < len(cells) && err == nil; r++ {
		line := make([]any, len(cells[r]))
		for i, c := range cells[r] {
			if line[i], err = w.cell(c); err != nil {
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

// cell gives text the format of text, so that it stays that when somebody edits it.
func (w workbook) cell(c sheetCell) (out excelize.Cell, err error) {
	format := "@"
	if c.text != "" {
		out.Value = c.text
	}
	if digits, unit, decimals := c.number(); digits != "" {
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
