package httpapi

import (
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/problem"
)

func (s *server) listExperiments(w http.ResponseWriter, r *http.Request) error {
	var only experiment.State
	if text := r.URL.Query().Get("state"); text != "" {
		var err error
		if only, err = experiment.ParseState(text); err != nil {
			return err
		}
	}
	all, err := s.Experiments.Experiments(r.Context())
	if err != nil {
		return err
	}
	resp := experimentsAnswer{Experiments: make([]experimentAnswer, 0, len(all))}
	for _, e := range all {
		if only == "" || e.State == only {
			resp.Experiments = append(resp.Experiments, newExperimentAnswer(e))
		}
	}
	return problem.WriteJSON(w, http.StatusOK, resp)
}

func (s *server) getExperiment(w http.ResponseWriter, r *http.Request) error {
	key, err := KeyParam(r)
	if err != nil {
		return err
	}
	e, err := s.Experiments.Experiment(r.Context(), key)
	if err != nil {
		return err
	}
	if tag := etag(e.Version); isKnown(r, tag) {
		w.Header().Set("ETag", tag)
		w.WriteHeader(http.StatusNotModified)
		return nil
	}
	return writeExperiment(w, http.StatusOK, newExperimentAnswer(e))
}

// createExperiment answers 201, or 200 if the key has this very definition
// already: the answer to the first try may have been lost.
func (s *server) createExperiment(w http.ResponseWriter, r *http.Request) error {
	var req experiment.DefinitionInput
	if err := problem.Decode(w, r, maxBody, &req); err != nil {
		return err
	}
	d, err := req.Parse()
	if err != nil {
		return err
	}
	status := http.StatusCreated
	e, err := s.Experiments.CreateExperiment(r.Context(), d)
	if errors.Is(err, experiment.ErrExists) {
		status = http.StatusOK
		if e, err = s.Experiments.Experiment(r.Context(), d.Key); err == nil && !sameDefinition(e.Definition, d.StoredAs(e.Definition, true)) {
			err = experiment.ErrExists
		}
	}
	if err != nil {
		return err
	}
	out := newExperimentAnswer(e)
	out.Warnings = append(warningsOf(e, s.Now()), clashes(r.Context(), s, e)...)
	if experiment.NoteOf(r.Context()).DryRun {
		return problem.WriteJSON(w, http.StatusOK, out)
	}
	w.Header().Set("Location", "/v1/experiments/"+url.PathEscape(e.Key))
	return writeExperiment(w, status, out)
}

func writeExperiment(w http.ResponseWriter, status int, e experimentAnswer) error {
	w.Header().Set("ETag", etag(e.Version))
	return problem.WriteJSON(w, status, e)
}

func etag(version int64) string { return `"` + strconv.FormatInt(version, 10) + `"` }

// isKnown reports whether the client has what tag stands for, by its If-None-Match.
func isKnown(r *http.Request, tag string) bool {
	for _, list := range r.Header.Values("If-None-Match") {
		for given := range strings.SplitSeq(list, ",") {
			if given = strings.TrimPrefix(strings.TrimSpace(given), "W/"); given == tag || given == "*" {
				return true
			}
		}
	}
	return false
}

// ifMatch returns the version that If-Match names, 0 for none or "*". An entity
// tag that this API never gave out matches no version.
func ifMatch(r *http.Request) (int64, error) {
	tags := r.Header.Values("If-Match")
	if len(tags) == 0 || tags[0] == "*" && len(tags) == 1 {
		return 0, nil
	}
	// A proxy that packs answers makes their tags weak. A version is the same however it is packed.
	tag, opened := strings.CutPrefix(strings.TrimPrefix(tags[0], "W/"), `"`)
	tag, closed := strings.CutSuffix(tag, `"`)
	if len(tags) > 1 || !opened || !closed || strings.Contains(tag, `"`) {
		return 0, kindBadIfMatch.problem(`send one entity tag as it was given, such as "3"`, "")
	}
	version, err := strconv.ParseInt(tag, 10, 64)
	if err != nil || version < 1 {
		return 0, experiment.ErrConflict
	}
	return version, nil
}
