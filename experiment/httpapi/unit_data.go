package httpapi

import (
	"context"
	"log/slog"
	"net/http"
	"strings"
	"time"
	"unicode"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/route"
)

// Data exports, corrects and erases the stored data of units.
type Data interface {
	Exporter
	Corrector
}

// Exporter exports stored data. WholeHistory returns all stored data of a unit, not only its recent events. An export
// calls write until all rows are written or write fails. For an unknown experiment, it returns experiment.ErrNotFound
// before writing anything.
type Exporter interface {
	WholeHistory(ctx context.Context, u experiment.Unit) (experiment.History, error)
	ExportAssignments(ctx context.Context, experimentKey string, write func([]experiment.AssignmentRow) error) error
	ExportEvents(ctx context.Context, f experiment.EventFilter, write func([]experiment.EventRow) error) error
}

// Corrector erases units and changes which data reports count. ForgetUnit erases a unit's ID and leaves reports
// unchanged. VoidEvent removes an event from all reports, and returns experiment.ErrNotFound for an unknown event.
type Corrector interface {
	ForgetUnit(ctx context.Context, u experiment.Unit) (experiment.Forgotten, error)
	ExcludeUnit(ctx context.Context, u experiment.Unit, reason string) error
	IncludeUnit(ctx context.Context, u experiment.Unit) error
	VoidEvent(ctx context.Context, id experiment.EventID) error
}

func listDataRoutes(data Data, newWorkbook func() (Workbook, error), logger *slog.Logger) []route.Route {
	s := &dataServer{data: data, newWorkbook: newWorkbook, logger: logger, exports: make(chan struct{}, maxExports)}
	experimenter := route.Roles(access.RoleExperimenter)
	rows := withDeadline(correctionTimeout, []route.Route{{
		Pattern: "DELETE /v1/events/{id}", ID: "voidEvent", Summary: "Void an event, so that no report counts it",
		Access: route.Roles(access.RoleIngest), Handler: route.NoBody(s.voidEvent), Params: []route.Param{route.Path("id", "").Constrain("format=uuid")},
	}, {
		Pattern: "GET /v1/units/{type}/{id}/data", ID: "getUnitData", Summary: "Get all stored data of a unit",
		Access: experimenter, Handler: route.NoBody(s.getUnitData),
	}, {
		Pattern: "DELETE /v1/units/{type}/{id}", ID: "forgetUnit", Summary: "Delete the ID of a unit",
		Description: "The unit's assignments and events stay in reports, but no longer identify a user.",
		Access:      experimenter, Handler: route.NoBody(s.eraseUnit),
	}, {
		Pattern: "PUT /v1/units/{type}/{id}/exclusion", ID: "excludeUnit", Summary: "Exclude a unit from all reports",
		Description: "The unit still gets treatments.",
		Access:      experimenter, Handler: route.Decoding[wire.Exclusion](s.excludeUnit),
	}, {
		Pattern: "DELETE /v1/units/{type}/{id}/exclusion", ID: "includeUnit", Summary: "Include an excluded unit in reports again",
		Access: experimenter, Handler: route.NoBody(s.includeUnit),
	}})
	format := route.Query[string]("format", "CSV puts an apostrophe before text that a spreadsheet could read as a formula. "+
		"An xlsx export fails above 1,048,576 rows.").Constrain("enum=ndjson,enum=csv,enum=xlsx")
	return append(rows, route.Route{ // Exports have a deadline for each page only.
		Pattern: "GET /v1/export/assignments", ID: "exportAssignments", Summary: "Export assignments with their exposures",
		Access: experimenter, Handler: route.Raw[route.None, route.Binary](s.exportAssignments), Responses: describeExport(wire.ExportedAssignment{}),
		Params: []route.Param{route.Query[string]("experiment", "Export only this experiment."), format},
	}, route.Route{
		Pattern: "GET /v1/export/events", ID: "exportEvents", Summary: "Export events",
		Access: experimenter, Handler: route.Raw[route.None, route.Binary](s.exportEvents), Responses: describeExport(exportedEvent{}),
		Params: []route.Param{
			route.Query[string]("type", "Export only events of this type."),
			route.Query[time.Time]("from", "Export only events that occurred at or after this time."),
			route.Query[time.Time]("to", "Export only events that occurred before this time."), format,
		},
	})
}

