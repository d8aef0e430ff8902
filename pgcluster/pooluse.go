package pgcluster

import "time"

// PoolUse is the usage of a node's connection pool to the primary.
type PoolUse struct {
	Size      int          `json:"size"`
	InUse     int          `json:"in_use"`
	Waiting   int          `json:"waiting"`           // The number of waiting callers. One caller can stand for many requests.
	Exhausted bool         `json:"exhausted"`         // True if no connection was free for most of the last ten seconds.
	Holders   []PoolHolder `json:"holders,omitempty"` // The users of the connections, the largest first.
}

// PoolHolder is one kind of work that holds pool connections.
//
//openapi:inline
type PoolHolder struct {
	Name    string        `json:"name"`
	Count   int           `json:"count"`
	Longest time.Duration `json:"longest_ns"`
}
