package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/clientinput"
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/route"
)

// importTimeout is long enough for a large batch to outlast a failover.
const importTimeout = 30 * time.Second

// Importer stores large batches of data from other systems. Its methods are idempotent, and a batch is durable when
// they return. Implementations may assume valid rows, and return an *experiment.InvalidError for a batch that can never
// be accepted.
type Importer interface {
	ImportAssignments(ctx context.Context, in experiment.AssignmentImport) (experiment.ImportResult, error)
	ImportEvents(ctx context.Context, events []experiment.Event) (experiment.ImportResult, error)
}

func listImportRoutes(importer Importer, now func() time.Time) []route.Route {
	const partLimits = " A part has at most 50,000 lines and 8 MiB. Parts are stored in order, so send at most two at a time."
	s := &importServer{importer: importer, now: now}
	s.loader, _ = importer.(Loader)
	ingest, lines := route.Roles(access.RoleIngest), &route.Body{Content: route.Content{"text/tab-separated-values": ""}}
	part := []route.Param{
		route.Query[string]("import", "A UUID that is the same for all parts of the import.").Require().Constrain("format=uuid"),
		route.Query[int]("part", "The number of the part, from 1. Sending a part again returns the same response.").Require().Constrain("minimum=1"),
		route.Query[bool]("last", "Set to 1 for the last part, so that all nodes see the rows immediately."),
		route.Query[string]("unit_type", "The type of all units.").Require(),
	}
	return withDeadline(importTimeout, []route.Route{{
		Pattern: "POST /v1/import/assignments", ID: "importAssignments", Summary: "Import assignments from another system",
		Description: "Assignments are never overwritten. A row is rejected if its unit has another treatment in the run, or is in another " +
			"live experiment of the layer. The experiment must have started. The body has at most 1 MiB.",
		Access: ingest, Handler: route.Decoding[wire.ImportAssignmentsRequest](s.importAssignments), MaxBody: wire.MaxImportBytes,
	}, {
		Pattern: "POST /v1/import/events", ID: "importEvents", Summary: "Import events from another system",
		Description: "An event whose ID is already stored counts as present and changes nothing. The body has at most 1 MiB.",
		Access:      ingest, Handler: route.Decoding[wire.ImportEventsRequest](s.importEvents), MaxBody: wire.MaxImportBytes,
	}, {
		Pattern: "POST /v1/import/assignments/part", ID: "importAssignmentsPart", Summary: "Import one part of a large set of assignments",
		Description: "Each line has three tab-separated values: the unit, the treatment, and the optional time of the assignment in " +
			"microseconds since 1970." + partLimits,
		Access: ingest, Handler: route.NoBody(s.importAssignmentsPart), Body: lines,
		Params: slices.Concat(part, []route.Param{
			route.Query[string]("experiment", "The key of the experiment.").Require(),
			route.Query[bool]("exposed", "Set to 1 if the units were also exposed at the time of their assignment."),
		}),
	}, {
		Pattern: "POST /v1/import/events/part", ID: "importEventsPart", Summary: "Import one part of a large set of events",
		Description: "Each line has nine tab-separated values: the unit, the event ID (a UUID), the type, the time in microseconds since 1970, " +
			"the value, the items total, the discounts, the currency and the order ID. Missing values are empty. An optional tenth value " +
			"holds the properties as a JSON object. With changed_at, an eleventh value holds the time of change in microseconds." + partLimits,
		Access: ingest, Handler: route.NoBody(s.importEventsPart), Body: lines,
		Params: slices.Concat(part, []route.Param{
			route.Query[bool]("changed_at", "Set to 1 if lines have a time of change, which makes a purchase a version of its order. "+
				"Nodes that cannot store versions refuse this parameter."),
			route.Header[string]("X-Xpd-Event-Ids", "Set by xpd import, whose event IDs are version 5 UUIDs that it derives "+
				"from each row's content or ID column. With this header, a row can correct the total or the buyer of an order that an earlier "+
				"file loaded.").Constrain("enum=content,enum=column"),
		}),
	}})
}

