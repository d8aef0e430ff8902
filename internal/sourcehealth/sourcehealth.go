// Package sourcehealth describes the rows that SQL tracking and feeds have failed to store. cmd/xpd/internal/sourcecheck finds these
// problems, and package report warns of them.
package sourcehealth

import "time"

// Kind says why rows are missing.
type Kind int

// The kinds of problems.
const (
	TrackingRejected Kind = iota // The rows are in xpd.rejected.
	TrackingStalled              // The rows have waited in xpd.queue for a long time.
	FeedRejected                 // A feed has rejected the rows.
	FeedStalled                  // A feed is stopped, failing or late.
)

// Problem describes missing rows. Where the content of the rows is unknown, the fields cover all that the rows may contain.
type Problem struct {
	Kind Kind
	Rows int64 // 0 if unknown

	// The rows are from this period. A zero Until means that the problem continues.
	Since, Until time.Time

	// IsExposure is true for exposures and assignments, and false for events.
	IsExposure bool
	// Subjects has the experiments of the exposures, or the types of the events. Empty means all.
	Subjects []string
}
