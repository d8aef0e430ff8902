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

// TargetVersion is one version of a domain, a layer or a segment.
type TargetVersion = wire.TargetVersion

// Versions returns all versions of a domain, a layer or a segment, the newest first.
func (t Targets) Versions(ctx context.Context, kind experiment.TargetKind, key string) ([]TargetVersion, error) {
	var out wire.TargetVersions
	err := t.c.do(ctx, call{method: http.MethodGet, path: targetPath(kind, key) + "/versions"}, &out)
	return out.Versions, err
}

// VersionOf returns one version of a domain, a layer or a segment, including its definition.
func (t Targets) VersionOf(ctx context.Context, kind experiment.TargetKind, key string, version int64) (TargetVersion, error) {
	return fetch[TargetVersion](ctx, t.c, call{
		method: http.MethodGet, path: targetPath(kind, key) + "/versions/" + strconv.FormatInt(version, 10),
	})
}

func targetPath(kind experiment.TargetKind, key string) string {
	return "/v1/" + url.PathEscape(string(kind)) + "s/" + url.PathEscape(key)
}

// segmentUnitsPath returns the path of a segment's list of IDs.
func segmentUnitsPath(ctx context.Context, segment, unitType string) string {
	path := targetPathWithNote(ctx, targetPath(experiment.TargetSegment, segment)+"/units")
	if strings.Contains(path, "?") {
		return path + "&type=" + url.QueryEscape(unitType)
	}
	return path + "?type=" + url.QueryEscape(unitType)
}

// targetPathWithNote adds the reason and the dry-run flag in ctx (an experiment.Note) to path as query parameters. It omits
// accept_bias, because changes to domains, layers, segments and shared metrics are never refused for biasing results.
func targetPathWithNote(ctx context.Context, path string) string {
	n := experiment.NoteOf(ctx)
	n.AcceptBias = false
	return pathWithNote(experiment.WithNote(ctx, n), path)
}

// expectedETag returns the If-Match header for the Note.IfVersion in ctx, or "".
func expectedETag(ctx context.Context) string {
	if version := experiment.NoteOf(ctx).IfVersion; version != 0 {
		return etag(version)
	}
	return ""
}
