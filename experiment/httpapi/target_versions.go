package httpapi

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/go-chi/chi/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/problem"
)

// VersionedTargets are Targets that keep what every change made. TargetVersions returns all, the
// first one first, or experiment.ErrNotFound. ReviseList replaces the list of the given version of
// a segment, 0 for any, says what that changed, and makes no version where it changes nothing.
type VersionedTargets interface {
	TargetVersions(ctx context.Context, kind experiment.TargetKind, key string) ([]experiment.TargetVersion, error)
	ReviseList(ctx context.Context, segment string, units []experiment.UnitKey, version int64) (experiment.Segment, []experiment.Change, error)
}

func (s *targetServer) versionRoutes(r chi.Router, handle func(func(http.ResponseWriter, *http.Request) error) http.HandlerFunc) {
	for path, kind := range map[string]experiment.TargetKind{
		"/v1/domains/{key}/versions":  experiment.TargetDomain,
		"/v1/layers/{key}/versions":   experiment.TargetLayer,
		"/v1/segments/{key}/versions": experiment.TargetSegment,
	} {
		r.Get(path, handle(s.listVersions(kind)))
		r.Get(path+"/{version}", handle(s.getVersion(kind)))
	}
}

// targetVersionJSON is one version of a domain, a layer or a segment. Its definition can be sent
// back as it is.
type targetVersionJSON struct {
	Version    int64               `json:"version"`
	At         time.Time           `json:"at"`
	Author     string              `json:"author,omitempty"`
	Reason     string              `json:"reason,omitempty"`
	Changes    []experiment.Change `json:"changes,omitempty"`
	Definition any                 `json:"definition,omitempty"`
}

type targetVersionsAnswer struct {
	Versions []targetVersionJSON `json:"versions"`
}

func newTargetVersionJSON(v experiment.TargetVersion) targetVersionJSON {
	return targetVersionJSON{Version: v.Version, At: v.At, Author: v.Author, Reason: v.Reason, Changes: v.Changes}
}

func (s *targetServer) listVersions(kind experiment.TargetKind) func(http.ResponseWriter, *http.Request) error {
	return func(w http.ResponseWriter, r *http.Request) error {
		all, err := s.versions(r, kind)
		if err != nil {
			return err
		}
		out := targetVersionsAnswer{Versions: make([]targetVersionJSON, 0, len(all))}
		for _, v := range slices.Backward(all) {
			out.Versions = append(out.Versions, newTargetVersionJSON(v))
		}
		return problem.WriteJSON(w, http.StatusOK, out)
	}
}

func (s *targetServer) getVersion(kind experiment.TargetKind) func(http.ResponseWriter, *http.Request) error {
	return func(w http.ResponseWriter, r *http.Request) error {
		all, err := s.versions(r, kind)
		if err != nil {
			return err
		}
		text, err := pathParam(r, "version")
		if err != nil {
			return err
		}
		i := slices.IndexFunc(all, func(v experiment.TargetVersion) bool { return strconv.FormatInt(v.Version, 10) == text })
		if i < 0 {
			return experiment.ErrNotFound
		}
		out := newTargetVersionJSON(all[i])
		out.Definition = all[i].Definition
		if l, ok := out.Definition.(experiment.Layer); ok {
			out.Definition = layerRequest{Key: l.Key, UnitType: l.UnitType, Domain: l.Domain}
		}
		return problem.WriteJSON(w, http.StatusOK, out)
	}
}

func (s *targetServer) versions(r *http.Request, kind experiment.TargetKind) ([]experiment.TargetVersion, error) {
	key, err := KeyParam(r)
	if err != nil {
		return nil, err
	}
	kept, ok := s.targets.(VersionedTargets)
	if !ok {
		return nil, experiment.ErrNotFound
	}
	return kept.TargetVersions(r.Context(), kind, key)
}

// domainJSON is a domain as it is given out, and as people send it back.
type domainJSON struct {
	experiment.Domain

	Changes []experiment.Change `json:"changes,omitempty"` // that a dry run would make
}

type segmentJSON struct {
	experiment.Segment

	Changes  []experiment.Change `json:"changes,omitempty"`
	Warnings warnings            `json:"warnings,omitempty"` // about the ids of a list
}

// withEveryone returns all domains with the one that is there before anybody changes it.
func (s *targetServer) withEveryone(ctx context.Context) ([]experiment.Domain, error) {
	all, err := s.targets.Domains(ctx)
	return append(all, experiment.Domain{Key: experiment.EveryoneDomain}), err
}

// wouldChange returns how a dry run would change the one of all that key names; nil for a change
// that was made, and for what is not there yet.
func wouldChange[T any](
	r *http.Request, list func(context.Context) ([]T, error), same func(T) bool, differ func(old T) []experiment.Change,
) ([]experiment.Change, error) {
	if !experiment.NoteOf(r.Context()).DryRun {
		return nil, nil
	}
	all, err := list(r.Context())
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(all, same); i >= 0 {
		return differ(all[i]), nil
	}
	return nil, nil
}

// replaceList is Lister.ListUnits for a version, where there are versions.
func (s *targetServer) replaceList(r *http.Request, key string, units []experiment.UnitKey) (segmentJSON, error) {
	version, err := ifMatch(r)
	if err != nil {
		return segmentJSON{}, err
	}
	kept, ok := s.targets.(VersionedTargets)
	if !ok {
		g, err := s.targets.ListUnits(r.Context(), key, units)
		return segmentJSON{Segment: g}, err
	}
	g, changes, err := kept.ReviseList(r.Context(), key, units, version)
	out := segmentJSON{Segment: g}
	if experiment.NoteOf(r.Context()).DryRun {
		out.Changes = changes
	}
	return out, err
}
