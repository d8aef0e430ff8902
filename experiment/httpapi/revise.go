package httpapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/problem"
)

// revisionRequest is a definition as people send it back: with all that they were given.
type revisionRequest struct {
	experiment.DefinitionInput

	State     experiment.State `json:"state"`
	Version   int64            `json:"version"`
	Run       *experiment.Run  `json:"run"`
	CreatedAt *time.Time       `json:"created_at"`
	UpdatedAt *time.Time       `json:"updated_at"`
	Warnings  []string         `json:"warnings"`
	Changes   json.RawMessage  `json:"changes"`
	Units     int64            `json:"units"`

	SwitchedOff *bool               `json:"switched_off"`
	Outcome     *experiment.Outcome `json:"outcome"`
}

// changes returns an error if somebody tries to change with a definition what has ways of
// its own, or none. When it was changed last, and what was wrong then, binds nobody.
func (in revisionRequest) changes(e experiment.Experiment) error {
	const hint = "is not part of the definition: leave it out, or as it was (%v)"
	switch {
	case in.State != "" && in.State != e.State:
		return invalid("state", hint+"; POST …/start, pause, resume, stop and archive change it", e.State)
	case in.Version != 0 && in.Version != e.Version:
		return invalid("version", hint, e.Version)
	case in.Run != nil && (e.Run == nil || in.Run.No != e.Run.No || !in.Run.StartedAt.Equal(e.Run.StartedAt)):
		return invalid("run", "is not part of the definition: leave it out, or as it was")
	case in.SwitchedOff != nil && *in.SwitchedOff != e.SwitchedOff:
		return invalid("switched_off", hint+"; POST …/switch-off and switch-on change it", e.SwitchedOff)
	case in.Outcome != nil && *in.Outcome != e.Outcome:
		return invalid("outcome", "is not part of the definition: leave it out, or as it was; POST …/stop changes it")
	case in.CreatedAt != nil && !in.CreatedAt.Equal(e.CreatedAt):
		return invalid("created_at", hint, e.CreatedAt.UTC().Format(time.RFC3339Nano))
	}
	return nil
}

// reviseExperiment needs If-Match, so that nobody overwrites what they have not
// seen. A change that was made from that version already is answered again.
func (s *server) reviseExperiment(w http.ResponseWriter, r *http.Request) error {
	version, err := ifMatch(r)
	if err != nil {
		return err
	}
	if r.Header.Get("If-Match") == "" {
		return kindIfMatchMissing.problem("send the ETag of the version that you change", "")
	}
	key, err := KeyParam(r)
	if err != nil {
		return err
	}
	var req revisionRequest
	if err := problem.Decode(w, r, maxBody, &req); err != nil {
		return err
	}
	if req.Key == "" {
		req.Key = key
	}
	if req.Key != key {
		return invalid("key", "must be %q as in the path", key)
	}
	d, err := req.Parse()
	if err != nil {
		return err
	}
	was, err := s.checkReadOnly(r, req, version)
	if err != nil {
		return err
	}
	e, err := s.revise(r, d, version)
	if err != nil {
		return err
	}
	return s.writeChanged(w, r, was, e)
}

// checkReadOnly compares what the request may not change with the version that it is made
// from. Once that is not the current one, there is nothing to compare with: then the
// change was made already, or somebody else was faster. It returns the current one.
func (s *server) checkReadOnly(r *http.Request, req revisionRequest, version int64) (experiment.Experiment, error) {
	e, err := s.Experiments.Experiment(r.Context(), req.Key)
	if err != nil || version != 0 && e.Version != version {
		return e, err
	}
	return e, req.changes(e)
}

// revise replaces the definition of version, if it is not 0.
func (s *server) revise(r *http.Request, d experiment.Definition, version int64) (experiment.Experiment, error) {
	e, err := s.Experiments.ReviseExperiment(r.Context(), d, version)
	if !errors.Is(err, experiment.ErrConflict) {
		return e, err
	}
	e, err = s.Experiments.Experiment(r.Context(), d.Key)
	if err == nil && (e.Version != version+1 || !sameDefinition(e.Definition, d.StoredAs(e.Definition, false))) {
		err = experiment.ErrConflict
	}
	return e, err
}

// patchExperiment changes the parts that the body names (RFC 7396) of the version in
// If-Match, or of the current one. What changes nothing makes no new version.
func (s *server) patchExperiment(w http.ResponseWriter, r *http.Request) error {
	key, err := KeyParam(r)
	if err != nil {
		return err
	}
	version, err := ifMatch(r)
	if err != nil {
		return err
	}
	var patch map[string]json.RawMessage
	if err := problem.Decode(w, r, maxBody, &patch); err != nil {
		return err
	}
	for {
		was, err := s.Experiments.Experiment(r.Context(), key)
		if err != nil {
			return err
		}
		d, err := patched(was, patch)
		if err != nil {
			return err
		}
		switch {
		case sameDefinition(was.Definition, d):
			return s.writeChanged(w, r, was, was)
		case version != 0 && version != was.Version:
			return experiment.ErrConflict
		}
		e, err := s.revise(r, d, was.Version)
		if errors.Is(err, experiment.ErrConflict) && version == 0 {
			continue // somebody was faster; the patch says what to change, whatever the rest is
		}
		if err != nil {
			return err
		}
		return s.writeChanged(w, r, was, e)
	}
}

// patched returns the definition of e with the changes of patch.
func patched(e experiment.Experiment, patch map[string]json.RawMessage) (experiment.Definition, error) {
	text, err := json.Marshal(newExperimentAnswer(e))
	if err == nil {
		text, err = merge(text, patch)
	}
	if err != nil {
		return experiment.Definition{}, fmt.Errorf("patch experiment %q: %w", e.Key, err)
	}
	var out revisionRequest
	if err := problem.Unmarshal(text, &out); err != nil {
		return experiment.Definition{}, err
	}
	if err := out.changes(e); err != nil {
		return experiment.Definition{}, err
	}
	if out.Key != e.Key {
		return experiment.Definition{}, invalid("key", "cannot be changed from %q", e.Key)
	}
	return out.Parse()
}

// merge puts patch over target: null removes, an object goes on inside, all else replaces.
// Numbers stay as they are written.
func merge(target json.RawMessage, patch map[string]json.RawMessage) (json.RawMessage, error) {
	var out map[string]json.RawMessage
	if json.Unmarshal(target, &out) != nil || out == nil { // it is no object
		out = map[string]json.RawMessage{}
	}
	for name, value := range patch {
		if string(value) == "null" {
			delete(out, name)
			continue
		}
		var inner map[string]json.RawMessage
		if json.Unmarshal(value, &inner) == nil {
			var err error
			if value, err = merge(out[name], inner); err != nil {
				return nil, err
			}
		}
		out[name] = value
	}
	return json.Marshal(out)
}
