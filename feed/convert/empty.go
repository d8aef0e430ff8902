package convert

import (
	"errors"
	"io"
	"strings"

	"github.com/xpd-platform/xpd/tabular"
)

// InspectEmpty determines why a file has no lines.
//
// The file is blank if it contains only white space after decompression. mismatch is an error if the file has content
// but nothing that read.rows names. A header without rows and an empty list are neither.
func (c *Converter) InspectEmpty(pages []*io.SectionReader) (blank bool, mismatch error) {
	blank = true
	for _, page := range pages {
		t, err := c.openPage(page, nil)
		if err == nil {
			blank, _ = false, t.Close()
			continue
		} else if !errors.Is(err, tabular.ErrNoRows) {
			return false, err
		}
		// The readers give the reason only as text after ErrNoRows.
		switch detail := strings.TrimPrefix(err.Error(), tabular.ErrNoRows.Error()); {
		case strings.HasPrefix(detail, "; its first line"):
		case detail == "", strings.HasSuffix(detail, "but: "): // an empty JSON list, or XML with only an empty root
			blank = false
		default:
			return false, errors.New(strings.TrimPrefix(detail, ": "))
		}
	}
	return blank, nil
}
