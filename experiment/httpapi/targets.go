package httpapi

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/internal/route"
)

// Targets stores the domains and segments that define the audience of experiments. A Put method creates or updates an
// object, and returns experiment.ErrConflict unless version is the current version or 0.
type Targets interface {
	Domains(ctx context.Context) ([]experiment.Domain, error)
	PutDomain(ctx context.Context, d experiment.Domain, version int64) (experiment.Domain, error)
	Segments(ctx context.Context) ([]experiment.Segment, error)
	PutSegment(ctx context.Context, g experiment.Segment, version int64) (experiment.Segment, error)
	Lister
}

// Lister stores unit lists and testers, and creates preview tokens. ListUnits replaces the list of a segment.
// ForceTreatment forces a treatment for a unit, and an empty treatment removes the tester.
type Lister interface {
	ListUnits(ctx context.Context, segment string, units []experiment.UnitKey) (experiment.Segment, error)
	ForceTreatment(ctx context.Context, key string, u experiment.Unit, treatment string) error
	PreviewTreatment(ctx context.Context, key, treatment string, expires time.Time) (string, error)
}

func listTargetRoutes(targets Targets, logger *slog.Logger) []route.Route {
	s := &targetServer{targets, time.Now}
	rows := []route.Route{{
		Pattern: "GET /v1/domains", ID: "listDomains", Summary: "List domains",
		Access: route.Experiments(), Handler: route.NoBody(s.listDomains),
	}, {
		Pattern: "GET /v1/domains/{key}", ID: "getDomain", Summary: "Get a domain",
		Access: route.Experiments(), Handler: route.NoBody(s.getDomain), Responses: describeETag(),
	}, {
		Pattern: "PUT /v1/domains/{key}", ID: "putDomain", Summary: "Create a domain, or replace its whole definition",
		Access: route.Experiments(), Handler: route.Decoding[domainJSON](s.putDomain), Params: changeParams(ifMatchParam()), Responses: describeETag(),
	}, {
		Pattern: "GET /v1/segments", ID: "listSegments", Summary: "List audience segments",
		Access: route.Experiments(), Handler: route.NoBody(s.listSegments),
	}, {
		Pattern: "GET /v1/segments/{key}", ID: "getSegment", Summary: "Get an audience segment",
		Access: route.Experiments(), Handler: route.NoBody(s.getSegment), Responses: describeETag(),
	}, {
		Pattern: "PUT /v1/segments/{key}", ID: "putSegment", Summary: "Create an audience segment, or replace its rule and description",
		Access: route.Experiments(), Handler: route.Decoding[segmentJSON](s.putSegment), Params: changeParams(ifMatchParam()), Responses: describeETag(),
	}, {
		Pattern: "DELETE /v1/segments/{key}", ID: "deleteSegment", Summary: "Delete an audience segment that no rule uses",
		Access: route.Experiments(), Handler: route.NoBody(withKey(s.deleteSegment)), Params: changeParams(ifMatchParam()),
	}, {
		Pattern: "PUT /v1/segments/{key}/units", ID: "listUnits", Summary: "Replace the list of units of a segment",
		Access: route.Experiments(), Handler: route.NoBody(withKey(s.putSegmentUnits)), Responses: describeETag(),
		Params: changeParams(route.Query[string]("type", "The unit type, such as user.").Require(), ifMatchParam()),
		Body:   &route.Body{Description: "One ID on each line, at most 1,000,000.", Content: route.Content{"text/plain": ""}},
	}, {
		Pattern: "PUT /v1/experiments/{key}/testers/{type}/{id}", ID: "forceTreatment", Summary: "Force a treatment for a tester",
		Description: "The treatment applies in every state of the experiment, and reports do not count it.",
		Access:      route.Experiments(), Handler: route.JSON(s.putTester),
	}, {
		Pattern: "DELETE /v1/experiments/{key}/testers/{type}/{id}", ID: "endForcedTreatment", Summary: "Remove the forced treatment of a tester",
		Access: route.Experiments(), Handler: route.NoBody(s.deleteTester),
	}, {
		Pattern: "POST /v1/experiments/{key}/previews", ID: "previewTreatment", Summary: "Create a preview token for a treatment",
		Access: route.Experiments(), Handler: route.Decoding[wire.PreviewRequest](withKey(s.createPreview)),
	}}
	rows = withNote(logger, slices.Concat(rows, s.listVersionRoutes(), listSharedMetricRoutes(targets)))
	return withDeadline(listTimeout, append(rows, listInspectionRoutes(targets)...))
}

// disableUnless makes rows return 404 unless the store supports them.
func disableUnless(supported bool, rows []route.Route) []route.Route {
	if supported {
		return rows
	}
	for i := range rows {
		rows[i].Handler = route.NoBody(func(*route.Request) (route.None, error) {
			return route.None{}, kindNoRoute.problem("this server's store does not support this route")
		})
	}
	return rows
}

