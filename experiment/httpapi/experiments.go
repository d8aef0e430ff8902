package httpapi

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/route"
)

func (s *server) listExperiments(r *route.Request) (wire.Experiments, error) {
	var state experiment.State
	if text := r.URL.Query().Get("state"); text != "" {
		var err error
		if state, err = experiment.ParseState(text); err != nil {
			return wire.Experiments{}, err
		}
	}
	experiments, err := s.Experiments.Experiments(r.Context())
	if err != nil {
		return wire.Experiments{}, err
	}
	resp := wire.Experiments{Experiments: make([]wire.Experiment, 0, len(experiments))}
	for _, e := range experiments {
		if state == "" || e.State == state {
			resp.Experiments = append(resp.Experiments, encodeExperiment(e))
		}
	}
	return resp, nil
}

func (s *server) getExperiment(r *route.Request, key string) (wire.Experiment, error) {
	e, err := s.Experiments.Experiment(r.Context(), key)
	if err != nil {
		return wire.Experiment{}, err
	}
	setETag(r, e.Version)
	if matchesIfNoneMatch(r.Request, etag(e.Version)) {
		r.Status = http.StatusNotModified
	}
	return encodeExperiment(e), nil
}

// createExperiment returns 201, or 200 if an identical experiment exists, because the response to an earlier attempt
// may have been lost.
func (s *server) createExperiment(r *route.Request) (wire.Experiment, error) {
	var req experiment.DefinitionInput
	if err := r.Decode(&req); err != nil {
		return wire.Experiment{}, err
	}
	d, err := req.Parse()
	if err != nil {
		return wire.Experiment{}, err
	}
	e, err := s.Experiments.CreateExperiment(r.Context(), d)
	if errors.Is(err, experiment.ErrExists) {
		r.Status = http.StatusOK
		if e, err = s.Experiments.Experiment(r.Context(), d.Key); err == nil && !sameDefinition(e.Definition, d.StoredAs(e.Definition, true)) {
			err = experiment.ErrExists
		}
	}
	if err != nil {
		return wire.Experiment{}, err
	}
	out := encodeExperiment(e)
	out.Warnings = append(experimentWarnings(e, s.Now()), crossExperimentWarnings(r.Context(), s, e)...)
	if experiment.NoteOf(r.Context()).DryRun {
		r.Status = http.StatusOK
		return out, nil
	}
	r.ResponseHeader.Set("Location", "/v1/experiments/"+url.PathEscape(e.Key))
	setETag(r, e.Version)
	return out, nil
}

func setETag(r *route.Request, version int64) { r.ResponseHeader.Set("ETag", etag(version)) }

func etag(version int64) string { return `"` + strconv.FormatInt(version, 10) + `"` }

// matchesIfNoneMatch reports whether the request's If-None-Match header matches tag.
func matchesIfNoneMatch(r *http.Request, tag string) bool {
	for _, list := range r.Header.Values("If-None-Match") {
		for given := range strings.SplitSeq(list, ",") {
			if given = strings.TrimPrefix(strings.TrimSpace(given), "W/"); given == tag || given == "*" {
				return true
			}
		}
	}
	return false
}

// parseIfMatch returns the version in the If-Match header, or 0 if the header is absent or "*". It returns
// experiment.ErrConflict for an entity tag that is not a version number, and a 400 problem for a malformed header.
func parseIfMatch(r *http.Request) (int64, error) {
	tags := r.Header.Values("If-Match")
	if len(tags) == 0 || tags[0] == "*" && len(tags) == 1 {
		return 0, nil
	}
	// A compressing proxy makes ETags weak. The version does not depend on the encoding, so accept weak tags.
	tag, opened := strings.CutPrefix(strings.TrimPrefix(tags[0], "W/"), `"`)
	tag, closed := strings.CutSuffix(tag, `"`)
	if len(tags) > 1 || !opened || !closed || strings.Contains(tag, `"`) {
		return 0, kindBadIfMatch.problem(`send exactly one ETag in If-Match, with its quotes, such as "3"`)
	}
	version, err := strconv.ParseInt(tag, 10, 64)
	if err != nil || version < 1 {
		return 0, experiment.ErrConflict
	}
	return version, nil
}

// withIfMatch returns the context of r, whose note expects the version in the If-Match header.
func withIfMatch(r *http.Request) (_ context.Context, err error) {
	note := experiment.NoteOf(r.Context())
	note.IfVersion, err = parseIfMatch(r)
	return experiment.WithNote(r.Context(), note), err
}