type importServer struct {
	importer Importer
	loader   Loader // nil if importer is not a Loader
	now      func() time.Time
}

// importAssignmentsInput is the request body documented as wire.ImportAssignmentsRequest. An invalid time rejects only its row.
type importAssignmentsInput struct {
	Experiment string                `json:"experiment"`
	UnitType   string                `json:"unit_type"`
	Exposed    bool                  `json:"exposed"`
	Rows       []importAssignmentRow `json:"rows"`
}

type importAssignmentRow struct {
	Unit       string `json:"unit"`
	Treatment  string `json:"treatment"`
	AssignedAt string `json:"assigned_at"` // the default is the start of the run
}

func (r importAssignmentRow) toAssignment(unitType string, now time.Time, warns *warnings) (experiment.ImportedAssignment, error) {
	unit, err := experiment.AdmitUnit(unitType, r.Unit)
	if err != nil {
		return experiment.ImportedAssignment{}, err
	}
	warns.addIfSuspicious(unit)
	a := experiment.ImportedAssignment{Unit: unit, Treatment: r.Treatment}
	if r.AssignedAt != "" {
		if a.At, err = experiment.ParseTime("assigned_at", r.AssignedAt); err != nil {
			return a, err
		}
	}
	return a, a.Validate(now)
}

func (s *importServer) importAssignments(r *route.Request) (wire.ImportResponse, error) {
	var req importAssignmentsInput
	if err := r.Decode(&req); err != nil {
		return wire.ImportResponse{}, err
	}
	if req.Experiment == "" {
		return wire.ImportResponse{}, invalid("experiment", "is required")
	}
	if err := checkImportRows(len(req.Rows)); err != nil {
		return wire.ImportResponse{}, err
	}
	batch := experiment.AssignmentImport{Experiment: req.Experiment, UnitType: req.UnitType, Exposed: req.Exposed}
	now := s.now()
	rows, indexes, resp := parseImportRows(req.Rows, func(row importAssignmentRow, warns *warnings) (experiment.ImportedAssignment, error) {
		return row.toAssignment(req.UnitType, now, warns)
	})
	// Call the importer even without valid rows, because an error about the experiment is more useful than the errors
	// about the rows.
	batch.Rows = rows
	result, err := s.importer.ImportAssignments(r.Context(), batch)
	if err != nil {
		return wire.ImportResponse{}, err
	}
	addResult(&resp, result, indexes)
	return resp, nil
}

// importEventsInput is the request body documented as wire.ImportEventsRequest. An invalid time or property affects only its row.
type importEventsInput struct {
	UnitType string           `json:"unit_type"`
	Rows     []importEventRow `json:"rows"`
}

type importEventRow struct {
	ID         string              `json:"id"`
	Unit       string              `json:"unit"`
	Type       string              `json:"type"`
	OccurredAt string              `json:"occurred_at"` // the default is now
	Value      *float64            `json:"value"`
	ItemsTotal *clientinput.Amount `json:"items_total"`
	Discounts  *clientinput.Amount `json:"discounts"`
	Currency   string              `json:"currency"`
	OrderID    string              `json:"order_id"`
	ChangedAt  string              `json:"changed_at"`

	Properties        map[string]json.RawMessage `json:"properties"`
	ClearedProperties []string                   `json:"cleared_properties"`
}

