package console

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
)

// restorePage previews and confirms restoring an earlier version of a flag or a segment.
type restorePage struct {
	formErrors

	Kind      experiment.TargetKind
	Key, Back string // Back is the URL of the object's page
	Earlier   int64  // the version to restore
	Current   int64  // the version that the preview compares with, or 0 if the object is deleted
	Reason    string

	IsPossible bool // the dry run has succeeded, and has found something to restore
	Changes    []change
	Warnings   []string
	Impact     *impactView
}

func restoreVersion(kind experiment.TargetKind) handler {
	return func(v *visit) error {
		ctx, cancel := v.pageContext()
		defer cancel()
		p := &restorePage{formErrors: newFormErrors(), Kind: kind, Key: v.r.PathValue("key"), Reason: v.posted("reason")}
		p.Back = objectURL(string(kind), p.Key)
		p.Earlier, _ = strconv.ParseInt(v.r.URL.Query().Get("version"), 10, 64) // The API rejects an invalid version.
		var err error
		if p.Current, err = fetchCurrentVersion(ctx, v, kind, p.Key); err != nil {
			return err
		}
		var impact experiment.Impact
		restored, err := v.applyIfPreviewed(ctx, experiment.Note{Impact: &impact}, v.isPost(), func(ctx context.Context) (any, error) {
			err := p.restore(ctx, v)
			return []any{p.Earlier, p.Current, p.Warnings}, err
		})
		if err := p.addAPIError(err, "reason"); err != nil {
			return err
		}
		if p.Impact = describeImpact(v, impact); restored {
			return v.redirect(p.Back + "?done=" + p.Impact.nameOutcome("restored"))
		}
		return v.show(p.status(), "restore", fmt.Sprintf("Restore version %d of %s", p.Earlier, p.Key), p)
	}
}

// fetchCurrentVersion returns the version of a flag or a segment, or 0 if the object does not exist.
func fetchCurrentVersion(ctx context.Context, v *visit, kind experiment.TargetKind, key string) (int64, error) {
	if kind == experiment.TargetFlag {
		f, err := v.api.Flags().Get(ctx, key)
		if isNotFound(err) {
			return 0, nil
		}
		return f.Version, err
	}
	segments, err := v.api.Targets().Segments(ctx)
	if i := slices.IndexFunc(segments, func(g experiment.Segment) bool { return g.Key == key }); i >= 0 {
		return segments[i].Version, nil
	}
	return 0, err
}

// restore calls the API, and keeps the changes and the warnings of a dry run. A dry run has no reason, so that an invalid reason
// does not remove the preview and the form.
func (p *restorePage) restore(ctx context.Context, v *visit) error {
	note := experiment.NoteOf(ctx)
	if !note.DryRun {
		note.Reason = p.Reason
		ctx = experiment.WithNote(ctx, note)
	}
	if p.Kind == experiment.TargetFlag {
		f, err := v.api.Flags().Restore(ctx, p.Key, p.Earlier, p.Current)
		if err == nil && note.DryRun {
			p.IsPossible, p.Changes = len(f.Changes) > 0, withoutEffects(newChanges(f.Changes))
			if f.Proposal != nil && note.Impact.ApprovalDomain != "" { // The restored rules are only proposed.
				f.Rules = f.Proposal.Definition.Rules
			}
			p.Warnings = append(describePastSteps(f.Rules, v.c.Now(), v.zone), formatWarnings(f.Warnings)...)
		}
		return err
	}
	g, err := v.api.Targets().RestoreSegment(ctx, p.Key, p.Earlier, p.Current)
	if err != nil || !note.DryRun {
		return err
	}
	p.IsPossible, p.Changes, p.Warnings = len(g.Changes) > 0 || p.Current == 0, withoutEffects(newChanges(g.Changes)), formatWarnings(g.Warnings)
	if len(experiment.Biased(g.Changes)) == 0 {
		return nil
	}
	rows, err := segmentRows(ctx, v)
	for _, row := range rows {
		if live := row.Users.listLiveKeys(); row.Key == p.Key && len(live) > 0 {
			p.Warnings = append(p.Warnings, "Changing the audience biases the results of "+strings.Join(live, ", ")+".")
		}
	}
	return err
}
