package content

import "fmt"

// Preview describes the cost of a report without computing the report.
//
//openapi:name ReportPreview
type Preview struct {
	Kept     bool    `json:"kept"`     // The report has a stored result, so it is available immediately.
	Large    bool    `json:"large"`    // The run has stored results, although perhaps not for the requested settings.
	Asked    bool    `json:"asked"`    // The report has no stored result yet, and is being computed.
	Keepable bool    `json:"keepable"` // The result can be stored. This is true for every report.
	Seconds  float64 `json:"seconds"`  // A rough estimate of the time needed to read the events.

	Properties []string  `json:"properties"`         // Common event properties that have few distinct values.
	Progress   *Progress `json:"progress,omitempty"` // Present while the report is being computed.
}

// Progress describes a computation that is under way.
//
//openapi:name ReportProgress
type Progress struct {
	Stage   string  `json:"stage"`   // The current stage in words, such as "building the columnar copy".
	Share   float64 `json:"share"`   // The estimated share of the stage that is done, from 0 to 1.
	Seconds float64 `json:"seconds"` // The time since the computation started.
}

// Text describes the progress, as in "building the columnar copy (40 %)".
func (p Progress) Text() string {
	if p.Share == 0 {
		return p.Stage
	}
	return fmt.Sprintf("%s (%d %%)", p.Stage, int(100*p.Share))
}
