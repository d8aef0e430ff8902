package web

import (
	"bytes"
	"fmt"
	"mime"
	"path"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/console/internal/tables"
)

// IsResultFile reports whether name is the file name of a result's download.
func IsResultFile(name string) bool { return name == "result.csv" || name == "result.xlsx" }

// sendTable sends the table of a rendered page that the file name selects.
func (v *Visit) sendTable(page []byte, file string) error {
	var cells [][]tables.Cell
	_, err := tables.Rewrite(page, func(_ *bytes.Buffer, t tables.Table) error {
		if t.Name+path.Ext(file) == file {
			t.Sort(v.Request.URL.Query())
			cells = t.Cells()
		}
		return nil
	})
	switch {
	case err != nil:
		return err
	case cells == nil:
		return ErrNoPage
	}
	return v.SendSheet(file, cells)
}

// SendSheet sends cells as a CSV or Excel file, depending on the file name's extension.
func (v *Visit) SendSheet(file string, cells [][]tables.Cell) (err error) {
	cells = AddFileNotes(v, file, cells, func(text string) tables.Cell { return tables.Cell{Text: text} })
	var b bytes.Buffer
	var media string
	switch path.Ext(file) {
	case ".csv":
		media, err = "text/csv; charset=utf-8; header=present", tables.WriteCSV(&b, cells)
	case ".xlsx":
		media, err = "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet", tables.WriteWorkbook(&b, cells)
	default:
		return ErrNoPage
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", file, err)
	}
	v.Writer.Header().Set("Content-Type", media)
	v.Writer.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": v.nameDownload(file)}))
	_, _ = v.Writer.Write(b.Bytes()) // a write fails only if the client has disconnected
	return nil
}

// nameDownload adds the key of the page's object to a file name, and the first and last days of the result's date range.
func (v *Visit) nameDownload(file string) string {
	name := strings.TrimSuffix(file, path.Ext(file))
	if key := v.Request.PathValue("key"); key != "" {
		name = key + "-" + name
	}
	if from := v.dateRange.From; !from.IsZero() {
		name += "-from-" + from.In(v.Zone).Format(time.DateOnly)
	}
	if to := v.dateRange.To; !to.IsZero() { // The end is exclusive.
		name += "-to-" + to.Add(-time.Nanosecond).In(v.Zone).Format(time.DateOnly)
	}
	return name + path.Ext(file)
}
