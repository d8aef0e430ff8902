package httpapi

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/internal/route"
)

// Loader stores large imports in parts, which is faster than independent batches. A part that is sent again gets the
// same result.
type Loader interface {
	LoadAssignments(ctx context.Context, part experiment.ImportPart, in experiment.AssignmentImport) (experiment.ImportResult, error)
	LoadEvents(ctx context.Context, part experiment.ImportPart, events []experiment.Event) (experiment.ImportResult, error)
}

// limitBodies limits the size of request bodies. Import parts, unit lists, item rules and sets of definitions have higher limits.
func limitBodies(next http.Handler) http.Handler {
	standard, part, list := problem.Limit(maxBatchBody)(next), problem.Limit(wire.MaxPartBytes)(next), problem.Limit(maxListBytes)(next)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/v1/import/") && strings.HasSuffix(r.URL.Path, "/part") {
			part.ServeHTTP(w, r)
			return
		}
		isUnitList := strings.HasPrefix(r.URL.Path, "/v1/segments/") && strings.HasSuffix(r.URL.Path, "/units")
		if isUnitList || strings.HasPrefix(r.URL.Path, "/v1/item-rules/") || strings.HasPrefix(r.URL.Path, applyPath) {
			list.ServeHTTP(w, r)
			return
		}
		standard.ServeHTTP(w, r)
	})
}

func (s *importServer) importAssignmentsPart(r *route.Request) (wire.ImportResponse, error) {
	part, lines, err := s.readPart(r.Request)
	if err != nil {
		return wire.ImportResponse{}, err
	}
	q := r.URL.Query()
	in := experiment.AssignmentImport{Experiment: q.Get("experiment"), UnitType: q.Get("unit_type")}
	if in.Exposed, err = boolParam(r.Request, "exposed"); err != nil {
		return wire.ImportResponse{}, err
	}
	now := s.now()
	rows, indexes, resp := parseImportRows(lines, func(line string, warns *warnings) (experiment.ImportedAssignment, error) {
		f, err := splitCells(line, 3, 3)
		if err != nil {
			return experiment.ImportedAssignment{}, err
		}
		a := experiment.ImportedAssignment{Treatment: f[1]}
		if a.Unit, err = experiment.AdmitUnit(in.UnitType, f[0]); err != nil {
			return a, err
		}
		warns.addIfSuspicious(a.Unit)
		if a.At, err = parseMicroseconds("assigned_at", f[2]); err != nil {
			return a, err
		}
		return a, a.Validate(now)
	})
	in.Rows = rows
	result, err := s.loader.LoadAssignments(r.Context(), part, in)
	if err != nil {
		return wire.ImportResponse{}, err
	}
	addResult(&resp, result, indexes)
	return resp, nil
}

func (s *importServer) importEventsPart(r *route.Request) (wire.ImportResponse, error) {
	part, lines, err := s.readPart(r.Request)
	if err != nil {
		return wire.ImportResponse{}, err
	}
	// This is a header because nodes of earlier releases refuse unknown query parameters.
	part.IDs = experiment.IDOrigin(r.Header.Get("X-Xpd-Event-Ids"))
	if part.IDs != experiment.IDsFromSender && part.IDs != experiment.IDsFromContent && part.IDs != experiment.IDsFromColumn {
		return wire.ImportResponse{}, invalid("X-Xpd-Event-Ids", "must be content or column")
	}
	hasChangeTimes, err := boolParam(r.Request, "changed_at")
	if err != nil {
		return wire.ImportResponse{}, err
	}
	unitType, now, maxCells := r.URL.Query().Get("unit_type"), s.now(), 10
	if part.DefaultTime = now; hasChangeTimes {
		maxCells += 2
	}
	events, indexes, resp := parseImportRows(lines, func(line string, warns *warnings) (experiment.Event, error) {
		f, err := splitCells(line, 9, maxCells)
		if err != nil {
			return experiment.Event{}, err
		}
		e, err := parseEventCells(unitType, f, now, warns)
		if err != nil {
			return e, err
		}
		return e, e.Validate(now)
	})
	result, err := s.loader.LoadEvents(r.Context(), part, events)
	if err != nil {
		return wire.ImportResponse{}, err
	}
	addResult(&resp, result, indexes)
	return resp, nil
}

