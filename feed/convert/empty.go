package convert

import (
	"errors"
	"io"
	"strings"

	"github.com/xpd-platform/xpd/tabular"
)

// InspectEmpty determines why a file has no lines.
//
// blank is true if the file contains only white space after decompression. mismatch is an error if the file has content
// but no rows at the path that the feed's setting read.rows names. For a header without rows and for an empty list,
// InspectEmpty returns false and nil.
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
		// Package tabular gives the reason only as text that follows the text of ErrNoRows.
		switch detail := strings.TrimPrefix(err.Error(), tabular.ErrNoRows.Error()); {
		case strings.HasPrefix(detail, "; its first line"): // a blank page
		case detail == "", strings.HasSuffix(detail, "and no values"): // an empty JSON list, or XML with only an empty root
			blank = false
		default:
			return false, errors.New(strings.TrimPrefix(detail, ": "))
		}
	}
	return blank, nil
}
