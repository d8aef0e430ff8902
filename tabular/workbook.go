package tabular

import (
	"archive/zip"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/tabular/internal/limit"
)

// maxSheets bounds the sheets of a workbook.
const maxSheets = 10_000

// workbook streams an .xlsx file (ECMA-376). Excelize is not used here, because it holds the whole
// file in memory and does not report the types of cells while it streams rows.
type workbook struct {
	table      *Table
	parts      map[string]*zip.File // the files in the archive, by lower-case name
	sheets     []sheetEntry
	styles     []numberStyle         // by the index of a cell style
	currencies map[int]shownCurrency // the currency that a cell style shows, by the style's index
	strings    sharedStrings

	unpacked int64 // decompressed size of all parts so far, so that many small parts cannot evade the limits
}

type sheetEntry struct {
	name, relation, part string // the sheet's name, its relationship ID, and the path of its XML file in the archive
	hidden               bool
}

// openWorkbook reads the workbook's index, and opens the sheets that the options select.
func (t *Table) openWorkbook(archive *zip.Reader, o Options) error {
	b := &workbook{table: t, parts: map[string]*zip.File{}, strings: newSharedStrings(t)}
	for _, f := range archive.File {
		b.parts[strings.ToLower(strings.ReplaceAll(f.Name, `\`, "/"))] = f
	}
	t.Workbook = true
	if err := b.readIndex(); err != nil {
		return fmt.Errorf("read the workbook: %w", err)
	}
	sheets, err := b.chooseSheets(o)
	if err != nil {
		return err
	}
	return t.beginSheets(b, sheets, o)
}

// partReader reads one file of the archive, and adds its size to that of the workbook when it is closed.
type partReader struct {
	*xmlDecoder

	close func() error
}

func (b *workbook) openPart(name string) (partReader, error) {
	f := b.parts[strings.ToLower(name)]
	if f == nil {
		return partReader{}, fmt.Errorf("the part %.100s is missing: save the workbook again", name)
	}
	in, err := f.Open()
	if err != nil {
		return partReader{}, err
	}
	unpacked := &unpackedReader{in: in, meter: &b.table.meter, bytes: b.unpacked}
	return partReader{newXMLDecoder(unpacked), func() error {
		b.unpacked = unpacked.bytes
		return in.Close()
	}}, nil
}

// visitPart calls visit for each child of the root element of a part.
func (b *workbook) visitPart(name string, visit func(*xmlDecoder, xml.StartElement) error) (err error) {
	part, err := b.openPart(name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, part.close()) }()
	if _, err := part.nextElement(""); err != nil {
		return errOr(err, io.ErrUnexpectedEOF)
	}
	return part.eachChild(func(start xml.StartElement) error { return visit(part.xmlDecoder, start) })
}

// visitMetadata is visitPart for a part whose content is kept in memory. It rejects a part that is larger than limit.Metadata.
func (b *workbook) visitMetadata(name string, visit func(*xmlDecoder, xml.StartElement) error) error {
	if f := b.parts[strings.ToLower(name)]; f != nil && f.UncompressedSize64 > limit.Metadata {
		return limit.SizeError("the metadata of a workbook", limit.Metadata, "copy the table into a new workbook, or save it as CSV")
	}
	return b.visitPart(name, visit)
}

// readIndex reads everything but the sheets' cells: the list of sheets, the cell styles and the shared strings.
func (b *workbook) readIndex() error {
	if err := b.visitMetadata("xl/workbook.xml", b.readWorkbookElement); err != nil {
		return err
	}
	styles, shared, targets := "xl/styles.xml", "xl/sharedStrings.xml", map[string]string{}
	err := b.visitMetadata("xl/_rels/workbook.xml.rels", func(_ *xmlDecoder, e xml.StartElement) error {
		target := strings.ReplaceAll(attributeOf(e, "Target"), `\`, "/")
		if !strings.HasPrefix(target, "/") {
			target = "/xl/" + target
		}
		switch target = path.Clean(target)[1:]; path.Base(attributeOf(e, "Type")) {
		case "styles":
			styles = target
		case "sharedStrings":
			shared = target
		case "worksheet":
			targets[attributeOf(e, "Id")] = target
		}
		return nil
	})
	if err != nil {
		return err
	}
	for i, s := range b.sheets {
		b.sheets[i].part = targets[s.relation]
	}
	b.sheets = slices.DeleteFunc(b.sheets, func(s sheetEntry) bool { return s.part == "" }) // Drop sheets that are not worksheets, such as charts.
	if b.parts[strings.ToLower(styles)] != nil {
		if err := b.readStyles(styles); err != nil {
			return err
		}
	}
	if b.parts[strings.ToLower(shared)] == nil {
		return nil
	}
	return b.visitPart(shared, b.strings.readItem)
}

// readWorkbookElement reads the date system or the list of sheets from e, a top-level element of xl/workbook.xml.
func (b *workbook) readWorkbookElement(d *xmlDecoder, e xml.StartElement) error {
	switch e.Name.Local {
	case "workbookPr":
		if value := attributeOf(e, "date1904"); value == "1" || value == "true" {
			b.table.Date1904 = true
		}
	case "sheets":
		return d.eachChild(func(e xml.StartElement) error {
			if len(b.sheets) == maxSheets {
				return &limit.Error{Name: "the number of sheets", Value: strconv.Itoa(maxSheets), Advice: "copy the table into a new workbook"}
			}
			state := attributeOf(e, "state")
			b.sheets = append(b.sheets, sheetEntry{
				name: attributeOf(e, "name"), relation: attributeOf(e, "id"), hidden: state == "hidden" || state == "veryHidden",
			})
			return nil
		})
	}
	return nil
}

// readStyles finds out how each cell style shows a number.
func (b *workbook) readStyles(part string) error {
	literal, custom := regexp.MustCompile(`"[^"]*"|[\\_*].|\[[^]]*]`), map[int]numberStyle{}
	currencies := map[int]shownCurrency{} // by the ID of a number format
	b.currencies = map[int]shownCurrency{}
	return b.visitMetadata(part, func(d *xmlDecoder, list xml.StartElement) error {
		return d.eachChild(func(e xml.StartElement) error {
			id, _ := strconv.Atoi(attributeOf(e, "numFmtId")) // The default, 0, is the format General.
			switch list.Name.Local {
			case "numFmts":
				custom[id] = classifyFormat(id, strings.ToLower(attributeOf(e, "formatCode")), literal)
				currencies[id] = findShownCurrency(attributeOf(e, "formatCode"))
			case "cellXfs":
				if currencies[id].symbol != "" {
					b.currencies[len(b.styles)] = currencies[id]
				}
				style, known := custom[id]
				if !known {
					style = classifyFormat(id, "", literal)
				}
				b.styles = append(b.styles, style)
			}
			return nil
		})
	})
}

// styleOf returns how a cell shows its number.
func (b *workbook) styleOf(cell xml.StartElement) numberStyle {
	if i, _ := strconv.Atoi(attributeOf(cell, "s")); i >= 0 && i < len(b.styles) { // The default is style 0.
		return b.styles[i]
	}
	return stylePlain
}
