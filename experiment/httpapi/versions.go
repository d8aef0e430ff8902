package httpapi

import (
	"context"
	"log/slog"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/numbering"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/internal/route"
)

// Past provides the version history of experiments. Versions returns all versions, oldest first, or
// experiment.ErrNotFound. Enrolled counts the units of the current run, and returns experiment.AnyUnits if that takes
// too long.
type Past interface {
	Versions(ctx context.Context, key string) ([]experiment.Version, error)
	Enrolled(ctx context.Context, e experiment.Experiment) (int64, error)
}

// readNote adds an experiment.Note to the context of a request. The note holds the author and the reason of a change,
// and the flags dry_run and accept_bias.
func readNote(logger *slog.Logger) func(http.Handler) http.Handler {
	return func(next http.Handler) http.Handler {
		return problem.Handle(logger, problem.Classify, func(w http.ResponseWriter, r *http.Request) error {
			n := experiment.Note{Author: authorOf(r.Context()), Reason: strings.TrimSpace(r.URL.Query().Get("reason"))}
			if len(n.Reason) > maxReason || !utf8.ValidString(n.Reason) || strings.ContainsFunc(n.Reason, unicode.IsControl) {
				return invalid("reason", "must be one line of at most %d bytes", maxReason)
			}
			var err error
			if n.DryRun, err = boolParam(r, "dry_run"); err != nil {
				return err
			}
			if n.AcceptBias, err = boolParam(r, "accept_bias"); err != nil {
				return err
			}
			n.Impact = new(experiment.Impact)
			next.ServeHTTP(w, r.WithContext(experiment.WithNote(r.Context(), n)))
			return nil
		})
	}
}

// authorOf returns the name and roles of the request's token or, if tokens are not in use, the client's address.
func authorOf(ctx context.Context) string {
	p, _ := access.PrincipalOf(ctx)
	switch {
	case p.Name != "":
		roles := make([]string, len(p.Roles))
		for i, role := range p.Roles {
			roles[i] = string(role)
		}
		return p.Name + " (" + strings.Join(roles, ", ") + ")"
	case p.From.IsValid():
		return p.From.String()
	}
	return ""
}

// describeChange returns the response to a change from previous to e, with warnings, and sets its ETag. newlyIncluded
// describes the groups of units outside the tested audience that get a treatment because e ships it to everyone.
func (s *server) describeChange(r *route.Request, previous, e experiment.Experiment, newlyIncluded ...string) wire.Experiment {
	out := encodeExperiment(e)
	out.Impact, out.Warnings = impactOf(r.Context()), s.warnAboutExperiment(r.Context(), e)
	if out.NewlyIncluded = newlyIncluded; len(newlyIncluded) > 0 {
		out.Warnings = append(out.Warnings, "ship: shipping to everyone also gives the treatment to these untested units: "+strings.Join(newlyIncluded, "; ")+
			": to exclude these units, ship to the tested audience (tested_audience)")
	}
	dry := experiment.NoteOf(r.Context()).DryRun
	changes, units := s.diffVersions(r.Request, previous, e, dry)
	if out.Warnings = append(out.Warnings, warnAboutChanges(changes)...); !dry {
		setETag(r, e.Version)
		return out
	}
	if out.Changes = changes; units != experiment.AnyUnits {
		out.Units = &units
	}
	setETag(r, previous.Version) // The client needs this ETag for the real change.
	return out
}

// warnAboutExperiment returns the warnings about e, which the change in ctx has stored.
func (s *server) warnAboutExperiment(ctx context.Context, e experiment.Experiment) []string {
	return slices.Concat(experimentWarnings(e, s.Now()), crossExperimentWarnings(ctx, s, e), s.warnAboutSwitchedOffFlags(ctx, e), warnAboutImpact(ctx, false))
}

// warnAboutChanges explains the changes that bias the result or change a weight.
func warnAboutChanges(changes []experiment.Change) (out []string) {
	for _, c := range changes {
		if c.Effect == experiment.EffectBias || c.Why != "" && strings.HasSuffix(c.Field, ".weight") {
			out = append(out, c.Field+": "+c.Why)
		}
	}
	return out
}