func describeExport(row any) map[int]route.Response {
	return map[int]route.Response{http.StatusOK: {
		Description: "One line for each row. If the connection ends early, the export is incomplete.",
		Content:     route.Content{exportMediaType("ndjson"): row, "text/csv": "", exportMediaType("xlsx"): route.Binary("")},
	}}
}

// correctionTimeout is long enough for a change to outlast a failover.
const correctionTimeout = 30 * time.Second

type dataServer struct {
	data        Data
	newWorkbook func() (Workbook, error)
	logger      *slog.Logger
	exports     chan struct{} // a semaphore for running exports
}

// erasedUnitJSON counts the rows that remain without an ID after a unit was deleted.
//
//openapi:name Forgotten
type erasedUnitJSON struct {
	Unit        wire.Unit `json:"unit"`
	Assignments int64     `json:"assignments"`
	Exposures   int64     `json:"exposures"`
	Events      int64     `json:"events"`
}

// eraseUnit erases a user's IDs. A repeated request succeeds with counts of zero.
func (s *dataServer) eraseUnit(r *route.Request) (erasedUnitJSON, error) {
	unit, raw, err := unitParam(r.Request)
	if err != nil {
		return erasedUnitJSON{}, err
	}
	counts, err := s.data.ForgetUnit(r.Context(), unit)
	if err != nil {
		return erasedUnitJSON{}, err
	}
	return erasedUnitJSON{raw, counts.Assignments, counts.Exposures, counts.Events}, nil
}

// getUnitData returns all stored data of a user.
func (s *dataServer) getUnitData(r *route.Request) (wire.History, error) {
	unit, raw, err := unitParam(r.Request)
	if err != nil {
		return wire.History{}, err
	}
	h, err := s.data.WholeHistory(r.Context(), unit)
	if err != nil {
		return wire.History{}, err
	}
	r.ResponseHeader.Set("Content-Disposition", `attachment; filename="unit.json"`)
	return encodeHistory(raw, h), nil
}

// voidEvent removes an event from all results.
func (s *dataServer) voidEvent(r *route.Request) (route.None, error) {
	text, err := pathParam(r.Request, "id")
	if err != nil {
		return route.None{}, err
	}
	id, err := experiment.ParseEventID(text)
	if err != nil {
		return route.None{}, err
	}
	return route.None{}, s.data.VoidEvent(r.Context(), id)
}

// maxReason limits a reason to about one line, in bytes.
const maxReason = 200

// excludeUnit excludes a unit from all reports.
func (s *dataServer) excludeUnit(r *route.Request) (wire.Exclusion, error) {
	unit, _, err := unitParam(r.Request)
	if err != nil {
		return wire.Exclusion{}, err
	}
	var req wire.Exclusion
	if err := r.Decode(&req); err != nil {
		return wire.Exclusion{}, err
	}
	if req.Reason == "" || len(req.Reason) > maxReason || strings.ContainsFunc(req.Reason, unicode.IsControl) {
		return wire.Exclusion{}, invalid("reason", "must be one line of 1 to %d bytes, such as staff", maxReason)
	}
	if err := s.data.ExcludeUnit(r.Context(), unit, req.Reason); err != nil {
		return wire.Exclusion{}, err
	}
	return req, nil
}

func (s *dataServer) includeUnit(r *route.Request) (route.None, error) {
	unit, _, err := unitParam(r.Request)
	if err != nil {
		return route.None{}, err
	}
	return route.None{}, s.data.IncludeUnit(r.Context(), unit)
}
