package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// Feeds load other systems' data by themselves. Each call may be repeated.
type Feeds struct{ Client *Client }

// Feed is how one stands.
type Feed struct {
	Name     string `json:"name"`
	From     string `json:"from"`
	To       string `json:"to"`
	Schedule string `json:"schedule"`
	State    string `json:"state"`             // waiting, running, failing, late, stopped or paused
	Trouble  string `json:"trouble,omitempty"` // why somebody should see to it

	Running  *FeedRun  `json:"running,omitempty"`
	LastRun  *FeedRun  `json:"last_run,omitempty"`
	NextRun  time.Time `json:"next_run,omitzero"`
	LastLoad *FeedRun  `json:"last_load,omitempty"` // the last run that had lines
	Rejects  int64     `json:"rejects"`             // that are kept

	// Asked counts the runs that people have asked for; those up to Answered are over.
	Asked    int64 `json:"asked"`
	Answered int64 `json:"answered"`

	Text  string     `json:"text,omitempty"`  // of its file; only from Get
	Files []FeedFile `json:"files,omitempty"` // the latest; likewise
}

// Remarks tell people what the state leaves out, and what to do.
func (f Feed) Remarks() []string {
	var all []string
	last := f.LastRun
	switch {
	case f.State == "stopped":
		all = append(all, f.Trouble, "xpd feed rejects "+f.Name+" shows them. Mend the feed's file and apply it, or the source's and xpd feed resume "+f.Name+"; with --skip it passes over that file")
	case last != nil && last.Error != "":
		all = append(all, "its last run has failed: "+last.Error)
		if last.File != "" {
			all = append(all, "no later file is loaded until that is mended, or xpd feed resume "+f.Name+" --skip passes over it")
		}
	case last == nil && f.Running == nil && f.Asked == 0:
		all = append(all, "it has no schedule: xpd feed run "+f.Name+" runs it")
	}
	if f.State == "late" {
		all = append(all, f.Trouble)
	}
	if last != nil && last.Waiting > 0 {
		all = append(all, "it waits for files that were written to a moment ago ("+strconv.Itoa(last.Waiting)+"), and loads them by itself")
	}
	if last != nil && last.Error == "" && last.Waiting == 0 && f.LastLoad == nil {
		all = append(all, "it has found no line yet at "+f.From)
	}
	return all
}

// FeedCounts account for lines. Several may be one row, and some none.
type FeedCounts struct {
	Lines    int64 `json:"lines"`
	Rows     int64 `json:"rows"`    // that were new or changed
	Present  int64 `json:"present"` // rows that were there already
	Rejected int64 `json:"rejected"`

	Corrected int64 `json:"corrected,omitempty"` // of the rows: sums of orders that had another before
}

// FeedRun is one look at the source, and the load of what was new.
type FeedRun struct {
	FeedCounts

	Began   time.Time `json:"began"`
	Ended   time.Time `json:"ended,omitzero"`
	Files   int       `json:"files"`
	File    string    `json:"file,omitempty"`    // at which it is, or failed
	Waiting int       `json:"waiting,omitempty"` // files that may still be written to
	Error   string    `json:"error,omitempty"`
}

// FeedFile is one that a feed has met.
type FeedFile struct {
	FeedCounts

	Name    string    `json:"name"`
	State   string    `json:"state"` // loading, loaded, refused or skipped
	Began   time.Time `json:"began"`
	Remarks []string  `json:"remarks,omitempty"` // on how it was read
}

// FeedList has all, by their names.
type FeedList struct {
	Feeds []Feed `json:"feeds"`
}

// FeedText is the file of a feed.
type FeedText struct {
	Text string `json:"text"`
}

// FeedRange has what was changed at the source in that time loaded again. Zero: only what is new.
type FeedRange struct {
	From time.Time `json:"from,omitzero"`
	To   time.Time `json:"to,omitzero"` // not included; zero: now
}

// FeedResumption lets a feed go on.
type FeedResumption struct {
	Skip bool `json:"skip,omitempty"` // the file at which it has failed, until that changes
}

// FeedReject is a line that was left out.
type FeedReject struct {
	ID     int64    `json:"id"`
	File   string   `json:"file,omitempty"`
	Line   int64    `json:"line,omitempty"`
	Reason string   `json:"reason,omitempty"`
	Raw    string   `json:"raw,omitempty"`
	Names  []string `json:"names,omitempty"` // of the columns
	Cells  []string `json:"cells,omitempty"` // none if the line could not be read
}

// FeedRejects are some, by their ids.
type FeedRejects struct {
	Rejects []FeedReject `json:"rejects"`
}

// FeedGiven says what has become of rejects that were given back.
type FeedGiven struct {
	Taken int64 `json:"taken"` // for the next run, which is asked for
	Feed  Feed  `json:"feed"`
}

// MaxGivenBack bounds the rejects that are given back at once.
const MaxGivenBack = 25_000

func feedPath(name, more string) string { return "/v1/feeds/" + url.PathEscape(name) + more }

// List changes nothing.
func (f Feeds) List(ctx context.Context) ([]Feed, error) {
	all, err := fetch[FeedList](ctx, f.Client, call{method: http.MethodGet, path: "/v1/feeds", slow: true})
	return all.Feeds, err
}

// Get returns one with its text and its latest files.
func (f Feeds) Get(ctx context.Context, name string) (Feed, error) {
	return fetch[Feed](ctx, f.Client, call{method: http.MethodGet, path: feedPath(name, ""), slow: true})
}

// Apply makes or changes one, and has it run.
func (f Feeds) Apply(ctx context.Context, name string, in FeedText) (Feed, error) {
	return fetch[Feed](ctx, f.Client, call{method: http.MethodPut, path: feedPath(name, ""), in: in, slow: true})
}

// Remove forgets one, with which files it has loaded and its rejects. The rows stay.
func (f Feeds) Remove(ctx context.Context, name string) error {
	return f.Client.do(ctx, call{method: http.MethodDelete, path: feedPath(name, ""), slow: true}, nil)
}

// Run asks for a run, and does not wait for it.
func (f Feeds) Run(ctx context.Context, name string, again FeedRange) (Feed, error) {
	return fetch[Feed](ctx, f.Client, call{method: http.MethodPost, path: feedPath(name, "/run"), in: again, slow: true})
}

// Pause ends its run after the part that is being stored, and lets none begin.
func (f Feeds) Pause(ctx context.Context, name string) (Feed, error) {
	return fetch[Feed](ctx, f.Client, call{method: http.MethodPost, path: feedPath(name, "/pause"), slow: true})
}

// Resume lets one run that is paused, stopped or failing.
func (f Feeds) Resume(ctx context.Context, name string, how FeedResumption) (Feed, error) {
	return fetch[Feed](ctx, f.Client, call{method: http.MethodPost, path: feedPath(name, "/resume"), in: how, slow: true})
}

// Rejects returns up to a thousand that come after an id.
func (f Feeds) Rejects(ctx context.Context, name string, after int64) ([]FeedReject, error) {
	some, err := fetch[FeedRejects](ctx, f.Client, call{method: http.MethodGet, path: feedPath(name, "/rejects?after="+strconv.FormatInt(after, 10)), slow: true})
	return some.Rejects, err
}

// GiveBack has rejects loaded with the names and cells that are given, or, if there is none, all as they are.
func (f Feeds) GiveBack(ctx context.Context, name string, mended []FeedReject) (FeedGiven, error) {
	return fetch[FeedGiven](ctx, f.Client, call{method: http.MethodPost, path: feedPath(name, "/give-back"), in: FeedRejects{mended}, slow: true})
}
