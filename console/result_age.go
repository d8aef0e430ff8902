package console

import (
	"slices"
	"time"

	"github.com/xpd-platform/xpd/report/content"
)

// resultAge says how current the result of a page is. It is zero for a page without a result.
type resultAge struct {
	watermark   time.Time // the result includes the data up to this time
	newerDataAt time.Time // the latest import or other change that the result lacks, or zero
	isFinal     bool      // the events are archived, so the result cannot be recomputed
	isStored    bool      // the result was computed before the request; set by noteAge
}

func ageOfReport(r content.Report) resultAge {
	return resultAge{watermark: r.Watermark, newerDataAt: r.NewerDataAt, isFinal: r.MovedOut}
}

// noteAge records the age of the page's result, which was requested at the given time.
func (v *visit) noteAge(age resultAge, requestedAt time.Time) {
	isOld := requestedAt.Sub(age.watermark) >= time.Second || !age.newerDataAt.IsZero()
	age.isStored = isOld && age.isRecomputable()
	v.age = age
}

func (a resultAge) isRecomputable() bool { return !a.watermark.IsZero() && !a.isFinal }

// addFileNotes returns a table for a download with the columns that replace the notices of its page. The table of a report always has
// the column with the age, and other tables only if the result is stored.
func addFileNotes[Cell any](v *visit, file string, rows [][]Cell, newCell func(text string) Cell) [][]Cell {
	if v.age.isStored || isResultFile(file) && !v.age.watermark.IsZero() {
		rows = addColumn(rows, newCell("Data as of"), newCell(v.age.watermark.In(v.zone).Format(time.RFC3339)))
	}
	warnings := v.missing
	if notice := content.DescribeNewerData(v.age.newerDataAt); notice != "" {
		warnings = append(slices.Clone(warnings), notice)
	}
	return addWarningColumn(rows, warnings, newCell)
}