// diffVersions is compareVersions for a request that may be a retry.
func (s *server) diffVersions(r *http.Request, previous, e experiment.Experiment, alwaysCount bool) ([]experiment.Change, int64) {
	if !numbering.Follows(e.Version, previous.Version) {
		return s.retriedChanges(r, e), experiment.AnyUnits
	}
	return s.compareVersions(r.Context(), previous, e, alwaysCount)
}

// compareVersions returns the changes from previous to e, and the number of enrolled units. It counts the units only if a
// change is biased or alwaysCount is set. The number is 0 if previous has no run, and experiment.AnyUnits if the units
// were not counted. A failure to count is ignored, because the change has already been made.
func (s *server) compareVersions(ctx context.Context, previous, e experiment.Experiment, alwaysCount bool) ([]experiment.Change, int64) {
	units := previous.Enrolled(nil, e.Version)
	changes := experiment.Changes(&previous, &e, units)
	if s.Past == nil || units == 0 || !alwaysCount && len(experiment.Biased(changes)) == 0 {
		return changes, units
	}
	units, err := s.Past.Enrolled(ctx, previous)
	if err != nil {
		return changes, experiment.AnyUnits
	}
	return experiment.Changes(&previous, &e, units), units
}

// retriedChanges returns the changes that created e, if this request is a retry of the request that made them.
func (s *server) retriedChanges(r *http.Request, e experiment.Experiment) []experiment.Change {
	if version, err := parseIfMatch(r); err != nil || !numbering.Follows(e.Version, version) || version == 0 || s.Past == nil {
		return nil
	}
	versions, err := s.Past.Versions(r.Context(), e.Key)
	if err != nil || versions[len(versions)-1].Version != e.Version {
		return nil
	}
	return versions[len(versions)-1].Changes
}

func encodeVersion(v experiment.Version) wire.Version {
	out := wire.Version{
		Version: v.Version, State: v.State, At: v.UpdatedAt, Author: v.Author, Reason: v.Reason,
		AcceptedBias: v.AcceptedBias, Changes: v.Changes, FlagKillSwitches: v.FlagKillSwitches,
	}
	if v.Run != nil {
		out.Run = v.Run.No
	}
	return out
}

func (s *server) listVersions(r *route.Request) (wire.Versions, error) {
	versions, err := s.loadVersions(r.Request)
	if err != nil {
		return wire.Versions{}, err
	}
	out := wire.Versions{Versions: make([]wire.Version, 0, len(versions))}
	for _, v := range slices.Backward(versions) {
		out.Versions = append(out.Versions, encodeVersion(v))
	}
	return out, nil
}

func (s *server) getVersion(r *route.Request) (wire.Version, error) {
	versions, err := s.loadVersions(r.Request)
	if err != nil {
		return wire.Version{}, err
	}
	text, err := pathParam(r.Request, "version")
	if err != nil {
		return wire.Version{}, err
	}
	i := slices.IndexFunc(versions, func(v experiment.Version) bool { return strconv.FormatInt(v.Version, 10) == text })
	if i < 0 {
		return wire.Version{}, experiment.ErrNotFound
	}
	out := encodeVersion(versions[i])
	d := withNonNilSlots(versions[i].Definition)
	out.Definition = &d
	return out, nil
}

func (s *server) loadVersions(r *http.Request) ([]experiment.Version, error) {
	key, err := KeyParam(r)
	if err != nil {
		return nil, err
	}
	if s.Past == nil {
		return nil, experiment.ErrNotFound
	}
	return s.Past.Versions(r.Context(), key)
}

// setStoredETag sets the ETag after a change. A dry run gets none, because it creates no version.
func setStoredETag(r *route.Request, version int64) {
	if !experiment.NoteOf(r.Context()).DryRun {
		setETag(r, version)
	}
}
