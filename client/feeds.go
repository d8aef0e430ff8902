package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"github.com/xpd-platform/xpd/feed/wire"
)

// Feeds manages feeds, which are scheduled imports from other systems. Every method is safe to retry.
type Feeds struct{ Client *Client }

// Feeds returns the methods for feeds.
func (c *Client) Feeds() Feeds { return Feeds{c} }

type (
	// Feed is the status of a feed.
	Feed = wire.Feed
	// FeedCounts counts the source lines of a feed by outcome.
	FeedCounts = wire.FeedCounts
	// FeedRun is one poll of a feed's source, and the load of the new data.
	FeedRun = wire.FeedRun
	// FeedFile is a source file that a feed has found.
	FeedFile = wire.FeedFile
	// FeedList lists all feeds, ordered by name.
	FeedList = wire.FeedList
	// FeedText is a request to create or change a feed. It holds the text of the feed's definition.
	FeedText = wire.FeedText
	// FeedRange selects source data to reload, by modification time. An empty range loads only new data.
	FeedRange = wire.FeedRange
	// FeedResumption holds the options of [Feeds.Resume].
	FeedResumption = wire.FeedResumption
	// FeedReject is a source line that was rejected.
	FeedReject = wire.FeedReject
	// FeedRejects lists rejected lines, ordered by ID.
	FeedRejects = wire.FeedRejects
	// FeedGiven is the response to [Feeds.GiveBack], which retries rejected lines.
	FeedGiven = wire.FeedGiven
	// FeedComparisonRequest holds the options of [Feeds.Compare].
	FeedComparisonRequest = wire.FeedComparisonRequest
	// FeedComparison is the result of [Feeds.Compare].
	FeedComparison = wire.FeedComparison
	// FeedDifference is an order that differs between a feed's query and xpd.
	FeedDifference = wire.FeedDifference
	// FeedOrder is the state of an order in a [FeedDifference].
	FeedOrder = wire.FeedOrder
)

// MaxGivenBack is the largest number of rejected lines that one call of [Feeds.GiveBack] can retry.
const MaxGivenBack = wire.MaxGivenBack

func feedPath(name, suffix string) string { return "/v1/feeds/" + url.PathEscape(name) + suffix }

// List returns the status of all feeds.
func (f Feeds) List(ctx context.Context) ([]Feed, error) {
	list, err := fetch[FeedList](ctx, f.Client, call{method: http.MethodGet, path: "/v1/feeds", slow: true})
	return list.Feeds, err
}

// Get returns a feed with its definition and its latest files.
func (f Feeds) Get(ctx context.Context, name string) (Feed, error) {
	return fetch[Feed](ctx, f.Client, call{method: http.MethodGet, path: feedPath(name, ""), slow: true})
}

// Apply creates or updates a feed and requests a run.
func (f Feeds) Apply(ctx context.Context, name string, in FeedText) (Feed, error) {
	return fetch[Feed](ctx, f.Client, call{method: http.MethodPut, path: feedPath(name, ""), in: in, slow: true})
}

// Remove deletes a feed, its record of loaded files and its rejected lines. The imported rows remain.
func (f Feeds) Remove(ctx context.Context, name string) error {
	return f.Client.do(ctx, call{method: http.MethodDelete, path: feedPath(name, ""), slow: true}, nil)
}

// Run requests a run of a feed and returns without waiting for the run. The run loads new data, and also reloads the
// source data that reload selects.
func (f Feeds) Run(ctx context.Context, name string, reload FeedRange) (Feed, error) {
	return fetch[Feed](ctx, f.Client, call{method: http.MethodPost, path: feedPath(name, "/run"), in: reload, slow: true})
}

// Pause stops a feed's run once the current batch of rows is stored, and prevents new runs.
func (f Feeds) Pause(ctx context.Context, name string) (Feed, error) {
	return fetch[Feed](ctx, f.Client, call{method: http.MethodPost, path: feedPath(name, "/pause"), slow: true})
}

// Resume restarts a feed that is paused, stopped or failing.
func (f Feeds) Resume(ctx context.Context, name string, options FeedResumption) (Feed, error) {
	return fetch[Feed](ctx, f.Client, call{method: http.MethodPost, path: feedPath(name, "/resume"), in: options, slow: true})
}

// Rejects returns up to 1,000 rejected lines whose IDs are greater than after.
func (f Feeds) Rejects(ctx context.Context, name string, after int64) ([]FeedReject, error) {
	page, err := fetch[FeedRejects](ctx, f.Client, call{method: http.MethodGet, path: feedPath(name, "/rejects?after="+strconv.FormatInt(after, 10)), slow: true})
	return page.Rejects, err
}

// GiveBack retries rejected lines with the column names and cells in corrected. If corrected is empty, GiveBack retries
// all rejected lines unchanged.
func (f Feeds) GiveBack(ctx context.Context, name string, corrected []FeedReject) (FeedGiven, error) {
	return fetch[FeedGiven](ctx, f.Client, call{method: http.MethodPost, path: feedPath(name, "/give-back"), in: FeedRejects{Rejects: corrected}, slow: true})
}

// Compare lists the orders that differ between a feed's query and xpd, and changes nothing. It can take up to an hour. If the
// comparison fails after it has begun, the result has the field Error.
func (f Feeds) Compare(ctx context.Context, name string, in FeedComparisonRequest) (FeedComparison, error) {
	return fetch[FeedComparison](ctx, f.Client, call{method: http.MethodPost, path: feedPath(name, "/compare"), in: in, slow: true, long: true})
}
