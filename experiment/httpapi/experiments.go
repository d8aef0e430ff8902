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
	"github.com/xpd-platform/xpd/internal/ownlayer"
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
		e, err = s.findIdentical(r.Context(), d)
	}
	if err != nil {
		return wire.Experiment{}, err
	}
	out := encodeExperiment(e)
	var unstored []experiment.Layer
	if d.Layer == "" && experiment.NoteOf(r.Context()).DryRun { // The dry run has rolled back the experiment's own layer.
		unstored = append(unstored, ownlayer.Describe(d, s.listFlagsForWarnings(r.Context())))
		unstored[0].Key = e.Layer
	}
	out.Warnings = append(experimentWarnings(e, s.Now()), crossExperimentWarnings(r.Context(), s, e, unstored...)...)
	if experiment.NoteOf(r.Context()).DryRun {
		r.Status = http.StatusOK
		return out, nil
	}
	r.ResponseHeader.Set("Location", "/v1/experiments/"+url.PathEscape(e.Key))
	setETag(r, e.Version)
	return out, nil
}

// findIdentical returns the experiment with the key of d, or experiment.ErrExists if d would not have created that experiment.
func (s *server) findIdentical(ctx context.Context, d experiment.Definition) (experiment.Experiment, error) {
	e, err := s.Experiments.Experiment(ctx, d.Key)
	if err != nil {
		return e, err
	}
	d, err = s.keepOwnLayer(ctx, d, e)
	if _, isInvalid := errors.AsType[*experiment.InvalidError](err); isInvalid || err == nil && !sameDefinition(e.Definition, d.StoredAs(e.Definition, true)) {
		return e, experiment.ErrExists
	}
	return e, err
}

// keepOwnLayer returns d in the layer of the stored experiment, if d names no layer.
func (s *server) keepOwnLayer(ctx context.Context, d experiment.Definition, stored experiment.Experiment) (experiment.Definition, error) {
	if d.Layer != "" {
		return d, nil
	}
	l, err := s.Layers.Layer(ctx, stored.Layer)
	if err != nil {
		return d, err
	}
	return ownlayer.Keep(d, l)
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