// parseEventCells parses the values of a line: unit, event ID, type, time, value, items total, discounts, currency, order ID
// and, optionally, properties, the time of change and the cleared properties.
func parseEventCells(unitType string, f []string, now time.Time, warns *warnings) (e experiment.Event, err error) {
	if e.Unit, err = experiment.AdmitUnit(unitType, f[0]); err != nil {
		return e, err
	}
	warns.addIfSuspicious(e.Unit)
	if e.ID, err = experiment.ParseEventID(f[1]); err != nil {
		return e, err
	}
	e.Type, e.Currency, e.Order = f[2], strings.ToUpper(f[7]), importedOrder(f[8], warns)
	if e.OccurredAt, err = parseMicroseconds("occurred_at", f[3]); err != nil {
		return e, err
	}
	if e.OccurredAt.IsZero() {
		e.OccurredAt = now.UTC()
	}
	if f[4] != "" {
		v, err := strconv.ParseFloat(f[4], 64)
		if err != nil {
			return e, invalid("value", "must be a number")
		}
		e.Value = &v
	}
	if e.ItemsTotal, err = parseOptionalInt("items_total", f[5]); err != nil {
		return e, err
	}
	if len(f) > 10 && isOrderTotal(e) {
		if err := parseVersionCells(f[10:], &e); err != nil {
			return e, err
		}
	}
	if e.Discounts, err = parseOptionalInt("discounts", f[6]); err != nil || len(f) < 10 || f[9] == "" {
		return e, err
	}
	var in map[string]json.RawMessage
	if err := json.Unmarshal([]byte(f[9]), &in); err != nil {
		return e, invalid("properties", "must be a JSON object")
	}
	e.Properties = importedProperties(in, warns)
	return e, nil
}

// parseVersionCells parses the time of change and, optionally, the cleared properties.
func parseVersionCells(f []string, e *experiment.Event) (err error) {
	if len(f) > 1 && json.Unmarshal([]byte(f[1]), &e.ClearedProperties) != nil {
		return invalid("cleared_properties", "must be a JSON array of names")
	}
	e.ChangedAt, err = parseMicroseconds("changed_at", f[0])
	return err
}

// readPart returns the part's parameters and the lines of its tab-separated body. No escaping is needed, because valid
// values contain no control characters.
func (s *importServer) readPart(r *http.Request) (experiment.ImportPart, []string, error) {
	var part experiment.ImportPart
	if s.loader == nil {
		return part, nil, kindNoRoute.problem("this node does not support imports in parts: use POST /v1/import/assignments or POST /v1/import/events")
	}
	q := r.URL.Query()
	id, err := uuid.Parse(q.Get("import"))
	if err != nil {
		return part, nil, invalid("import", "must be a UUID")
	}
	part.Import = id
	if part.No, err = strconv.Atoi(q.Get("part")); err != nil || part.No < 1 {
		return part, nil, invalid("part", "must be a whole number of at least 1")
	}
	if part.Last, err = boolParam(r, "last"); err != nil {
		return part, nil, err
	}
	var body strings.Builder
	body.Grow(int(min(max(r.ContentLength, 0), wire.MaxPartBytes)))
	if _, err := io.Copy(&body, r.Body); err != nil {
		return part, nil, &problem.Problem{Kind: problem.BadJSON(), Detail: "the request body could not be read completely"}
	}
	lines := strings.Split(strings.TrimSuffix(body.String(), "\n"), "\n")
	if body.Len() == 0 || len(lines) > wire.MaxPartRows {
		return part, nil, invalid("body", "must have 1 to %d lines", wire.MaxPartRows)
	}
	return part, lines, nil
}

func splitCells(line string, minCells, maxCells int) ([]string, error) {
	f := strings.Split(line, "\t")
	if len(f) < minCells || len(f) > maxCells {
		return nil, invalid("row", "has %d tab-separated values, but must have %d", len(f), maxCells)
	}
	return f, nil
}

// parseMicroseconds parses a Unix time in microseconds. An empty text gives the zero time.
func parseMicroseconds(field, text string) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return time.Time{}, invalid(field, "must be a Unix time in microseconds")
	}
	return time.UnixMicro(n).UTC(), nil
}

func parseOptionalInt(field, text string) (*int64, error) {
	if text == "" {
		return nil, nil //nolint:nilnil // the value is optional
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return nil, invalid(field, "must be a whole number")
	}
	return &n, nil
}
