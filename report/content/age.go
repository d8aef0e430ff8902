package content

import (
	"strings"
	"time"
)

// NewerDataNotice starts the result of DescribeNewerData.
const NewerDataNotice = "Newer data exists"

// DescribeNewerData returns the notice for a stored result that lacks a change of its data, such as an import. changedAt is the
// result's NewerDataAt. The notice is empty if that time is zero.
func DescribeNewerData(changedAt time.Time) string {
	if changedAt.IsZero() {
		return ""
	}
	return NewerDataNotice + ": these results do not include an import or another change of " + changedAt.UTC().Format(secondLayout) + "."
}

// DescribePowerAge returns the note for a stored power analysis, which includes the data up to watermark.
func DescribePowerAge(watermark, changedAt time.Time) string {
	return strings.TrimSpace("The values from the experiment are as of " + watermark.UTC().Format(secondLayout) + ". " + DescribeNewerData(changedAt))
}
