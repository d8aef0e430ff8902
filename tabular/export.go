package tabular

import (
	"strings"

	"github.com/xpd-platform/xpd/internal/sheet"
)

// IsExport reports whether a header has the columns of xpd's own exports. As CSV these have
// formulas escaped, which reading undoes; in other files an apostrophe is data.
func IsExport(header []string) bool {
	names := strings.Join(header, ",")
	return strings.Contains(names, "unit_type,unit,experiment,run,treatment,version,assigned_at") ||
		strings.Contains(names, "id,unit_type,unit,type,occurred_at,received_at")
}

// unescaping reads the rows of an export.
type unescaping struct{ rows rowReader }

func (u unescaping) next() (Row, error) {
	r, err := u.rows.next()
	sheet.UnescapeFormulas(r.Fields)
	return r, err
}
