package console

import (
	"context"
	"fmt"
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
	Current   int64  // the version that the preview compares with
	Reason    string

	Changes  []change
	Warnings []string
	Impact   *impactView
}

func restoreVersion(kind experiment.TargetKind) handler {
	return func(v *visit) error {
		ctx, cancel := v.pageContext()
		defer cancel()
		p := &restorePage{formErrors: newFormErrors(), Kind: kind, Key: v.r.PathValue("key"), Reason: v.posted("reason")}
		p.Back = objectURL(string(kind), p.Key)
		p.Earlier, _ = strconv.ParseInt(v.r.URL.Query().Get("version"), 10, 64) // The API rejects an invalid version.
		if v.isPost() {
			p.Current = versionOf(v.r)
			err := p.restore(ctx, v, false)
			if err := p.addAPIError(err, "reason"); err != nil {
				return err
			}
			if !p.hasErrors() {
				return v.redirect(p.Back + "?done=" + p.Impact.nameOutcome("restored"))
			}
		}
		versions, err := v.api.Targets().Versions(ctx, kind, p.Key)
		if err != nil {
			return err
		}
		p.Current = versions[0].Version
		if err := p.addAPIError(p.restore(ctx, v, true), "reason"); err != nil {
			return err
		}
		return v.show(p.status(), "restore", fmt.Sprintf("Restore version %d of %s", p.Earlier, p.Key), p)
	}
}

// restore calls the API, and keeps the changes, the warnings and the impact of the response.
func (p *restorePage) restore(ctx context.Context, v *visit, dryRun bool) error {
	var impact experiment.Impact
	note := experiment.Note{DryRun: dryRun, Impact: &impact}
	if !dryRun {
		note.Reason = p.Reason
	}
	ctx = experiment.WithNote(ctx, note)
	if p.Kind == experiment.TargetFlag {
		f, err := v.api.Flags().Restore(ctx, p.Key, p.Earlier, p.Current)
		p.Changes, p.Warnings, p.Impact = withoutEffects(newChanges(f.Changes)), formatWarnings(f.Warnings), v.describeImpact(impact)
		return err
	}
	g, err := v.api.Targets().RestoreSegment(ctx, p.Key, p.Earlier, p.Current)
	p.Changes, p.Warnings, p.Impact = withoutEffects(newChanges(g.Changes)), formatWarnings(g.Warnings), v.describeImpact(impact)
	if err != nil || !dryRun || len(experiment.Biased(g.Changes)) == 0 {
		return err
	}
	rows, err := segmentRows(ctx, v)
	for _, row := range rows {
		if live := row.Users.listLiveKeys(); row.Key == p.Key && len(live) > 0 {
			p.Warnings = append(p.Warnings, "Changing the audience biases the results of "+strings.Join(live, ", ")+".")
		}
	}
	return err
}
