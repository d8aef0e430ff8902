package console

import (
	"bytes"
	"fmt"
	"mime"
	"path"
)

func isResultFile(name string) bool { return name == "result.csv" || name == "result.xlsx" }

// sendTable sends the table of a rendered page that the file name selects.
func (v *visit) sendTable(page []byte, file string) error {
	var cells [][]sheetCell
	_, err := rewriteTables(page, func(_ *bytes.Buffer, t table) error {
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

// sendSheet sends cells as a CSV or Excel file, depending on the file name's extension.
func (v *visit) sendSheet(file string, cells [][]sheetCell) (err error) {
	cells = addFileNotes(v, file, cells, func(text string) sheetCell { return sheetCell{text: text} })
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
	_, _ = v.w.Write(b.Bytes()) // a write fails only if the client has disconnected
	return nil
}
