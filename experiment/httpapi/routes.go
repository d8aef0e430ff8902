package httpapi

import (
	"encoding/json"
	"net/http"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/route"
)

// buildTable returns the routes for which s has a store.
func (s *server) buildTable() route.Table {
	rows := withDeadline(s.Timeout, slices.Concat(
		s.listSystemRoutes(), s.listUnitRoutes(), withNote(s.Logger, slices.Concat(s.listDefinitionRoutes(), s.listTransitionRoutes())),
	))
	if s.Importer != nil {
		rows = append(rows, listImportRoutes(s.Importer, s.Now)...)
	}
	if s.Data != nil {
		rows = append(rows, listDataRoutes(s.Data, s.NewWorkbook, s.Logger)...)
	}
	if s.Targets != nil {
		rows = append(rows, listTargetRoutes(s.Targets, s.Logger)...)
		rows = append(rows, s.listSegmentRestoreRoutes()...)
	}
	if s.Flags != nil {
		rows = append(rows, s.listFlagRoutes()...)
		rows = append(rows, s.listFlagHistoryRoutes()...)
	}
	if s.Impacts != nil {
		rows = append(rows, s.listImpactRoutes()...)
	}
	if s.ChangeTogether != nil {
		rows = append(rows, s.listApplyRoutes()...)
	}
	if s.Aliaser != nil {
		rows = append(rows, listAliasRoutes(s.Aliaser)...)
	}
	if s.Leaser != nil {
		rows = append(rows, listLeaseRoutes(s.Leaser, s.Guard, s.Logger)...)
	}
	if s.Reviews != nil {
		rows = append(rows, listReviewRoutes(s.Reviews, s.Links, s.Now, s.Logger)...)
	}
	if s.ApprovalInbox != nil {
		rows = append(rows, s.listInboxRoutes()...)
	}
	if s.Conclusions != nil {
		rows = append(rows, s.listConclusionRoutes()...)
	}
	return newTable(rows, s.Guard, s.Logger)
}

func (s *server) listSystemRoutes() []route.Route {
	return []route.Route{{
		Pattern: "GET /healthz", ID: "healthz", Summary: "Check that the process responds",
		Access: route.Public(), Handler: route.NoBody(s.healthz), Errors: describeRefusal(),
	}, {
		Pattern: "GET /readyz", ID: "readyz", Summary: "Check that the node is ready for requests",
		Access: route.Public(), Handler: route.Raw[route.None, statusJSON](s.readyz), Errors: describeRefusal(),
	}, {
		Pattern: "GET /openapi.json", ID: "openapi", Summary: "Get this OpenAPI document",
		Access: route.Public(), Responses: describeContent(route.MediaJSON, map[string]any{}),
		Handler: route.NoBody(func(*route.Request) (json.RawMessage, error) { return s.openAPI, nil }),
	}, {
		Pattern: "GET /xpd.js", ID: "getScript", Summary: "Get the browser SDK, a JavaScript module",
		Access: route.Public(), Handler: route.HTTP[route.None, route.Binary](serveScript()),
		Responses: describeContent("text/javascript", route.Binary("")),
	}, {
		Pattern: "GET /metrics", ID: "metrics", Summary: "Get Prometheus metrics",
		Access: route.Roles(access.RoleDBA, access.RoleMetrics), Handler: route.HTTP[route.None, string](s.Metrics),
		Responses: describeContent("text/plain", ""),
	}}
}

