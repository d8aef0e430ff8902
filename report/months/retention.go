package months

import "time"

// MaxRetention is the highest number of months that the retention setting accepts.
const MaxRetention = 1200

// ExpiredBefore returns the earliest month that a retention of keep months preserves at the time now. It returns "" if keep is 0.
func ExpiredBefore(now time.Time, keep int) string {
	if keep == 0 {
		return ""
	}
	year, month, _ := now.UTC().Date()
	return Name(time.Date(year, month-time.Month(keep), 1, 0, 0, 0, 0, time.UTC))
}

// RetentionSetting says how long xpd keeps events.
//
//openapi:name RetentionSetting
type RetentionSetting struct {
	Months *int `json:"months"` // The number of months to keep in addition to the current month. 0 keeps all events.
}

// Retention describes the retention setting and the storage of events.
//
//openapi:name RetentionStatus
//openapi:open
type Retention struct {
	Months        int    `json:"months"`                   // The number of months to keep in addition to the current month. 0 keeps all events.
	ExpiredBefore string `json:"expired_before,omitempty"` // The events from before this month have expired.
	DeletedBefore string `json:"deleted_before,omitempty"` // The events from before this month have been deleted.
	WaitingFor    string `json:"waiting_for,omitempty"`    // The experiment or sink that still needs expired events.
	Error         string `json:"error,omitempty"`          // Why the last attempt to delete expired events failed. xpd keeps retrying.

	IncompleteMonths []string `json:"incomplete_months,omitempty"` // The months with archived or deleted events that have not been restored.

	Partitions         []Partition `json:"partitions"`
	PartitioningPaused string      `json:"partitioning_paused,omitempty"` // Why xpd neither starts nor drops partitions.
}

// Partition is a table that stores the events that arrived in one period.
//
//openapi:name EventPartition
//openapi:open
type Partition struct {
	Name    string `json:"name"`
	Bytes   int64  `json:"bytes"`   // The size on disk, including indexes.
	Current bool   `json:"current"` // The partition receives new events.
}

// Reclaimed is the result of dropping the empty partitions of the event table.
//
//openapi:name ReclaimedSpace
//openapi:open
type Reclaimed struct {
	Bytes        int64 `json:"bytes"`         // The disk space that was returned on each node.
	PendingBytes int64 `json:"pending_bytes"` // The size of the empty partitions that are in use. xpd drops them later.
}
