package httpapi

import (
	"bufio"
	"cmp"
	"context"
	_ "embed" // for the fragment of OpenAPI
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/go-chi/chi/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/problem"
)

//go:embed targets_openapi.json
var targetsOpenAPI []byte

// Targets keeps whom experiments are for. A put makes what is not there, and fails with
// experiment.ErrConflict if the version is not the current one; 0 stands for any.
type Targets interface {
	Domains(ctx context.Context) ([]experiment.Domain, error)
	PutDomain(ctx context.Context, d experiment.Domain, version int64) (experiment.Domain, error)
	Segments(ctx context.Context) ([]experiment.Segment, error)
	PutSegment(ctx context.Context, g experiment.Segment, version int64) (experiment.Segment, error)
	Lister
}

// Lister keeps lists of units. ListUnits replaces that of a segment; ForceTreatment gives a
// unit a treatment to try, or, if it is empty, none any more.
type Lister interface {
	ListUnits(ctx context.Context, segment string, units []experiment.UnitKey) (experiment.Segment, error)
	ForceTreatment(ctx context.Context, key string, u experiment.Unit, treatment string) error
	PreviewTreatment(ctx context.Context, key, treatment string, expires time.Time) (string, error)
}

// TargetRoutes returns the routes of domains, segments and testers, for Options.Extra.
func TargetRoutes(targets Targets, guard *access.Guard, logger *slog.Logger) func(chi.Router) {
	s := &targetServer{targets, time.Now}
	handle := func(h func(http.ResponseWriter, *http.Request) error) http.HandlerFunc {
		return problem.Handle(logger, Classify, h)
	}
	return func(r chi.Router) {
		shared, _ := targets.(SharedMetrics)
		whom, _ := targets.(Whom)
		r = r.With(deadline(listTimeout))
		whomServer{whom}.routes(r, guard, onlyIf(whom != nil, handle))
		r = r.With(guard.Experiments, noted(handle))
		sharedServer{shared}.routes(r, onlyIf(shared != nil, handle))
		r.Get("/v1/domains", handle(s.domains))
		r.Get("/v1/domains/{key}", handle(s.domain))
		r.Put("/v1/domains/{key}", handle(s.putDomain))
		r.Get("/v1/segments", handle(s.segments))
		r.Get("/v1/segments/{key}", handle(s.segment))
		r.Put("/v1/segments/{key}", handle(s.putSegment))
		r.Put("/v1/segments/{key}/units", handle(s.listUnits))
		s.versionRoutes(r, handle)
		r.Put("/v1/experiments/{key}/testers/{type}/{id}", handle(s.force))
		r.Delete("/v1/experiments/{key}/testers/{type}/{id}", handle(s.unforce))
		r.Post("/v1/experiments/{key}/previews", handle(s.preview))
	}
}

// handling makes a handler of what may fail.
type handling = func(func(http.ResponseWriter, *http.Request) error) http.HandlerFunc

// onlyIf is handle for routes that not all Targets can serve.
func onlyIf(served bool, handle handling) handling {
	if served {
		return handle
	}
	return func(func(http.ResponseWriter, *http.Request) error) http.HandlerFunc {
		return handle(func(http.ResponseWriter, *http.Request) error {
			return kindNoRoute.problem("this service does not keep that", "")
		})
	}
}

// TargetOpenAPI describes the routes of TargetRoutes, for Options.OpenAPI.
func TargetOpenAPI() json.RawMessage { return targetsOpenAPI }

// listTimeout leaves a million units and a failover their time.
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

type domainsAnswer struct {
	Domains []experiment.Domain `json:"domains"`
}

func (s *targetServer) domains(w http.ResponseWriter, r *http.Request) error {
	all, err := s.targets.Domains(r.Context())
	if err != nil {
		return err
	}
	return problem.WriteJSON(w, http.StatusOK, domainsAnswer{append([]experiment.Domain{}, all...)})
}

func (s *targetServer) domain(w http.ResponseWriter, r *http.Request) error {
	all, err := s.targets.Domains(r.Context())
	if err != nil {
		return err
	}
	return writeNamed(w, r, all, func(d experiment.Domain) (string, int64) { return d.Key, d.Version })
}

// putDomain takes back a domain as it was given out; what people do not write is not read.
func (s *targetServer) putDomain(w http.ResponseWriter, r *http.Request) error {
	var d domainJSON
	version, err := readNamed(w, r, &d, &d.Key)
	if err != nil {
		return err
	}
	if d.Parent == "" && d.Key != experiment.EveryoneDomain {
		d.Parent = experiment.EveryoneDomain
	}
	stored, err := s.targets.PutDomain(r.Context(), d.Domain, version)
	if err != nil {
		return err
	}
	changes, err := wouldChange(r, s.withEveryone, func(old experiment.Domain) bool { return old.Key == d.Key },
		func(old experiment.Domain) []experiment.Change { return experiment.DomainChanges(old, d.Domain) })
	if err != nil {
		return err
	}
	return writeStored(w, r, stored.Version, domainJSON{stored, changes})
}

type segmentsAnswer struct {
	Segments []experiment.Segment `json:"segments"`
}

func (s *targetServer) segments(w http.ResponseWriter, r *http.Request) error {
	all, err := s.targets.Segments(r.Context())
	if err != nil {
		return err
	}
	return problem.WriteJSON(w, http.StatusOK, segmentsAnswer{append([]experiment.Segment{}, all...)})
}

