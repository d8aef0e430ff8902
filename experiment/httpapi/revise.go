package httpapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/numbering"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/internal/route"
)

// revisionRequest is a definition plus the read-only fields of a response, so that clients can send a response back as
// a request.
type revisionRequest struct {
	experiment.DefinitionInput

	State     experiment.State `json:"state"`
	Version   int64            `json:"version"`
	Run       *experiment.Run  `json:"run"`
	CreatedAt *time.Time       `json:"created_at"`
	UpdatedAt *time.Time       `json:"updated_at"`
	Warnings  []string         `json:"warnings"`
	Changes   json.RawMessage  `json:"changes"`
	Impact    json.RawMessage  `json:"impact"`
	Units     int64            `json:"units"`

	NewlyIncluded []string `json:"newly_included"`

	SwitchedOff *bool               `json:"switched_off"`
	Outcome     *experiment.Outcome `json:"outcome"`
}

// checkUnchanged returns an error if the request changes a field that is read-only or has its own route. It ignores
// informational fields, such as updated_at and warnings.
func (in revisionRequest) checkUnchanged(e experiment.Experiment) error {
	const hint = "is not part of the definition: omit the field, or send its current value"
	switch {
	case in.State != "" && in.State != e.State:
		return invalid("state", hint+" (%v); to change the state, use POST …/start, pause, resume, stop or archive", e.State)
	case in.Version != 0 && in.Version != e.Version:
		return invalid("version", hint+" (%v)", e.Version)
	case in.Run != nil && (e.Run == nil || in.Run.No != e.Run.No || !in.Run.StartedAt.Equal(e.Run.StartedAt)):
		return invalid("run", hint)
	case in.SwitchedOff != nil && *in.SwitchedOff != e.SwitchedOff:
		return invalid("switched_off", hint+" (%v); to change the kill switch, use POST …/switch-off or switch-on", e.SwitchedOff)
	case in.Outcome != nil && *in.Outcome != e.Outcome:
		return invalid("outcome", hint+"; to change the outcome, use POST …/stop")
	case in.CreatedAt != nil && !in.CreatedAt.Equal(e.CreatedAt):
		return invalid("created_at", hint+" (%v)", e.CreatedAt.UTC().Format(time.RFC3339Nano))
	}
	return nil
}

// reviseExperiment requires If-Match, so that a client cannot overwrite a version that it has not seen. A retry of a
// change that was already applied succeeds.
func (s *server) reviseExperiment(r *route.Request) (wire.Experiment, error) {
	version, err := parseIfMatch(r.Request)
	if err != nil {
		return wire.Experiment{}, err
	}
	if r.Header.Get("If-Match") == "" {
		return wire.Experiment{}, kindIfMatchMissing.problem("set If-Match to the ETag of the version that you want to change")
	}
	key, err := KeyParam(r.Request)
	if err != nil {
		return wire.Experiment{}, err
	}
	var req revisionRequest
	if err := r.Decode(&req); err != nil {
		return wire.Experiment{}, err
	}
	if req.Key == "" {
		req.Key = key
	}
	if req.Key != key {
		return wire.Experiment{}, invalid("key", "must be %q, the key in the path", key)
	}
	d, err := req.Parse()
	if err != nil {
		return wire.Experiment{}, err
	}
	previous, err := s.checkReadOnly(r.Request, req, version)
	if err == nil {
		d, err = s.keepOwnLayer(r.Context(), d, previous)
	}
	if err != nil {
		return wire.Experiment{}, err
	}
	e, err := s.revise(r.Request, d, version)
	if err != nil {
		return wire.Experiment{}, err
	}
	return s.describeChange(r, previous, e), nil
}

// checkReadOnly returns the current experiment and checks that the request leaves its read-only fields unchanged. It
// skips the check if the request is based on an older version, because the change was then already applied or will
// conflict.
func (s *server) checkReadOnly(r *http.Request, req revisionRequest, version int64) (experiment.Experiment, error) {
	e, err := s.Experiments.Experiment(r.Context(), req.Key)
	if err != nil || version != 0 && e.Version != version {
		return e, err
	}
	return e, req.checkUnchanged(e)
}

// revise replaces the definition of the given version, or of any version if that is 0. A retry of an applied change
// succeeds.
func (s *server) revise(r *http.Request, d experiment.Definition, version int64) (experiment.Experiment, error) {
	e, err := s.Experiments.ReviseExperiment(r.Context(), d, version)
	if !errors.Is(err, experiment.ErrConflict) {
		return e, err
	}
	e, err = s.Experiments.Experiment(r.Context(), d.Key)
	if err == nil && (!numbering.Follows(e.Version, version) || !sameDefinition(e.Definition, d.StoredAs(e.Definition, false))) {
		err = experiment.ErrConflict
	}
	return e, err
}

// patchExperiment applies a JSON merge patch (RFC 7396) to the version in If-Match, or to the current version. A patch
// that changes nothing creates no version.
func (s *server) patchExperiment(r *route.Request, key string) (wire.Experiment, error) {
	version, err := parseIfMatch(r.Request)
	if err != nil {
		return wire.Experiment{}, err
	}
	var patch map[string]json.RawMessage
	if err := r.Decode(&patch); err != nil {
		return wire.Experiment{}, err
	}
	for {
		previous, err := s.Experiments.Experiment(r.Context(), key)
		if err != nil {
			return wire.Experiment{}, err
		}
		d, err := applyPatch(previous, patch)
		if err == nil {
			d, err = s.keepOwnLayer(r.Context(), d, previous)
		}
		if err != nil {
			return wire.Experiment{}, err
		}
		switch {
		case sameDefinition(previous.Definition, d):
			return s.describeChange(r, previous, previous), nil
		case version != 0 && version != previous.Version:
			return wire.Experiment{}, experiment.ErrConflict
		}
		e, err := s.revise(r.Request, d, previous.Version)
		if errors.Is(err, experiment.ErrConflict) && version == 0 {
			continue // A concurrent change won, so apply the patch to the new version.
		}
		if err != nil {
			return wire.Experiment{}, err
		}
		return s.describeChange(r, previous, e), nil
	}
}

// applyPatch returns the definition of e with patch applied.
func applyPatch(e experiment.Experiment, patch map[string]json.RawMessage) (experiment.Definition, error) {
	text, err := json.Marshal(encodeExperiment(e))
	if err == nil {
		text, err = mergeJSON(text, patch)
	}
	if err != nil {
		return experiment.Definition{}, fmt.Errorf("patch experiment %q: %w", e.Key, err)
	}
	var out revisionRequest
	if err := problem.Unmarshal(text, &out); err != nil {
		return experiment.Definition{}, err
	}
	if err := out.checkUnchanged(e); err != nil {
		return experiment.Definition{}, err
	}
	if out.Key != e.Key {
		return experiment.Definition{}, invalid("key", "cannot be changed from %q", e.Key)
	}
	return out.Parse()
}

// mergeJSON applies a merge patch to target: null removes a field, objects are merged recursively, and other values
// replace the old value. Numbers keep their exact text.
func mergeJSON(target json.RawMessage, patch map[string]json.RawMessage) (json.RawMessage, error) {
	var out map[string]json.RawMessage
	if json.Unmarshal(target, &out) != nil || out == nil { // The target is not an object.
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
			if value, err = mergeJSON(out[name], inner); err != nil {
				return nil, err
			}
		}
		out[name] = value
	}
	return json.Marshal(out)
}
