package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
)

// Version is one version of an experiment.
type Version = wire.Version

// ExperimentVersions reads the version history of experiments.
type ExperimentVersions struct{ c *Client }

// Versions returns the accessor that reads the version history of experiments.
func (c *Client) Versions() ExperimentVersions { return ExperimentVersions{c} }

// List returns all versions of an experiment, with the newest first.
func (v ExperimentVersions) List(ctx context.Context, key string) ([]Version, error) {
	var out wire.Versions
	err := v.c.do(ctx, call{method: http.MethodGet, path: experimentPath(key) + "/versions"}, &out)
	return out.Versions, err
}

// Get returns one version of an experiment.
// To revert to that version, pass its definition to Client.ReviseExperiment.
func (v ExperimentVersions) Get(ctx context.Context, key string, version int64) (Version, error) {
	return fetch[Version](ctx, v.c, call{method: http.MethodGet, path: experimentPath(key) + "/versions/" + strconv.FormatInt(version, 10)})
}

// pathWithNote adds the experiment.Note of ctx to path as query parameters: the reason for a change, whether it is a
// dry run, and whether bias is accepted.
func pathWithNote(ctx context.Context, path string) string {
	n := experiment.NoteOf(ctx)
	q := url.Values{}
	if n.Reason != "" {
		q.Set("reason", n.Reason)
	}
	if n.DryRun {
		q.Set("dry_run", "1")
	}
	if n.AcceptBias {
		q.Set("accept_bias", "1")
	}
	return strings.TrimSuffix(path+"?"+q.Encode(), "?")
}
