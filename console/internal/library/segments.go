package library

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/console/internal/inventory"
	"github.com/xpd-platform/xpd/console/internal/targetform"
	"github.com/xpd-platform/xpd/console/internal/uploadstore"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/access"
)

func listSegments(v *web.Visit) error {
	ctx, cancel := v.PageContext()
	defer cancel()
	rows, err := inventory.SegmentRows(ctx, v)
	if err != nil {
		return err
	}
	return v.Show(http.StatusOK, "segments", "Segments", rows)
}

// segmentPage is the page that shows a segment, with one form for its rule and one for its list of IDs.
type segmentPage struct {
	targetform.State

	Is                     inventory.SegmentRow // the stored segment
	Key, Description, Rule string               // the input of the form for the rule
	Type, IDs              string               // the input of the form for the list: the unit type, and one ID per line
	Column                 string               // the heading or the number of the ID column, if the list is a table
	Choices                forms.Choices

	ListReason         string
	Upload, UploadName string // the ID and the name of the file of IDs that the preview has read
	ListPreview        *listPreview
}

// IsUnused reports whether nothing depends on the segment.
func (p *segmentPage) IsUnused() bool {
	return len(p.Usage.Experiments)+len(p.Usage.Flags)+len(p.Usage.Segments)+len(p.Usage.Proposals) == 0
}

func editSegment(v *web.Visit, files *uploadstore.Store) error {
	rows, err := inventory.SegmentRows(v.Ctx, v)
	if err != nil {
		return err
	}
	find := func(key string) int {
		return slices.IndexFunc(rows, func(g inventory.SegmentRow) bool { return g.Key == key })
	}
	p, title := &segmentPage{State: targetform.NewState(v), Type: "user", Choices: forms.LoadChoices(v.Ctx, v)}, "New segment"
	if key := v.Request.PathValue("key"); !p.New {
		if find(key) < 0 {
			return targetform.ShowDeleted(v, experiment.TargetSegment, key, v.May(access.RoleExperimenter))
		}
		p.Is, title = rows[find(key)], key
		p.Users, p.Usage = p.Is.Users, p.Is.Usage
		if err := p.LoadHistory(v.Ctx, v, experiment.TargetSegment, key, v.May(access.RoleExperimenter)); err != nil {
			return err
		}
	}
	p.Key, p.Description, p.Rule = p.Is.Key, p.Is.Description, p.Is.Rule
	done := ""
	switch button := cmp.Or(v.Posted("confirm"), v.Posted("do")); {
	case button == "list" || button == "empty":
		p.Version = p.Is.Version
		done, err = p.replaceList(v, files, button)
	case button == "delete":
		ctx := experiment.WithNote(v.Ctx, experiment.Note{IfVersion: p.Version})
		p.Version = p.Is.Version
		if err = v.API.Targets().DeleteSegment(ctx, p.Key); err == nil {
			return v.Redirect(web.Root + "segments?done=segment-deleted")
		}
		err = p.AddAPIError(err)
	case v.IsPost():
		done, err = p.save(v, func(key string) bool { return find(key) >= 0 })
	default:
		p.Version = p.Is.Version
	}
	if err != nil {
		return err
	}
	if done != "" {
		return v.Redirect(web.Root + "segments/" + url.PathEscape(p.Key) + "?done=" + done)
	}
	return v.Show(p.Status(), "segment", title, p)
}

// save saves the form and returns the key of the confirmation message. After a validation error or a dry run, it returns ""
// and leaves the problems or the preview in p. The function taken reports whether a segment key already exists.
func (p *segmentPage) save(v *web.Visit, taken func(string) bool) (done string, err error) {
	p.Description, p.Rule = v.Posted("description"), p.Choices.ExtendRule(v, &p.Errors, "rule")
	if p.New {
		p.Key = v.Posted("key")
	}
	if forms.PressedBuilderButton(v) {
		return "", nil
	}
	if p.New {
		if key := p.NewKey("key", p.Key, taken); !p.HasErrors() {
			p.Key = key
		}
	}
	if p.HasErrors() {
		return "", nil
	}
	g := experiment.Segment{Key: p.Key, Description: p.Description, Rule: forms.KeepIfUnchanged(p.Rule, p.Is.Rule)}
	saved, err := p.SaveIfPreviewed(v.Ctx, v, func(ctx context.Context) (any, error) {
		_, err := v.API.Targets().PutSegment(ctx, g, p.Version)
		return g, err
	})
	if err != nil {
		return "", p.AddAPIError(err, "key", "description", "rule", "reason")
	}
	if saved {
		return "saved", nil
	}
	criteria := "are on its ID list"
	if g.Rule != "" {
		criteria = "match its rule or " + criteria
	}
	text := fmt.Sprintf("The segment contains all users that %s. Targeting rules refer to the segment as segment(%q).", criteria, g.Key)
	p.SetPreview(text, experiment.SegmentChanges(p.Is.Segment, g, experiment.ListChange{}))
	p.AddImpact(v)
	p.Preview.Warnings = p.Choices.WarnAboutAttributes(g.Rule)
	return "", nil
}
