package tabular

import "strings"

// quotedRows counts the CSV lines that look like rows but are part of a quoted field. Two stray quotes, such as
// inch marks, turn all rows between them into one field. Such a file is valid CSV, so the result is only a warning.
type quotedRows struct {
	separator string // empty for other formats

	lines       int64
	first, last int64 // the lines of the first affected row
}

// inspectRow counts the continuation lines of a row that have all of the row's separators, provided that
// the row's first line is complete too.
func (q *quotedRows) inspectRow(r Row) {
	if q.separator == "" || r.Last == r.Line || len(r.Fields) < 2 {
		return
	}
	separators := len(r.Fields) - 1
	start, rest, _ := strings.Cut(r.Raw, "\n")
	if strings.Count(start, q.separator) < separators {
		return
	}
	for line := range strings.SplitSeq(rest, "\n") {
		if strings.Count(line, q.separator) != separators {
			continue
		}
		if q.lines++; q.lines == 1 {
			q.first, q.last = r.Line, r.Last
		}
	}
}