// listTimeout is the timeout of the routes of targets. It is long enough to upload a segment's list of a million units
// during a failover.
const listTimeout = 2 * time.Minute

// Bounds of a list of units.
const (
	maxListed    = 1_000_000
	maxListBytes = 300 << 20
)

type targetServer struct {
	targets Targets
	now     func() time.Time
}

func (s *targetServer) listDomains(r *route.Request) (wire.Domains, error) {
	domains, err := s.targets.Domains(r.Context())
	if err != nil {
		return wire.Domains{}, err
	}
	return wire.Domains{Domains: append([]experiment.Domain{}, domains...)}, nil
}

func (s *targetServer) getDomain(r *route.Request) (experiment.Domain, error) {
	domains, err := s.targets.Domains(r.Context())
	if err != nil {
		return experiment.Domain{}, err
	}
	return findByPathKey(r, domains, func(d experiment.Domain) (string, int64) { return d.Key, d.Version })
}

// putDomain accepts a domain as the API returned it, and ignores the read-only fields.
func (s *targetServer) putDomain(r *route.Request) (domainJSON, error) {
	var d domainJSON
	version, err := readKeyedBody(r, &d, &d.Key)
	if err != nil {
		return domainJSON{}, err
	}
	if d.Parent == "" && d.Key != experiment.EveryoneDomain {
		d.Parent = experiment.EveryoneDomain
	}
	before, err := s.domainsWithRoot(r.Context())
	if err != nil {
		return domainJSON{}, err
	}
	stored, err := s.targets.PutDomain(r.Context(), d.Domain, version)
	if err != nil {
		return domainJSON{}, err
	}
	out := domainJSON{Domain: stored, Warnings: warnAboutImpact(r.Context(), true), Impact: impactOf(r.Context())}
	if i := slices.IndexFunc(before, func(old experiment.Domain) bool { return old.Key == d.Key }); i >= 0 {
		out.Warnings = append(out.Warnings, warnAboutRemovedSettings(before[i], d.Domain)...)
		if experiment.NoteOf(r.Context()).DryRun {
			out.Changes = experiment.DomainChanges(before[i], d.Domain)
		}
	}
	setStoredETag(r, stored.Version)
	return out, nil
}

// warnAboutRemovedSettings names the settings that next lacks, because a caller may expect a PUT to keep the omitted fields.
func warnAboutRemovedSettings(old, next experiment.Domain) (out warnings) {
	if old.SecondPerson && !next.SecondPerson {
		out.add("second_person: this change turns off the domain's approval requirement")
	}
	if old.Holdout > 0 && next.Holdout == 0 {
		out.add("holdout: this change removes the domain's holdout")
	}
	if old.Withhold && !next.Withhold {
		out.add("withhold_shipped: the domain no longer withholds shipped treatments")
	}
	if len(old.Values) > 0 && len(next.Values) == 0 {
		out.add("values: this change removes all of the domain's values")
	}
	return out
}

func (s *targetServer) listSegments(r *route.Request) (wire.Segments, error) {
	segments, err := s.targets.Segments(r.Context())
	if err != nil {
		return wire.Segments{}, err
	}
	return wire.Segments{Segments: append([]experiment.Segment{}, segments...)}, nil
}

func (s *targetServer) getSegment(r *route.Request) (experiment.Segment, error) {
	segments, err := s.targets.Segments(r.Context())
	if err != nil {
		return experiment.Segment{}, err
	}
	return findByPathKey(r, segments, func(g experiment.Segment) (string, int64) { return g.Key, g.Version })
}

// segmentDeleter is an optional interface of Targets.
type segmentDeleter interface {
	DeleteSegment(ctx context.Context, key string) error
}

func (s *targetServer) deleteSegment(r *route.Request, key string) (route.None, error) {
	deleter, ok := s.targets.(segmentDeleter)
	if !ok {
		return route.None{}, kindNoRoute.problem("this server's store does not support deleting segments")
	}
	ctx, err := withIfMatch(r.Request)
	if err != nil {
		return route.None{}, err
	}
	return route.None{}, deleter.DeleteSegment(ctx, key)
}

func (s *targetServer) putSegment(r *route.Request) (segmentJSON, error) {
	var g segmentJSON
	version, err := readKeyedBody(r, &g, &g.Key)
	if err != nil {
		return segmentJSON{}, err
	}
	stored, err := s.targets.PutSegment(r.Context(), g.Segment, version)
	if err != nil {
		return segmentJSON{}, err
	}
	changes, err := dryRunChanges(r.Request, s.targets.Segments, func(old experiment.Segment) bool { return old.Key == g.Key },
		func(old experiment.Segment) []experiment.Change {
			return experiment.SegmentChanges(old, g.Segment, experiment.ListChange{})
		})
	if err != nil {
		return segmentJSON{}, err
	}
	setStoredETag(r, stored.Version)
	return segmentJSON{stored, changes, warnAboutImpact(r.Context(), true), impactOf(r.Context())}, nil
}

