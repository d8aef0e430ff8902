package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"github.com/xpd-platform/xpd/feed/wire"
)

// Feeds manages feeds, which load data from other systems. Every method is safe to retry.
type Feeds struct{ Client *Client }

// Feeds returns the methods for feeds.
func (c *Client) Feeds() Feeds { return Feeds{c} }

// The JSON types of feeds. Package wire documents them.
//
//nolint:revive // The comment covers the whole group.
type (
	Feed           = wire.Feed
	FeedCounts     = wire.FeedCounts
	FeedRun        = wire.FeedRun
	FeedFile       = wire.FeedFile
	FeedList       = wire.FeedList
	FeedText       = wire.FeedText
	FeedRange      = wire.FeedRange
	FeedResumption = wire.FeedResumption
	FeedReject     = wire.FeedReject
	FeedRejects    = wire.FeedRejects
	FeedGiven      = wire.FeedGiven
)

// MaxGivenBack is the largest number of rejected lines that one request can retry.
const MaxGivenBack = wire.MaxGivenBack

func feedPath(name, more string) string { return "/v1/feeds/" + url.PathEscape(name) + more }

// List returns the status of all feeds.
func (f Feeds) List(ctx context.Context) ([]Feed, error) {
	all, err := fetch[FeedList](ctx, f.Client, call{method: http.MethodGet, path: "/v1/feeds", slow: true})
	return all.Feeds, err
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

// Run requests a run of a feed and returns without waiting for the run.
func (f Feeds) Run(ctx context.Context, name string, again FeedRange) (Feed, error) {
	return fetch[Feed](ctx, f.Client, call{method: http.MethodPost, path: feedPath(name, "/run"), in: again, slow: true})
}

// Pause stops a feed's run once the current part is stored, and prevents new runs.
func (f Feeds) Pause(ctx context.Context, name string) (Feed, error) {
	return fetch[Feed](ctx, f.Client, call{method: http.MethodPost, path: feedPath(name, "/pause"), slow: true})
}

// Resume restarts a feed that is paused, stopped or failing.
func (f Feeds) Resume(ctx context.Context, name string, how FeedResumption) (Feed, error) {
	return fetch[Feed](ctx, f.Client, call{method: http.MethodPost, path: feedPath(name, "/resume"), in: how, slow: true})
}

// Rejects returns up to 1,000 rejected lines whose IDs are greater than after.
func (f Feeds) Rejects(ctx context.Context, name string, after int64) ([]FeedReject, error) {
	some, err := fetch[FeedRejects](ctx, f.Client, call{method: http.MethodGet, path: feedPath(name, "/rejects?after="+strconv.FormatInt(after, 10)), slow: true})
	return some.Rejects, err
}

// GiveBack retries rejected lines with the corrected column names and cells in mended. If mended is empty, it retries
// all rejected lines unchanged.
func (f Feeds) GiveBack(ctx context.Context, name string, mended []FeedReject) (FeedGiven, error) {
	return fetch[FeedGiven](ctx, f.Client, call{method: http.MethodPost, path: feedPath(name, "/give-back"), in: FeedRejects{Rejects: mended}, slow: true})
}