func (r importEventRow) toEvent(unitType string, now time.Time, warns *warnings) (experiment.Event, error) {
	in := eventInput{
		ID: r.ID, Unit: unitInput{Type: unitType, ID: clientinput.ID(r.Unit)}, Type: r.Type,
		Value: r.Value, ItemsTotal: r.ItemsTotal, Discounts: r.Discounts, Currency: r.Currency, OrderID: clientinput.ID(r.OrderID),
	}
	if r.OccurredAt != "" {
		in.OccurredAt = &r.OccurredAt
	}
	e, err := in.toEvent(now)
	if err != nil {
		return e, err
	}
	warns.addIfSuspicious(e.Unit)
	e.Order, e.Properties = importedOrder(e.Order, warns), importedProperties(r.Properties, warns)
	if r.ChangedAt != "" && isOrderTotal(e) {
		e.ClearedProperties = r.ClearedProperties
		if e.ChangedAt, err = experiment.ParseTime("changed_at", r.ChangedAt); err != nil {
			return e, err
		}
	}
	return e, e.Validate(now)
}

// isOrderTotal reports whether e can be a version of an order.
func isOrderTotal(e experiment.Event) bool {
	return e.Order != "" && e.ItemsTotal != nil && *e.ItemsTotal >= 0
}

// importedOrder returns the order ID to store. For a placeholder such as "undefined", it returns "" and adds a warning.
func importedOrder(id string, warns *warnings) string {
	order, dropped := experiment.AdmitOrder(id)
	warns.add(clientinput.DroppedFields(dropped).Warnings()...)
	return order
}

// importedProperties returns the valid properties of an event, and adds a warning for each dropped property.
func importedProperties(in map[string]json.RawMessage, warns *warnings) map[string]experiment.Value {
	properties, dropped := clientinput.Properties(in)
	warns.add(dropped.Warnings()...)
	return properties
}

func (s *importServer) importEvents(r *route.Request) (wire.ImportResponse, error) {
	var req importEventsInput
	if err := r.Decode(&req); err != nil {
		return wire.ImportResponse{}, err
	}
	if err := checkImportRows(len(req.Rows)); err != nil {
		return wire.ImportResponse{}, err
	}
	now := s.now()
	events, indexes, resp := parseImportRows(req.Rows, func(row importEventRow, warns *warnings) (experiment.Event, error) {
		return row.toEvent(req.UnitType, now, warns)
	})
	if len(events) > 0 {
		result, err := s.importer.ImportEvents(r.Context(), events)
		if err != nil {
			return wire.ImportResponse{}, err
		}
		addResult(&resp, result, indexes)
	}
	return resp, nil
}

func checkImportRows(n int) error {
	if n == 0 || n > wire.MaxImportRows {
		return invalid("rows", "must have 1 to %d entries, but has %d", wire.MaxImportRows, n)
	}
	return nil
}

// parseImportRows returns the valid rows, their indexes in the request, and a response that lists the rejected rows.
func parseImportRows[In, Out any](in []In, parse func(In, *warnings) (Out, error)) (rows []Out, indexes []int, resp wire.ImportResponse) {
	rows, indexes = make([]Out, 0, len(in)), make([]int, 0, len(in))
	resp = wire.ImportResponse{Rejected: []wire.ImportRejection{}}
	for i, raw := range in {
		row, err := parse(raw, (*warnings)(&resp.Warnings))
		if err != nil {
			resp.Rejected = append(resp.Rejected, wire.ImportRejection{Row: i, Reason: rowReason(err)})
			continue
		}
		rows = append(rows, row)
		indexes = append(indexes, i)
	}
	return rows, indexes, resp
}

// rowReason returns the reason for a rejected row. It names the field without a path, because the rejection has the row
// number.
func rowReason(err error) string {
	if e, ok := errors.AsType[*experiment.InvalidError](err); ok {
		return e.Error()
	}
	return "the row is not valid"
}

// addResult copies the importer's result to resp. indexes maps the importer's rows to the rows of the request.
func addResult(resp *wire.ImportResponse, result experiment.ImportResult, indexes []int) {
	resp.Inserted, resp.Present = result.Inserted, result.Present
	resp.Corrected, resp.Moved, resp.Remarks = result.Corrected, result.Moved, result.Remarks
	for _, r := range result.Rejected {
		resp.Rejected = append(resp.Rejected, wire.ImportRejection{Row: indexes[r.Row], Reason: r.Reason})
	}
}
