package web

import (
	"slices"
	"time"

	"github.com/xpd-platform/xpd/report/content"
)

// ResultAge says how current the result of a page is. It is zero for a page without a result.
type ResultAge struct {
	Watermark   time.Time // the result includes the data up to this time
	NewerDataAt time.Time // the latest import or other change that the result lacks, or zero
	isFinal     bool      // the events are archived, so the result cannot be recomputed
	isStored    bool      // the result was computed before the request; set by NoteAge
}

// AgeOfReport returns how current r is.
func AgeOfReport(r content.Report) ResultAge {
	return ResultAge{Watermark: r.Watermark, NewerDataAt: r.NewerDataAt, isFinal: r.MovedOut}
}

// NoteAge records the age of the page's result, which was requested at the given time.
func (v *Visit) NoteAge(age ResultAge, requestedAt time.Time) {
	isOld := requestedAt.Sub(age.Watermark) >= time.Second || !age.NewerDataAt.IsZero()
	age.isStored = isOld && age.isRecomputable()
	v.age = age
}

func (a ResultAge) isRecomputable() bool { return !a.Watermark.IsZero() && !a.isFinal }

// AddFileNotes returns a table for a download with the columns that replace the notices of its page. The table of a report always has
// the column with the age, and other tables only if the result is stored.
func AddFileNotes[Cell any](v *Visit, file string, rows [][]Cell, newCell func(text string) Cell) [][]Cell {
	isDatedReport := IsResultFile(file) && !v.age.Watermark.IsZero()
	if v.age.isStored || isDatedReport {
		rows = addColumn(rows, newCell("Data as of"), newCell(v.age.Watermark.In(v.Zone).Format(time.RFC3339)))
	}
	warnings := v.Missing
	if notice := content.DescribeNewerData(v.age.NewerDataAt); notice != "" {
		warnings = append(slices.Clone(warnings), notice)
	}
	return addWarningColumn(rows, warnings, newCell)
}
