package httpapi

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/route"
)

// closedProposalLister is an optional interface of FlagProposals.
type closedProposalLister interface {
	ListClosedProposals(ctx context.Context, key string) ([]wire.ClosedFlagProposal, error)
}

func (s *server) listFlagHistoryRoutes() []route.Route {
	_, keepsProposals := s.FlagProposals.(closedProposalLister)
	return withDeadline(s.Timeout, withNote(s.Logger, disableUnless(keepsProposals, []route.Route{{
		Pattern: "POST /v1/flags/{key}/restore", ID: "restoreFlag", Summary: "Restore the definition of an earlier version of a feature flag",
		Description: "The request has the effect of a PUT with that definition, so it may become a proposal. The kill switch stays unchanged.",
		Access:      route.Experiments(), Handler: route.Decoding[wire.RestoreRequest](withFlagETag(s.restoreFlag)),
		Params: changeParams(ifMatchParam()), Responses: describeETag(),
	}, {
		Pattern: "GET /v1/flags/{key}/closed-proposals", ID: "listClosedFlagProposals", Summary: "List the proposals for a flag that ended without an approval",
		Access: route.Experiments(), Handler: route.NoBody(withKey(s.listClosedProposals)),
	}})))
}

func (s *server) listSegmentRestoreRoutes() []route.Route {
	return withDeadline(s.Timeout, withNote(s.Logger, []route.Route{{
		Pattern: "POST /v1/segments/{key}/restore", ID: "restoreSegment", Summary: "Restore the rule and the description of an earlier version of a segment",
		Description: "The request has the effect of a PUT with that definition. The list of units stays unchanged.",
		Access:      route.Experiments(), Handler: route.Decoding[wire.RestoreRequest](s.restoreSegment),
		Params: changeParams(ifMatchParam()), Responses: describeETag(),
	}}))
}

func (s *server) listClosedProposals(r *route.Request, key string) (wire.ClosedFlagProposals, error) {
	lister, _ := s.FlagProposals.(closedProposalLister)
	closed, err := lister.ListClosedProposals(r.Context(), key)
	if err == nil && len(closed) == 0 { // A mistyped key must not look like an empty history.
		_, err = s.Flags.Get(r.Context(), key)
	}
	return wire.ClosedFlagProposals{Proposals: append([]wire.ClosedFlagProposal{}, closed...)}, err
}

// restoration is a decoded request to restore a version.
type restoration struct {
	versions []experiment.TargetVersion // the version to restore, followed by all later versions
	ifMatch  int64
	note     experiment.Note // the request's note, whose reason names the version
}

func readRestoration(r *route.Request, targets Targets, kind experiment.TargetKind) (out restoration, err error) {
	if out.ifMatch, err = parseIfMatch(r.Request); err != nil {
		return out, err
	}
	var in wire.RestoreRequest
	if err := r.Decode(&in); err != nil {
		return out, err
	}
	versions, err := (&targetServer{targets: targets}).loadVersions(r.Request, kind)
	if err != nil {
		return out, err
	}
	i := slices.IndexFunc(versions, func(v experiment.TargetVersion) bool { return v.Version == in.Version })
	if i < 0 {
		return out, invalid("version", "the %s has no version %d: choose a version from its history, which ends with version %d", kind, in.Version, versions[len(versions)-1].Version)
	}
	out.versions, out.note = versions[i:], experiment.NoteOf(r.Context())
	out.note.Reason = strings.TrimSuffix(fmt.Sprintf("restored version %d: %s", in.Version, out.note.Reason), ": ")
	return out, nil
}

func (s *server) restoreFlag(r *route.Request, _ string) (experiment.FlagStatus, error) {
	in, err := readRestoration(r, s.Targets, experiment.TargetFlag)
	if err != nil {
		return experiment.FlagStatus{}, err
	}
	old, _ := in.versions[0].Definition.(experiment.FeatureFlag)
	f, err := s.Flags.Put(experiment.WithNote(r.Context(), in.note), old.FlagDefinition, in.ifMatch)
	switch {
	case f.SwitchedOff:
		f.Warnings = append(f.Warnings, "switched_off: the flag stays switched off, so its rules have no effect until it is switched on")
	case old.SwitchedOff:
		f.Warnings = append(f.Warnings, fmt.Sprintf("switched_off: version %d was switched off, but restoring does not activate the kill switch", old.Version))
	}
	return f, err
}

func (s *server) restoreSegment(r *route.Request) (segmentJSON, error) {
	in, err := readRestoration(r, s.Targets, experiment.TargetSegment)
	if err != nil {
		return segmentJSON{}, err
	}
	old, _ := in.versions[0].Definition.(experiment.Segment)
	latest, _ := in.versions[len(in.versions)-1].Definition.(experiment.Segment)
	stored, err := s.Targets.PutSegment(experiment.WithNote(r.Context(), in.note), old, in.ifMatch)
	if err != nil {
		return segmentJSON{}, err
	}
	setStoredETag(r, stored.Version)
	out := segmentJSON{Segment: stored, Changes: experiment.SegmentChanges(latest, old, experiment.ListChange{})}
	if stored.Listed != old.Listed || stored.Listed > 0 && slices.ContainsFunc(in.versions[1:], changesList) {
		out.Warnings = warnings{fmt.Sprintf("listed: the ID list has changed since version %d and is not restored, because xpd keeps only the current list: "+
			"upload the earlier IDs again", in.versions[0].Version)}
	}
	out.Impact, out.Warnings = impactOf(r.Context()), append(out.Warnings, warnAboutImpact(r.Context(), true)...)
	return out, nil
}

// changesList reports whether a version of a segment replaced the ID list.
func changesList(v experiment.TargetVersion) bool {
	return slices.ContainsFunc(v.Changes, func(c experiment.Change) bool { return c.Field == "units" })
}