// putSegmentUnits reads one ID per line. Only the hashed keys are stored, so the list contains no IDs.
func (s *targetServer) putSegmentUnits(r *route.Request, key string) (segmentJSON, error) {
	unitType := r.URL.Query().Get("type")
	if unitType == "" {
		return segmentJSON{}, invalid("type", "is required: give the type of the units, such as user")
	}
	var units []experiment.UnitKey
	var warns warnings
	lines := bufio.NewScanner(r.Body) // limitBodies enforces maxListBytes.
	lineNumber := 1
	for ; lines.Scan(); lineNumber++ {
		id := strings.TrimSpace(strings.TrimPrefix(lines.Text(), "\ufeff"))
		if id == "" {
			continue
		}
		if strings.ContainsAny(id, ",;\t\"") {
			return segmentJSON{}, invalid("line "+strconv.Itoa(lineNumber), "has several columns or contains quotes: the body must have one ID per line")
		}
		if name := strings.ToLower(id); len(units) == 0 && (name == "id" || name == "unit_id" || name == unitType+"_id") {
			continue // Skip a column heading.
		}
		u, err := experiment.AdmitUnit(unitType, id)
		if err != nil {
			return segmentJSON{}, renameUnitField("line "+strconv.Itoa(lineNumber), err)
		}
		if len(units) == maxListed {
			return segmentJSON{}, &problem.Problem{Kind: problem.TooLarge(), Detail: "a segment's list can have at most 1,000,000 units"}
		}
		warns.addIfSuspicious(u)
		units = append(units, u.Key())
	}
	if err := lines.Err(); errors.Is(err, bufio.ErrTooLong) {
		return segmentJSON{}, invalid("line "+strconv.Itoa(lineNumber), "is too long: the body must have one ID per line")
	} else if err != nil {
		return segmentJSON{}, err
	}
	stored, err := s.replaceList(r.Request, key, units)
	if err != nil {
		return segmentJSON{}, err
	}
	stored.Warnings, stored.Impact = append(warns, warnAboutImpact(r.Context(), true)...), impactOf(r.Context())
	setStoredETag(r, stored.Version)
	return stored, nil
}

func (s *targetServer) putTester(r *route.Request, req wire.Tester) (wire.Tester, error) {
	if req.Treatment == "" {
		return wire.Tester{}, invalid("treatment", "is required")
	}
	err := s.setTester(r.Request, req.Treatment)
	req.Impact = impactOf(r.Context())
	return req, err
}

func (s *targetServer) deleteTester(r *route.Request) (route.None, error) {
	return route.None{}, s.setTester(r.Request, "")
}

// setTester forces a treatment for the unit and the experiment in the path. An empty treatment removes the tester.
func (s *targetServer) setTester(r *http.Request, treatment string) error {
	key, err := KeyParam(r)
	if err != nil {
		return err
	}
	unit, _, err := unitParam(r)
	if err != nil {
		return err
	}
	return s.targets.ForceTreatment(r.Context(), key, unit, treatment)
}

// maxPreviewHours limits how long a leaked preview link works.
const maxPreviewHours = 24 * 90

func (s *targetServer) createPreview(r *route.Request, key string) (wire.Preview, error) {
	var req wire.PreviewRequest
	if err := r.Decode(&req); err != nil {
		return wire.Preview{}, err
	}
	if req.Hours < 0 || req.Hours > maxPreviewHours {
		return wire.Preview{}, invalid("hours", "must be from 0 to %d, but is %d", maxPreviewHours, req.Hours)
	}
	expires := s.now().Add(time.Duration(cmp.Or(req.Hours, 24)) * time.Hour).UTC().Truncate(time.Second)
	text, err := s.targets.PreviewTreatment(r.Context(), key, req.Treatment, expires)
	if err != nil {
		return wire.Preview{}, err
	}
	return wire.Preview{Text: text, Expires: expires}, nil
}

// findByPathKey returns the element of items whose key is in the path, and sets its ETag.
func findByPathKey[T any](r *route.Request, items []T, describe func(T) (key string, version int64)) (zero T, _ error) {
	key, err := KeyParam(r.Request)
	if err != nil {
		return zero, err
	}
	for _, item := range items {
		if k, version := describe(item); k == key {
			setETag(r, version)
			return item, nil
		}
	}
	return zero, experiment.ErrNotFound
}

// readKeyedBody decodes the body of a PUT, sets its key from the path, and returns the version from If-Match.
func readKeyedBody(r *route.Request, into any, key *string) (version int64, err error) {
	if version, err = parseIfMatch(r.Request); err != nil {
		return 0, err
	}
	pathKey, err := KeyParam(r.Request)
	if err != nil {
		return 0, err
	}
	if err := r.Decode(into); err != nil {
		return 0, err
	}
	if *key != "" && *key != pathKey {
		return 0, invalid("key", "must be %q, the key in the path", pathKey)
	}
	*key = pathKey
	return version, nil
}
