package httpapi

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/problem"
)

// Past tells how experiments came to be as they are. Versions returns all, the first one
// first, or experiment.ErrNotFound; Enrolled counts the units that the current run has, and
// returns experiment.AnyUnits if that takes too long.
type Past interface {
	Versions(ctx context.Context, key string) ([]experiment.Version, error)
	Enrolled(ctx context.Context, e experiment.Experiment) (int64, error)
}

// noted puts into the context of a request who makes a change, and what they say about it.
func noted(handle func(func(http.ResponseWriter, *http.Request) error) http.HandlerFunc) func(http.Handler) http.Handler {
	return func(next http.Handler) http.Handler {
		return handle(func(w http.ResponseWriter, r *http.Request) error {
			n := experiment.Note{Author: authorOf(r.Context()), Reason: strings.TrimSpace(r.URL.Query().Get("reason"))}
			if len(n.Reason) > maxReason || !utf8.ValidString(n.Reason) || strings.ContainsFunc(n.Reason, unicode.IsControl) {
				return invalid("reason", "must be one line of at most %d bytes", maxReason)
			}
			var err error
			if n.DryRun, err = flag(r, "dry_run"); err != nil {
				return err
			}
			if n.AcceptBias, err = flag(r, "accept_bias"); err != nil {
				return err
			}
			next.ServeHTTP(w, r.WithContext(experiment.WithNote(r.Context(), n)))
			return nil
		})
	}
}

// authorOf names the token that a change was made with and its roles, or, where nobody is
// asked for one, the address that it came from.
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

// writeChanged answers a change from was to e, with what may be wrong about it.
func (s *server) writeChanged(w http.ResponseWriter, r *http.Request, was, e experiment.Experiment) error {
	out := newExperimentAnswer(e)
	out.Warnings = append(warningsOf(e, s.Now()), clashes(r.Context(), s, e)...)
	dry := experiment.NoteOf(r.Context()).DryRun
	changes, units := s.changes(r, was, e, dry)
	for _, c := range changes {
		if c.Effect == experiment.EffectBias || c.Why != "" && strings.HasSuffix(c.Field, ".weight") {
			out.Warnings = append(out.Warnings, c.Field+": "+c.Why)
		}
	}
	if !dry {
		return writeExperiment(w, http.StatusOK, out)
	}
	if out.Changes = changes; units != experiment.AnyUnits {
		out.Units = &units
	}
	w.Header().Set("ETag", etag(was.Version)) // for the change itself
	return problem.WriteJSON(w, http.StatusOK, out)
}

// changes returns what became of was, and how many units it has, counted if that matters or
// always. Once a change is made, it must not fail for want of their number.
func (s *server) changes(r *http.Request, was, e experiment.Experiment, always bool) ([]experiment.Change, int64) {
	if was.Version != e.Version-1 {
		return s.lastChanges(r, e), experiment.AnyUnits
	}
	units := was.Enrolled(nil, e.Version)
	changes := experiment.Changes(&was, &e, units)
	if s.Past == nil || units == 0 || !always && len(experiment.Biased(changes)) == 0 {
		return changes, units
	}
	units, err := s.Past.Enrolled(r.Context(), was)
	if err != nil {
		return changes, experiment.AnyUnits
	}
	return experiment.Changes(&was, &e, units), units
}

// lastChanges returns what made e, if that was this very request, sent before.
func (s *server) lastChanges(r *http.Request, e experiment.Experiment) []experiment.Change {
	if version, err := ifMatch(r); err != nil || version != e.Version-1 || version == 0 || s.Past == nil {
		return nil
	}
	all, err := s.Past.Versions(r.Context(), e.Key)
	if err != nil || all[len(all)-1].Version != e.Version {
		return nil
	}
	return all[len(all)-1].Changes
}

// versionJSON is one version of an experiment. Its definition can be sent back as it is.
type versionJSON struct {
	Version      int64                  `json:"version"`
	State        experiment.State       `json:"state"`
	Run          int                    `json:"run,omitempty"`
	At           time.Time              `json:"at"`
	Author       string                 `json:"author,omitempty"`
	Reason       string                 `json:"reason,omitempty"`
	AcceptedBias bool                   `json:"accepted_bias,omitempty"`
	Changes      []experiment.Change    `json:"changes,omitempty"`
	Definition   *experiment.Definition `json:"definition,omitempty"`
}

type versionsAnswer struct {
	Versions []versionJSON `json:"versions"`
}

func newVersionJSON(v experiment.Version) versionJSON {
	out := versionJSON{
		Version: v.Version, State: v.State, At: v.UpdatedAt, Author: v.Author, Reason: v.Reason,
		AcceptedBias: v.AcceptedBias, Changes: v.Changes,
	}
	if v.Run != nil {
		out.Run = v.Run.No
	}
	return out
}

func (s *server) listVersions(w http.ResponseWriter, r *http.Request) error {
	all, err := s.versions(r)
	if err != nil {
		return err
	}
	out := versionsAnswer{Versions: make([]versionJSON, 0, len(all))}
	for _, v := range slices.Backward(all) {
		out.Versions = append(out.Versions, newVersionJSON(v))
	}
	return problem.WriteJSON(w, http.StatusOK, out)
}

func (s *server) getVersion(w http.ResponseWriter, r *http.Request) error {
	all, err := s.versions(r)
	if err != nil {
		return err
	}
	text, err := pathParam(r, "version")
	if err != nil {
		return err
	}
	i := slices.IndexFunc(all, func(v experiment.Version) bool { return strconv.FormatInt(v.Version, 10) == text })
	if i < 0 {
		return experiment.ErrNotFound
	}
	out := newVersionJSON(all[i])
	d := listed(all[i].Definition)
	out.Definition = &d
	return problem.WriteJSON(w, http.StatusOK, out)
}

func (s *server) versions(r *http.Request) ([]experiment.Version, error) {
	key, err := KeyParam(r)
	if err != nil {
		return nil, err
	}
	if s.Past == nil {
		return nil, experiment.ErrNotFound
	}
	return s.Past.Versions(r.Context(), key)
}

// writeStored answers a change. What a dry run would make has no tag that a change could name.
func writeStored(w http.ResponseWriter, r *http.Request, version int64, stored any) error {
	if !experiment.NoteOf(r.Context()).DryRun {
		w.Header().Set("ETag", etag(version))
	}
	return problem.WriteJSON(w, http.StatusOK, stored)
}
