package httpapi

import (
	"net/http"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/internal/route"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/months"
)

const maxArchiveBody = 1 << 20

func archiveRoutes(a report.Archive) []route.Route {
	s, dba := archiveServer{a}, route.Roles(access.RoleDBA)
	before := route.Query[string]("before", "Select the events before this month in UTC, such as 2026-06.").Require()
	part := route.Query[int]("part", "The number of a part of the event table, counted from 0. A part is a range of the table's blocks.").Require().Constrain("minimum=0")
	return []route.Route{{
		Pattern: "GET /v1/archive", ID: "planArchive", Summary: "List the work that is needed before old events can be archived",
		Access: dba, Handler: route.NoBody(s.plan), Params: []route.Param{before},
	}, {
		Pattern: "GET /v1/archive/sums", ID: "getArchiveSums", Summary: "Get the counts and checksums of the old events in a part of the event table",
		Access: dba, Handler: route.NoBody(s.sumEvents), Params: []route.Param{before, part},
	}, {
		Pattern: "GET /v1/archive/events", ID: "getArchiveEvents", Summary: "Get the events of the given months in a part of the event table",
		Access: dba, Handler: route.NoBody(s.listEvents),
		Params: []route.Param{route.Query[string]("months", "A comma-separated list, such as 2026-04,2026-05.").Require(), part},
	}, {
		Pattern: "POST /v1/archive/events", ID: "restoreEvents", Summary: "Restore archived events unchanged",
		Access: dba, Handler: route.JSON(s.restore), MaxBody: maxArchiveBody,
	}, {
		Pattern: "POST /v1/archive/prepare", ID: "prepareArchive", Summary: "Save the final results of stopped experiments that need the events of the given months",
		Description: "Repeat the request until no experiment is left.",
		Access:      dba, Handler: route.JSON(s.prepare), MaxBody: maxArchiveBody,
	}, {
		Pattern: "POST /v1/archive/remove", ID: "removeEvents", Summary: "Remove events from a part of the event table if they match the caller's checksums",
		Access: dba, Handler: route.Raw[months.Found, months.Removed](s.remove), Params: []route.Param{part},
	}, {
		Pattern: "POST /v1/archive/reclaim", ID: "reclaimSpace", Summary: "Drop the partitions of the event table whose events have all been removed",
		Access: dba, Handler: route.NoBody(s.reclaim),
	}, {
		Pattern: "GET /v1/retention", ID: "getRetention", Summary: "Get the retention setting for events, and the partitions of the event table",
		Access: dba, Handler: route.NoBody(s.getRetention),
	}, {
		Pattern: "PUT /v1/retention", ID: "setRetention", Summary: "Set the number of months after which events are deleted permanently",
		Access: dba, Handler: route.JSON(s.setRetention),
	}}
}

// archiveServer adapts the event archive to HTTP handlers. A part is a numbered range of the event table's blocks.
type archiveServer struct{ report.Archive }

func (s archiveServer) plan(r *route.Request) (months.Plan, error) {
	return s.Plan(r.Context(), r.URL.Query().Get("before"))
}

func (s archiveServer) sumEvents(r *route.Request) (months.Found, error) {
	part, err := parsePart(r.Request)
	if err != nil {
		return months.Found{}, err
	}
	return s.Sums(r.Context(), r.URL.Query().Get("before"), part)
}

func (s archiveServer) listEvents(r *route.Request) (months.Rows, error) {
	part, err := parsePart(r.Request)
	if err != nil {
		return months.Rows{}, err
	}
	return s.Events(r.Context(), strings.Split(r.URL.Query().Get("months"), ","), part)
}

func (s archiveServer) restore(r *route.Request, in months.Rows) (months.Restored, error) {
	return s.Restore(r.Context(), in.Rows)
}

func (s archiveServer) prepare(r *route.Request, in months.Names) (months.Prepared, error) {
	return s.Prepare(r.Context(), in.Months)
}

func (s archiveServer) reclaim(r *route.Request) (months.Reclaimed, error) {
	return s.Reclaim(r.Context())
}

func (s archiveServer) getRetention(r *route.Request) (months.Retention, error) {
	return s.Retention(r.Context())
}

func (s archiveServer) setRetention(r *route.Request, in months.RetentionSetting) (months.Retention, error) {
	if in.Months == nil {
		return months.Retention{}, &experiment.InvalidError{Field: "months", Reason: "is required; 0 keeps all events"}
	}
	return s.SetRetention(r.Context(), *in.Months)
}

// remove deletes the events of one part if they match the checksums in the request. It decodes the body itself, so that an
// invalid part is reported before an invalid body.
func (s archiveServer) remove(w http.ResponseWriter, r *http.Request) error {
	part, err := parsePart(r)
	if err != nil {
		return err
	}
	var in months.Found
	if err := problem.Decode(w, r, maxArchiveBody, &in); err != nil {
		return err
	}
	removed, err := s.Remove(r.Context(), part, in.Months)
	if err != nil {
		return err
	}
	return problem.WriteJSON(w, http.StatusOK, removed)
}

func parsePart(r *http.Request) (int, error) {
	part, err := strconv.Atoi(r.URL.Query().Get("part"))
	if err != nil {
		return 0, &experiment.InvalidError{Field: "part", Reason: "must be a whole number"}
	}
	return part, nil
}
