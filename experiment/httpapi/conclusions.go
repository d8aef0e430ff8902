package httpapi

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/route"
)

// Conclusions stores the written conclusions of experiments, one for each run that has ended.
type Conclusions interface {
	ListConclusions(ctx context.Context, key string) ([]experiment.Conclusion, error)
	PutConclusion(ctx context.Context, key string, c experiment.Conclusion) (experiment.Conclusion, error)
	DeleteConclusion(ctx context.Context, key string, run int) error
}

func (s *server) listConclusionRoutes() []route.Route {
	run := []route.Param{route.Path("run", "The number of a run that has ended. The first run is 1.").Constrain("pattern=^[0-9]+$")}
	return withDeadline(s.Timeout, []route.Route{{
		Pattern: "GET /v1/experiments/{key}/conclusions", ID: "listConclusions", Summary: "List the written conclusions of an experiment",
		Access: route.Experiments(), Handler: route.NoBody(withKey(s.listConclusions)),
	}, {
		Pattern: "PUT /v1/experiments/{key}/conclusions/{run}", ID: "putConclusion", Summary: "Write or replace the conclusion of a run that has ended",
		Description: "Share links to the run show the text.",
		Access:      route.Experiments(), Handler: route.Decoding[wire.ConclusionRequest](withKey(s.putConclusion)), Params: run,
	}, {
		Pattern: "DELETE /v1/experiments/{key}/conclusions/{run}", ID: "deleteConclusion", Summary: "Delete the conclusion of a run",
		Access: route.Experiments(), Handler: route.NoBody(withKey(s.deleteConclusion)), Params: run,
	}})
}

func (s *server) listConclusions(r *route.Request, key string) (wire.Conclusions, error) {
	conclusions, err := s.Conclusions.ListConclusions(r.Context(), key)
	return wire.Conclusions{Conclusions: conclusions}, err
}

func (s *server) putConclusion(r *route.Request, key string) (experiment.Conclusion, error) {
	run, err := parseRunParam(r)
	if err != nil {
		return experiment.Conclusion{}, err
	}
	var in wire.ConclusionRequest
	if err := r.Decode(&in); err != nil {
		return experiment.Conclusion{}, err
	}
	caller, _ := access.PrincipalOf(r.Context())
	c, err := s.Conclusions.PutConclusion(r.Context(), key, experiment.Conclusion{Run: run, Text: strings.TrimSpace(in.Text), Author: caller.UserName()})
	if err == nil {
		s.recordVerdicts(r.Context(), key)
	}
	return c, err
}

// recordVerdicts records the verdict at a decision before the response is sent, so that the client's next import or edit cannot
// affect that verdict. It uses at most half of the request's remaining time. A background task retries after a failure.
func (s *server) recordVerdicts(ctx context.Context, key string) {
	if s.RecordVerdicts == nil || experiment.NoteOf(ctx).DryRun {
		return
	}
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	if err := s.RecordVerdicts(ctx, key); err != nil {
		s.Logger.DebugContext(ctx, "the verdict will be recorded in the background", "experiment", key, "error", err)
	}
}

func (s *server) deleteConclusion(r *route.Request, key string) (route.None, error) {
	run, err := parseRunParam(r)
	if err != nil {
		return route.None{}, err
	}
	return route.None{}, s.Conclusions.DeleteConclusion(r.Context(), key, run)
}

func parseRunParam(r *route.Request) (int, error) {
	run, err := strconv.Atoi(r.Param("run"))
	if err != nil {
		return 0, invalid("run", "must be the number of a run, such as 1")
	}
	return run, nil
}