func (s *targetServer) segment(w http.ResponseWriter, r *http.Request) error {
	all, err := s.targets.Segments(r.Context())
	if err != nil {
		return err
	}
	return writeNamed(w, r, all, func(g experiment.Segment) (string, int64) { return g.Key, g.Version })
}

func (s *targetServer) putSegment(w http.ResponseWriter, r *http.Request) error {
	var g segmentJSON
	version, err := readNamed(w, r, &g, &g.Key)
	if err != nil {
		return err
	}
	stored, err := s.targets.PutSegment(r.Context(), g.Segment, version)
	if err != nil {
		return err
	}
	changes, err := wouldChange(r, s.targets.Segments, func(old experiment.Segment) bool { return old.Key == g.Key },
		func(old experiment.Segment) []experiment.Change {
			return experiment.SegmentChanges(old, g.Segment, experiment.ListChange{})
		})
	if err != nil {
		return err
	}
	return writeStored(w, r, stored.Version, segmentJSON{Segment: stored, Changes: changes})
}

// listUnits reads an id a line. Only keys are kept, so that the list leads to nobody.
func (s *targetServer) listUnits(w http.ResponseWriter, r *http.Request) error {
	key, err := KeyParam(r)
	if err != nil {
		return err
	}
	unitType := r.URL.Query().Get("type")
	if unitType == "" {
		return invalid("type", "is required: the type of the units, such as user")
	}
	var units []experiment.UnitKey
	var odd warnings
	lines := bufio.NewScanner(http.MaxBytesReader(w, r.Body, maxListBytes))
	for no := 1; lines.Scan(); no++ {
		id := strings.TrimSpace(strings.TrimPrefix(lines.Text(), "\ufeff"))
		if id == "" {
			continue
		}
		if strings.ContainsAny(id, ",;\t\"") {
			return invalid("line "+strconv.Itoa(no), "has several columns, or quotes: the body has one id a line")
		}
		if name := strings.ToLower(id); len(units) == 0 && (name == "id" || name == "unit_id" || name == unitType+"_id") {
			continue // the heading of the column
		}
		u, err := experiment.AdmitUnit(unitType, id)
		if err != nil {
			return inList("line "+strconv.Itoa(no), err)
		}
		if len(units) == maxListed {
			return &problem.Problem{Kind: problem.TooLarge(), Detail: "a list has at most 1,000,000 units"}
		}
		odd.doubt(u)
		units = append(units, u.Key())
	}
	if err := lines.Err(); errors.Is(err, bufio.ErrTooLong) {
		return invalid("line "+strconv.Itoa(1+len(units)), "is too long: the body has one id a line")
	} else if err != nil {
		return err
	}
	stored, err := s.replaceList(r, key, units)
	if err != nil {
		return err
	}
	stored.Warnings = odd
	return writeStored(w, r, stored.Version, stored)
}

type testerJSON struct {
	Treatment string `json:"treatment"`
}

func (s *targetServer) force(w http.ResponseWriter, r *http.Request) error {
	var req testerJSON
	if err := problem.Decode(w, r, maxBody, &req); err != nil {
		return err
	}
	if req.Treatment == "" {
		return invalid("treatment", "is required")
	}
	if err := s.setTester(r, req.Treatment); err != nil {
		return err
	}
	return problem.WriteJSON(w, http.StatusOK, req)
}

func (s *targetServer) unforce(w http.ResponseWriter, r *http.Request) error {
	if err := s.setTester(r, ""); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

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

type previewRequest struct {
	Treatment string `json:"treatment"`
	Hours     int    `json:"hours"` // until it expires; 0: a day
}

type previewAnswer struct {
	Preview string    `json:"preview"`
	Expires time.Time `json:"expires"`
}

// maxPreview bounds how long a link that got about can do harm.
const maxPreview = 24 * 90

func (s *targetServer) preview(w http.ResponseWriter, r *http.Request) error {
	key, err := KeyParam(r)
	if err != nil {
		return err
	}
	var req previewRequest
	if err := problem.Decode(w, r, maxBody, &req); err != nil {
		return err
	}
	if req.Hours < 0 || req.Hours > maxPreview {
		return invalid("hours", "must be at most %d", maxPreview)
	}
	expires := s.now().Add(time.Duration(cmp.Or(req.Hours, 24)) * time.Hour).UTC().Truncate(time.Second)
	text, err := s.targets.PreviewTreatment(r.Context(), key, req.Treatment, expires)
	if err != nil {
		return err
	}
	return problem.WriteJSON(w, http.StatusOK, previewAnswer{text, expires})
}

// writeNamed answers with the one of all that the path names.
func writeNamed[T any](w http.ResponseWriter, r *http.Request, all []T, describe func(T) (key string, version int64)) error {
	key, err := KeyParam(r)
	if err != nil {
		return err
	}
	for _, one := range all {
		if k, version := describe(one); k == key {
			w.Header().Set("ETag", etag(version))
			return problem.WriteJSON(w, http.StatusOK, one)
		}
	}
	return experiment.ErrNotFound
}

// readNamed reads what is to be put at the path, whose last part is its key, and the version
// that it replaces.
func readNamed(w http.ResponseWriter, r *http.Request, into any, key *string) (version int64, err error) {
	if version, err = ifMatch(r); err != nil {
		return 0, err
	}
	named, err := KeyParam(r)
	if err != nil {
		return 0, err
	}
	if err := problem.Decode(w, r, maxBody, into); err != nil {
		return 0, err
	}
	if *key != "" && *key != named {
		return 0, invalid("key", "must be %q as in the path", named)
	}
	*key = named
	return version, nil
}
