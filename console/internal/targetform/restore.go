package targetform

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/console/internal/changeview"
	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/console/internal/inventory"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
)

// restorePage previews and confirms restoring an earlier version of a flag or a segment.
type restorePage struct {
	forms.Errors

	Kind      experiment.TargetKind
	Key, Back string // Back is the URL of the object's page
	Earlier   int64  // the version to restore
	Current   int64  // the version that the preview compares with, or 0 if the object is deleted
	Reason    string

	IsPossible bool // the dry run has succeeded, and has found something to restore
	Changes    []changeview.Change
	Warnings   []string
	Impact     *changeview.ImpactView
}

// RestoreVersion returns the handler that previews and restores an earlier version of a flag or a segment.
func RestoreVersion(kind experiment.TargetKind) web.Handler {
	return func(v *web.Visit) error {
		ctx, cancel := v.PageContext()
		defer cancel()
		p := &restorePage{Errors: forms.NewErrors(), Kind: kind, Key: v.Request.PathValue("key"), Reason: v.Posted("reason")}
		p.Back = objectURL(string(kind), p.Key)
		p.Earlier, _ = strconv.ParseInt(v.Request.URL.Query().Get("version"), 10, 64) // The API rejects an invalid version.
		var err error
		if p.Current, err = fetchCurrentVersion(ctx, v, kind, p.Key); err != nil {
			return err
		}
		var impact experiment.Impact
		restored, err := v.ApplyIfPreviewed(ctx, experiment.Note{Impact: &impact}, v.IsPost(), changeview.RequireConsent(v, func(ctx context.Context) (any, error) {
			err := p.restore(ctx, v)
			return []any{p.Earlier, p.Current, p.Warnings}, err
		}))
		consent, err := changeview.AskForConsent(impact, err)
		if err := p.AddAPIError(err, "reason"); err != nil {
			return err
		}
		if p.Impact = changeview.DescribeImpact(v, impact); restored {
			return v.Redirect(p.Back + "?done=" + p.Impact.NameOutcome("restored"))
		}
		p.Impact.Consent = consent
		return v.Show(p.Status(), "restore", fmt.Sprintf("Restore version %d of %s", p.Earlier, p.Key), p)
	}
}

// fetchCurrentVersion returns the version of a flag or a segment, or 0 if the object does not exist.
func fetchCurrentVersion(ctx context.Context, v *web.Visit, kind experiment.TargetKind, key string) (int64, error) {
	if kind == experiment.TargetFlag {
		f, err := v.API.Flags().Get(ctx, key)
		if web.IsNotFound(err) {
			return 0, nil
		}
		return f.Version, err
	}
	segments, err := v.API.Targets().Segments(ctx)
	if i := slices.IndexFunc(segments, func(g experiment.Segment) bool { return g.Key == key }); i >= 0 {
		return segments[i].Version, nil
	}
	return 0, err
}

// restore calls the API, and keeps the changes and the warnings of a dry run. A dry run has no reason, so that an invalid reason
// does not remove the preview and the form.
func (p *restorePage) restore(ctx context.Context, v *web.Visit) error {
	note := experiment.NoteOf(ctx)
	if !note.DryRun {
		note.Reason = p.Reason
		ctx = experiment.WithNote(ctx, note)
	}
	if p.Kind == experiment.TargetFlag {
		f, err := v.API.Flags().Restore(ctx, p.Key, p.Earlier, p.Current)
		if err == nil && note.DryRun {
			p.IsPossible, p.Changes = len(f.Changes) > 0, changeview.WithoutEffects(changeview.NewChanges(f.Changes))
			if f.Proposal != nil && note.Impact.ApprovalDomain != "" { // The restored rules are only proposed.
				f.Rules = f.Proposal.Definition.Rules
			}
			p.Warnings = append(changeview.DescribePastSteps(f.Rules, v.Server.Now(), v.Zone), changeview.FormatWarnings(f.Warnings)...)
		}
		return err
	}
	g, err := v.API.Targets().RestoreSegment(ctx, p.Key, p.Earlier, p.Current)
	if err != nil || !note.DryRun {
		return err
	}
	p.IsPossible, p.Changes, p.Warnings = len(g.Changes) > 0 || p.Current == 0, changeview.WithoutEffects(changeview.NewChanges(g.Changes)), changeview.FormatWarnings(g.Warnings)
	if len(experiment.Biased(g.Changes)) == 0 {
		return nil
	}
	rows, err := inventory.SegmentRows(ctx, v)
	for _, row := range rows {
		if live := row.Users.ListLiveKeys(); row.Key == p.Key && len(live) > 0 {
			p.Warnings = append(p.Warnings, "Changing the audience biases the results of "+strings.Join(live, ", ")+".")
		}
	}
	return err
}