func (s *server) listUnitRoutes() []route.Route {
	strict := route.Query[bool]("strict", "Reject the whole request instead of returning a warning.").Named("Strict")
	token := route.Query[string]("token", "For sendBeacon, which cannot set headers: a signed user token, or a token whose only role is page (browser client).").
		Named("BeaconToken")
	return []route.Route{{
		Pattern: "POST /v1/treatments", ID: "getTreatments", Summary: "Get the treatments of a unit",
		Description: "New assignments are durable before the response is sent.",
		Access:      route.Roles(access.RoleAssign, access.RolePage), Params: []route.Param{strict},
		Handler: route.Raw[wire.TreatmentsRequest, wire.TreatmentsResponse](s.getTreatments),
	}, {
		Pattern: "POST /v1/treatments/batch", ID: "getTreatmentsOfMany", Summary: "Get treatments for up to 1,000 independent requests",
		Access: route.Roles(access.RoleAssign), Handler: route.Decoding[wire.BatchRequest](s.getTreatmentsBatch), MaxBody: maxBatchBody,
	}, {
		Pattern: "POST /v1/exposures", ID: "confirmExposures", Summary: "Confirm that a unit saw its treatments",
		Access: route.Roles(access.RoleAssign, access.RoleIngest, access.RolePage).WrapGuard(s.allowBeacons), Params: []route.Param{strict, token},
		Handler: route.Raw[wire.ExposuresRequest, wire.ExposuresResponse](s.recordExposures),
	}, {
		Pattern: "POST /v1/events", ID: "recordEvents", Summary: "Record events",
		Access: route.Roles(access.RoleIngest, access.RolePage).WrapGuard(s.allowBeacons), Params: []route.Param{strict, token},
		Handler: route.Raw[wire.EventsRequest, wire.EventsResponse](s.recordEvents),
	}, {
		Pattern: "GET /v1/units/{type}/{id}", ID: "getUnit", Summary: "Get the assignments and recent events of a unit",
		Access: route.Roles(access.RoleAssign, access.RoleExperimenter), Handler: route.NoBody(s.getHistory),
	}}
}

func (s *server) listDefinitionRoutes() []route.Route {
	const exists = "An identical object already exists."
	return []route.Route{{
		Pattern: "GET /v1/layers", ID: "listLayers", Summary: "List layers",
		Access: route.Experiments(), Handler: route.NoBody(s.listLayers),
	}, {
		Pattern: "POST /v1/layers", ID: "createLayer", Summary: "Create a layer",
		Access: route.Experiments(), Handler: route.JSON(s.createLayer), Params: changeParams(),
		Status: http.StatusCreated, Responses: map[int]route.Response{http.StatusOK: {Description: exists}},
	}, {
		Pattern: "GET /v1/layers/{key}", ID: "getLayer", Summary: "Get a layer",
		Access: route.Experiments(), Handler: route.NoBody(withKey(s.getLayer)),
	}, {
		Pattern: "GET /v1/experiments", ID: "listExperiments", Summary: "List experiments",
		Access: route.Experiments(), Handler: route.NoBody(s.listExperiments),
		Params: []route.Param{
			route.Query[string]("state", "List only experiments in this state.").
				Constrain("enum=draft,enum=running,enum=paused,enum=stopped,enum=archived").Named("InState"),
		},
	}, {
		Pattern: "POST /v1/experiments", ID: "createExperiment", Summary: "Create a draft experiment",
		Access: route.Experiments(), Handler: route.Decoding[experiment.Definition](s.createExperiment), Params: changeParams(),
		Status:    http.StatusCreated,
		Responses: map[int]route.Response{http.StatusCreated: {Headers: etagHeader()}, http.StatusOK: {Description: exists, Headers: etagHeader()}},
	}, {
		Pattern: "GET /v1/experiments/{key}", ID: "getExperiment", Summary: "Get an experiment",
		Access: route.Experiments(), Handler: route.NoBody(withKey(s.getExperiment)),
		Params:    []route.Param{route.Header[string]("If-None-Match", "The ETag of the version that the client has.").Named("IfNoneMatch")},
		Responses: map[int]route.Response{http.StatusOK: {Headers: etagHeader()}, http.StatusNotModified: {Description: "The client has the current version."}},
	}, {
		Pattern: "PUT /v1/experiments/{key}", ID: "reviseExperiment", Summary: "Replace the definition of an experiment",
		Description: "The body is a definition, or a whole experiment in which only the definition has changed.",
		Access:      route.Experiments(), Handler: route.Decoding[experiment.Definition](s.reviseExperiment),
		Params: append(changeParams(requiredIfMatchParam()), acceptBiasParam()), Responses: describeETag(),
	}, {
		Pattern: "PATCH /v1/experiments/{key}", ID: "patchExperiment", Summary: "Change parts of the definition of an experiment",
		Description: "The body is a JSON merge patch (RFC 7396), in which null removes a field.",
		Access:      route.Experiments(), Handler: route.NoBody(withKey(s.patchExperiment)),
		Params: append(changeParams(ifMatchParam()), acceptBiasParam()), Responses: describeETag(),
		Body: &route.Body{Content: route.Content{route.MediaJSON: map[string]any{}, "application/merge-patch+json": map[string]any{}}},
	}, {
		Pattern: "DELETE /v1/experiments/{key}", ID: "deleteExperiment", Summary: "Delete an experiment that never ran",
		Access: route.Experiments(), Handler: route.NoBody(s.deleteDraft), Params: changeParams(ifMatchParam()),
	}, {
		Pattern: "GET /v1/experiments/{key}/versions", ID: "listVersions", Summary: "List the versions of an experiment",
		Access: route.Experiments(), Handler: route.NoBody(s.listVersions),
	}, {
		Pattern: "GET /v1/experiments/{key}/versions/{version}", ID: "getVersion", Summary: "Get a version of an experiment",
		Access: route.Experiments(), Handler: route.NoBody(s.getVersion),
	}, {
		Pattern: "GET /v1/experiments/{key}/explain", ID: "getExplanation", Summary: "Explain the treatment of the unit in the query",
		Access: route.Experiments(), Handler: route.NoBody(withKey(s.explain)), Params: explainParams(),
	}, {
		Pattern: "POST /v1/experiments/{key}/explain", ID: "explainTreatment", Summary: "Explain the treatment of a unit without assigning one",
		Access: route.Experiments(), Handler: route.Decoding[wire.TreatmentsRequest](withKey(s.explain)),
	}, {
		Pattern: "GET /v1/event-types", ID: "listEventTypes", Summary: "List the types of the stored events",
		Access: route.Experiments(), Handler: route.NoBody(s.listEventTypes),
	}, {
		Pattern: "GET /v1/received-names", ID: "listReceivedNames", Summary: "List the event types and attribute names that have arrived",
		Access: route.Experiments(), Handler: route.NoBody(s.listReceivedNames),
	}}
}

