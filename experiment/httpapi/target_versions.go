package httpapi

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/route"
)

// VersionedTargets is an optional interface of Targets that keeps a version history of targets: domains, layers and segments.
// TargetVersions returns all versions, oldest first, or experiment.ErrNotFound. ReviseList replaces a segment's list of units
// and returns the changes. Its version must be the current version or 0, and an unchanged list creates no version.
type VersionedTargets interface {
	TargetVersions(ctx context.Context, kind experiment.TargetKind, key string) ([]experiment.TargetVersion, error)
	ReviseList(ctx context.Context, segment string, units []experiment.UnitKey, version int64) (experiment.Segment, []experiment.Change, error)
}

func (s *targetServer) listVersionRoutes() (rows []route.Route) {
	for _, kind := range []experiment.TargetKind{experiment.TargetDomain, experiment.TargetLayer, experiment.TargetSegment, experiment.TargetFlag} {
		noun := string(kind)
		pattern, name := "GET /v1/"+noun+"s/{key}/versions", strings.ToUpper(noun[:1])+noun[1:]
		rows = append(rows, route.Route{
			Pattern: pattern, ID: "list" + name + "Versions", Summary: "List the versions of a " + noun,
			Access: route.Experiments(), Handler: route.NoBody(s.listVersions(kind)),
		}, route.Route{
			Pattern: pattern + "/{version}", ID: "get" + name + "Version", Summary: "Get a version of a " + noun,
			Access: route.Experiments(), Handler: route.NoBody(s.getVersion(kind)),
		})
	}
	return rows
}

func encodeTargetVersion(v experiment.TargetVersion) wire.TargetVersion {
	return wire.TargetVersion{Version: v.Version, At: v.At, Author: v.Author, Reason: v.Reason, Changes: v.Changes}
}

func (s *targetServer) listVersions(kind experiment.TargetKind) func(*route.Request) (wire.TargetVersions, error) {
	return func(r *route.Request) (wire.TargetVersions, error) {
		versions, err := s.loadVersions(r.Request, kind)
		if err != nil {
			return wire.TargetVersions{}, err
		}
		out := wire.TargetVersions{Versions: make([]wire.TargetVersion, 0, len(versions))}
		for _, v := range slices.Backward(versions) {
			out.Versions = append(out.Versions, encodeTargetVersion(v))
		}
		return out, nil
	}
}

func (s *targetServer) getVersion(kind experiment.TargetKind) func(*route.Request) (wire.TargetVersion, error) {
	return func(r *route.Request) (wire.TargetVersion, error) {
		versions, err := s.loadVersions(r.Request, kind)
		if err != nil {
			return wire.TargetVersion{}, err
		}
		text, err := pathParam(r.Request, "version")
		if err != nil {
			return wire.TargetVersion{}, err
		}
		i := slices.IndexFunc(versions, func(v experiment.TargetVersion) bool { return strconv.FormatInt(v.Version, 10) == text })
		if i < 0 {
			return wire.TargetVersion{}, experiment.ErrNotFound
		}
		out := encodeTargetVersion(versions[i])
		definition := versions[i].Definition
		if l, ok := definition.(experiment.Layer); ok { // Unlike wire.LayerDefinition, this response includes an empty domain.
			definition = struct {
				wire.LayerDefinition

				Domain string `json:"domain"`
			}{wire.LayerDefinition{Key: l.Key, UnitType: l.UnitType}, l.Domain}
		}
		out.Definition, err = json.Marshal(definition)
		return out, err
	}
}

func (s *targetServer) loadVersions(r *http.Request, kind experiment.TargetKind) ([]experiment.TargetVersion, error) {
	key, err := KeyParam(r)
	if err != nil {
		return nil, err
	}
	versioned, ok := s.targets.(VersionedTargets)
	if !ok {
		return nil, experiment.ErrNotFound
	}
	return versioned.TargetVersions(r.Context(), kind, key)
}

// domainJSON is a share of the units of its parent domain. Clients can send a response back as a request.
//
//openapi:name Domain
//openapi:closed
type domainJSON struct {
	experiment.Domain

	Changes  []experiment.Change `json:"changes,omitempty"`  // In a dry run, the changes that the request would make.
	Warnings warnings            `json:"warnings,omitempty"` // The affected flags, and whether the change needs approval.
	Impact   *experiment.Impact  `json:"impact,omitempty"`   // How the request changes the values of flags. Absent if no value changes.
}

// segmentJSON is a saved audience: the units that match its rule and the units on its list.
//
//openapi:name Segment
//openapi:closed
type segmentJSON struct {
	experiment.Segment

	Changes  []experiment.Change `json:"changes,omitempty"`  // In a dry run, the changes that the request would make.
	Warnings warnings            `json:"warnings,omitempty"` // The affected flags, and IDs in a new list that many users may share.
	Impact   *experiment.Impact  `json:"impact,omitempty"`   // How the request changes the values of flags. Absent if no value changes.
}

// domainsWithRoot returns all domains, followed by the implicit root domain.
func (s *targetServer) domainsWithRoot(ctx context.Context) ([]experiment.Domain, error) {
	domains, err := s.targets.Domains(ctx)
	return append(domains, experiment.Domain{Key: experiment.EveryoneDomain}), err
}

// dryRunChanges returns the changes that a dry run would make to the listed element for which matches is true. It returns
// nil if the request is not a dry run or the element does not exist yet.
func dryRunChanges[T any](
	r *http.Request, list func(context.Context) ([]T, error), matches func(T) bool, diff func(old T) []experiment.Change,
) ([]experiment.Change, error) {
	if !experiment.NoteOf(r.Context()).DryRun {
		return nil, nil
	}
	items, err := list(r.Context())
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(items, matches); i >= 0 {
		return diff(items[i]), nil
	}
	return nil, nil
}

// replaceList replaces the list of a segment. It honors If-Match if the store implements VersionedTargets.
func (s *targetServer) replaceList(r *http.Request, key string, units []experiment.UnitKey) (segmentJSON, error) {
	version, err := parseIfMatch(r)
	if err != nil {
		return segmentJSON{}, err
	}
	versioned, ok := s.targets.(VersionedTargets)
	if !ok {
		g, err := s.targets.ListUnits(r.Context(), key, units)
		return segmentJSON{Segment: g}, err
	}
	g, changes, err := versioned.ReviseList(r.Context(), key, units, version)
	out := segmentJSON{Segment: g}
	if experiment.NoteOf(r.Context()).DryRun {
		out.Changes = changes
	}
	return out, err
}
