package tabular

import (
	"strings"

	"github.com/xpd-platform/xpd/internal/sheet"
)

// IsExport reports whether a header has the columns of one of xpd's own exports. CSV exports escape formulas with a
// leading apostrophe, which the reader removes. In other files, an apostrophe is data.
func IsExport(header []string) bool {
	names := strings.Join(header, ",")
	return strings.Contains(names, "unit_type,unit,experiment,run,treatment,version,assigned_at") ||
		strings.Contains(names, "id,unit_type,unit,type,occurred_at,received_at")
}

// unescapingReader removes the formula escapes from the rows of an export.
type unescapingReader struct{ rows rowReader }

func (u unescapingReader) next() (Row, error) {
	r, err := u.rows.next()
	sheet.UnescapeFormulas(r.Fields)
	return r, err
}