// listTransitionRoutes returns one route for each of experiment.Transitions.
func (s *server) listTransitionRoutes() (rows []route.Route) {
	operations := map[string]struct{ id, summary string }{
		"start":      {"startExperiment", "Start a draft experiment"},
		"pause":      {"pauseExperiment", "Pause the enrollment of new units"},
		"resume":     {"resumeExperiment", "Resume a paused experiment"},
		"stop":       {"stopExperiment", "Stop an experiment and set its outcome"},
		"archive":    {"archiveExperiment", "Archive a draft or a stopped experiment"},
		"switch-off": {"switchExperimentOff", "Activate the kill switch, so that no unit gets a treatment"},
		"switch-on":  {"switchExperimentOn", "Release the kill switch, so that units get their treatments again"},
		"new-run":    {"beginNewRun", "Start a new run, which randomizes all units again and keeps the previous run"},
	}
	for _, t := range experiment.Transitions() {
		move := func(r *route.Request, key string) (wire.Experiment, error) { return s.handleTransition(r, key, t) }
		row := route.Route{
			Pattern: "POST /v1/experiments/{key}/" + t.Name, ID: operations[t.Name].id, Summary: operations[t.Name].summary,
			Access: route.Experiments(), Handler: route.NoBody(withKey(move)), Params: changeParams(ifMatchParam()), Responses: describeETag(),
		}
		if t.Step.To == experiment.StateStopped {
			row.Body = &route.Body{Content: route.Content{route.MediaJSON: experiment.Outcome{}}, Optional: true}
		}
		if t.Step.SwitchOff {
			row.Description = "The request succeeds even if If-Match names another version."
		}
		if t.Step.NewRun {
			row.Params = changeParams(requiredIfMatchParam())
		}
		rows = append(rows, row)
	}
	return rows
}
