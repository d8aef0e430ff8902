// Package wire declares the JSON types of the feed routes. The server and package client share them, so this
// package imports only the standard library.
package wire

import (
	"strconv"
	"strings"
	"time"
)

// Feed is the status of a feed, which is a scheduled import from another system.
type Feed struct {
	Name     string `json:"name"`
	From     string `json:"from"` // The address of the source.
	To       string `json:"to"`   // The destination of the rows.
	Schedule string `json:"schedule"`
	// One of waiting (for the next run), running, failing (the last run failed), late (no new data for too long),
	// stopped (by too many rejected lines) and paused (by a user).
	State   string `json:"state"`
	Trouble string `json:"trouble,omitempty"` // Why the feed needs attention. Absent if the feed needs none.

	Running  *FeedRun  `json:"running,omitempty"`
	LastRun  *FeedRun  `json:"last_run,omitempty"`
	NextRun  time.Time `json:"next_run,omitzero"`
	LastLoad *FeedRun  `json:"last_load,omitempty"` // The last run that read any lines.
	Rejects  int64     `json:"rejects"`             // The number of rejected lines that xpd keeps.

	Cursor string `json:"cursor,omitempty"` // The highest cursor value that a PostgreSQL source has returned. Absent for other sources.

	Asked    int64 `json:"asked"`    // The number of runs that users have requested.
	Answered int64 `json:"answered"` // The number of requested runs that have finished.

	Text  string     `json:"text,omitempty"`  // The feed's definition file. Absent in lists.
	Files []FeedFile `json:"files,omitempty"` // The latest source files. Absent in lists.
}

// Remarks returns messages that explain the feed's state and say what to do.
func (f Feed) Remarks() []string {
	var remarks []string
	last := f.LastRun
	switch {
	case f.State == "stopped" && strings.HasPrefix(f.From, "postgres"):
		remarks = append(remarks, f.Trouble, "xpd feed rejects "+f.Name+" lists the rejected rows. Fix the feed definition and apply it, "+
			"or fix the rows in the database and run xpd feed resume "+f.Name+"; add --skip to load the batch without its rejected rows")
	case f.State == "stopped":
		remarks = append(remarks, f.Trouble, "xpd feed rejects "+f.Name+" lists the rejected rows. Fix the feed definition and apply it, "+
			"or fix the source file and run xpd feed resume "+f.Name+"; add --skip to skip that file")
	case last != nil && last.Error != "":
		remarks = append(remarks, "the last run failed: "+last.Error)
		if last.File != "" {
			remarks = append(remarks, "later files are not loaded until you fix the error, or skip the file with xpd feed resume "+f.Name+" --skip")
		}
	case last == nil && f.Running == nil && f.Asked == 0:
		remarks = append(remarks, "the feed has no schedule: start a run with xpd feed run "+f.Name)
	}
	if f.Running != nil && f.Running.DescribePages() != "" {
		remarks = append(remarks, f.Running.DescribePages())
	}
	if f.State == "late" {
		remarks = append(remarks, f.Trouble)
	}
	if last != nil && last.Warning != "" {
		remarks = append(remarks, "warning: "+last.Warning)
	}
	if last != nil && last.Waiting > 0 {
		remarks = append(remarks, "waiting for recently modified files ("+strconv.Itoa(last.Waiting)+"), which will be loaded automatically")
	}
	if last != nil && last.Error == "" && last.Waiting == 0 && f.LastLoad == nil {
		remarks = append(remarks, "no rows have been found yet at "+f.From)
	}
	return remarks
}

// FeedCounts counts source lines and their outcomes. Several lines can form one row, and some lines form no row.
type FeedCounts struct {
	Lines    int64 `json:"lines"`
	Rows     int64 `json:"rows"`    // The number of rows that were new or changed.
	Present  int64 `json:"present"` // The number of rows that already existed.
	Rejected int64 `json:"rejected"`

	Corrected int64 `json:"corrected,omitempty"` // The number of orders whose total changed.
	Moved     int64 `json:"moved,omitempty"`     // The number of orders whose buyer changed.
}

// FeedRun is one poll of the source, and the load of its new data.
type FeedRun struct {
	FeedCounts

	Began   time.Time `json:"began"`
	Ended   time.Time `json:"ended,omitzero"`
	Files   int       `json:"files"`
	File    string    `json:"file,omitempty"`    // The file that the run is loading, or at which it failed.
	Waiting int       `json:"waiting,omitempty"` // The number of files that were postponed because they may still be written to.
	Error   string    `json:"error,omitempty"`
	Warning string    `json:"warning,omitempty"` // A warning about the source, such as loaded files that are gone.
	Removed int64     `json:"removed,omitempty"` // The number of rows that were deleted from the table of a snapshot feed.

	FetchedPages int `json:"fetched_pages,omitempty"` // The pages of an HTTP source that the run has fetched so far. Absent after the run.
	FetchedRows  int `json:"fetched_rows,omitempty"`  // The rows on those pages.
}

// DescribePages returns the progress of a run that is still fetching pages, and "" for any other run.
func (r FeedRun) DescribePages() string {
	if r.FetchedPages == 0 || r.Lines > 0 {
		return ""
	}
	return "pages fetched: " + strconv.Itoa(r.FetchedPages) + ", rows fetched: " + strconv.Itoa(r.FetchedRows)
}

// FeedFile is a source file that a feed has found.
type FeedFile struct {
	FeedCounts

	Name    string    `json:"name"`
	State   string    `json:"state"` // One of loading, loaded, refused (the file failed, and nothing was loaded) and skipped (by a user).
	Began   time.Time `json:"began"`
	Remarks []string  `json:"remarks,omitempty"` // Notes on how the file was read.
}

// FeedList lists all feeds, ordered by name.
type FeedList struct {
	Feeds []Feed `json:"feeds"`
}

// FeedText is a request to create or change a feed.
type FeedText struct {
	Text string `json:"text"` // The definition file, in YAML.
}

// FeedRange selects source data to reload, by modification time. An empty range loads only new data.
type FeedRange struct {
	From time.Time `json:"from,omitzero"` // The start of the range, inclusive.
	To   time.Time `json:"to,omitzero"`   // The end of the range, exclusive. The default is now.
}

// FeedResumption is a request to resume a feed.
type FeedResumption struct {
	Skip bool `json:"skip,omitempty"` // Skip the file at which the feed failed, until that file changes.
}

// FeedReject is a source line that was rejected.
type FeedReject struct {
	ID     int64    `json:"id"`
	File   string   `json:"file,omitempty"`
	Line   int64    `json:"line,omitempty"`
	Reason string   `json:"reason,omitempty"`
	Raw    string   `json:"raw,omitempty"`   // The original text of the line.
	Names  []string `json:"names,omitempty"` // The column names.
	Cells  []string `json:"cells,omitempty"` // The values. Absent if the line could not be parsed.
}

// FeedRejects lists rejected lines, ordered by ID.
type FeedRejects struct {
	Rejects []FeedReject `json:"rejects" jsonschema:"optional"`
}

// FeedGiven is the response to a request to retry rejected lines.
type FeedGiven struct {
	Taken int64 `json:"taken"` // The number of lines that are queued for a retry. xpd has requested a run for them.
	Feed  Feed  `json:"feed"`
}

// MaxGivenBack is the largest number of rejected lines that one request can retry.
const MaxGivenBack = 25_000
