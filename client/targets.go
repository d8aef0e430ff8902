package client

import (
	"context"
	"net/http"
	"net/url"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
)

// Targets manages the objects that determine an experiment's audience: domains, segments, testers and exclusions.
type Targets struct{ c *Client }

// Targets returns the accessor for domains, segments, testers and exclusions.
func (c *Client) Targets() Targets { return Targets{c} }

// CreateLayer creates a layer in a domain. If an identical layer already exists, CreateLayer returns it.
func (t Targets) CreateLayer(ctx context.Context, l experiment.Layer) (Layer, error) {
	in := wire.LayerDefinition{Key: l.Key, UnitType: l.UnitType, Domain: l.Domain}
	return fetch[Layer](ctx, t.c, call{method: http.MethodPost, path: targetPathWithNote(ctx, "/v1/layers"), in: in})
}

// Domains returns all domains.
func (t Targets) Domains(ctx context.Context) ([]experiment.Domain, error) {
	var out wire.Domains
	err := t.c.do(ctx, call{method: http.MethodGet, path: "/v1/domains"}, &out)
	return out.Domains, err
}

// PutDomain creates a domain or changes the given version. Version 0 matches any version.
func (t Targets) PutDomain(ctx context.Context, d experiment.Domain, version int64) (experiment.Domain, error) {
	return putVersioned[experiment.Domain](ctx, t.c, "/v1/domains/"+url.PathEscape(d.Key), version, d)
}

// Segments returns all segments.
func (t Targets) Segments(ctx context.Context) ([]experiment.Segment, error) {
	var out wire.Segments
	err := t.c.do(ctx, call{method: http.MethodGet, path: "/v1/segments"}, &out)
	return out.Segments, err
}

// PutSegment creates an audience segment or changes the given version. Version 0 matches any version. The segment's
// list of IDs is unchanged.
func (t Targets) PutSegment(ctx context.Context, g experiment.Segment, version int64) (experiment.Segment, error) {
	return putVersioned[experiment.Segment](ctx, t.c, "/v1/segments/"+url.PathEscape(g.Key), version, g)
}

// DeleteSegment deletes a segment that no flag, other segment or unarchived experiment uses. It honors Note.IfVersion.
func (t Targets) DeleteSegment(ctx context.Context, key string) error {
	path := targetPathWithNote(ctx, targetPath(experiment.TargetSegment, key))
	return t.c.do(ctx, call{method: http.MethodDelete, path: path, ifMatch: expectedETag(ctx)}, nil)
}

// ListUnits replaces a segment's list of IDs with the given IDs, which all have the type unitType.
func (t Targets) ListUnits(ctx context.Context, segment, unitType string, ids []string) (experiment.Segment, error) {
	g, err := t.ReplaceList(ctx, segment, unitType, ids, 0)
	return g.Segment, err
}

// ReplaceList is like [Targets.ListUnits], but changes only the given version, and returns the warnings. A dry run also returns the
// numbers of added and removed IDs. Version 0 matches any version.
func (t Targets) ReplaceList(ctx context.Context, segment, unitType string, ids []string, version int64) (ChangedSegment, error) {
	q := call{
		method: http.MethodPut, path: segmentUnitsPath(ctx, segment, unitType),
		lines: []byte(strings.Join(ids, "\n") + "\n"), slow: true, background: true,
	}
	if version != 0 {
		q.ifMatch = etag(version)
	}
	return fetch[ChangedSegment](ctx, t.c, q)
}

// TryTreatment makes a unit a tester: it forces the unit's treatment, whatever the experiment's state. An empty
// treatment removes the tester. Reports ignore testers.
func (t Targets) TryTreatment(ctx context.Context, experimentKey string, u Unit, treatment string) error {
	q := call{method: http.MethodPut, path: experimentPath(experimentKey) + "/testers/" + unitPath(u), in: wire.Tester{Treatment: treatment}}
	if treatment == "" {
		q.method, q.in = http.MethodDelete, nil
	}
	return t.c.do(ctx, q, nil)
}

// Exclude excludes a unit from all reports, including reports of past runs. An empty reason removes the exclusion.
func (t Targets) Exclude(ctx context.Context, u Unit, reason string) error {
	q := call{method: http.MethodPut, path: "/v1/units/" + unitPath(u) + "/exclusion", in: wire.Exclusion{Reason: reason}}
	if reason == "" {
		q.method, q.in = http.MethodDelete, nil
	}
	return t.c.do(ctx, q, nil)
}

func unitPath(u Unit) string { return url.PathEscape(u.Type) + "/" + url.PathEscape(u.ID) }

// putVersioned creates or replaces the object at path. A nonzero version is sent as If-Match, so the change fails if the
// object has another version.
func putVersioned[T any](ctx context.Context, c *Client, path string, version int64, in T) (T, error) {
	q := call{method: http.MethodPut, path: targetPathWithNote(ctx, path), in: in}
	if version != 0 {
		q.ifMatch = etag(version)
	}
	return fetch[T](ctx, c, q)
}
