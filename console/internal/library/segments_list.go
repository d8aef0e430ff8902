package library

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/changeview"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/console/internal/uploadstore"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
)

// listPreview is the effect of replacing or clearing a segment's ID list.
type listPreview struct {
	Text     string
	Button   string // the value of the button that confirms: list or empty
	Warnings []string
	Impact   *changeview.ImpactView
}

// readUpload returns the content of the uploaded file of IDs, if there is one. A browser sends a file only once, so readUpload keeps
// the file for the confirmation.
func (p *segmentPage) readUpload(v *web.Visit, files *uploadstore.Store) ([]byte, error) {
	upload := files.Get(v.CSRFToken, v.Posted("upload"))
	if file, header, err := v.Request.FormFile("file"); err == nil {
		upload, err = files.Put(v.CSRFToken, header.Filename, file)
		if err := errors.Join(err, file.Close()); err != nil {
			return nil, err
		}
	}
	if upload == nil {
		if v.Posted("upload") != "" {
			p.Problems["ids"] = "The uploaded file has expired. Select the file again."
		}
		return nil, nil
	}
	p.Upload, p.UploadName = upload.ID, upload.Name
	return os.ReadFile(upload.Path())
}

// replaceList previews replacing the segment's list, or clearing the list if button is "empty". If the user has confirmed the same
// preview, replaceList makes the change and returns the key of the confirmation message.
func (p *segmentPage) replaceList(v *web.Visit, files *uploadstore.Store, button string) (done string, err error) {
	p.Type, p.IDs, p.Column, p.ListReason = v.Posted("type"), v.Posted("ids"), v.Posted("column"), v.Posted("list_reason")
	var ids []string
	if button != "empty" {
		uploaded, err := p.readUpload(v, files)
		if err != nil || p.HasErrors() {
			return "", err
		}
		if ids = readListedIDs(v, p.Problems, uploaded, forms.KeyFrom(p.Type)); p.HasErrors() {
			return "", nil
		}
	}
	var impact experiment.Impact
	var g client.ChangedSegment
	note := experiment.Note{Reason: p.ListReason, Impact: &impact}
	replaced, err := v.ApplyIfPreviewed(v.Ctx, note, v.Posted("confirm") == button, func(ctx context.Context) (_ any, err error) {
		g, err = v.API.Targets().ReplaceList(ctx, p.Key, forms.KeyFrom(p.Type), ids, p.Is.Version)
		return []any{p.Type, ids, p.Is.Version, len(experiment.Biased(g.Changes))}, err
	})
	if err != nil {
		return "", p.AddAPIError(err, "type")
	}
	if replaced {
		return "listed", nil
	}
	affectsRuns := len(p.Users.ListLiveKeys()) > 0
	for i, f := range impact.Flags {
		affectsRuns = affectsRuns || len(f.Biases) > 0
		if len(experiment.Biased(g.Changes)) == 0 { // The impact does not know which IDs are enrolled.
			impact.Flags[i].Biases = nil
		}
	}
	p.ListPreview = &listPreview{
		Text: describeListChange(p.Is.Listed, g), Button: button, Warnings: changeview.FormatWarnings(g.Warnings),
		Impact: changeview.DescribeImpactIfRelevant(v, impact, len(p.Usage.Flags) > 0),
	}
	for _, c := range g.Changes { // The API's explanation counts the enrolled IDs.
		switch {
		case !affectsRuns:
		case c.Effect == experiment.EffectBias:
			p.ListPreview.Warnings = append(p.ListPreview.Warnings, display.Sentence(c.Why))
		default:
			p.ListPreview.Text += " " + display.Sentence(c.Why)
		}
	}
	return "", nil
}

// describeListChange describes the dry run g of a list that has had the given number of IDs.
func describeListChange(before int64, g client.ChangedSegment) string {
	for _, c := range g.Changes {
		if counts, ok := c.To.(map[string]any); ok {
			added, _ := counts["added"].(float64)
			removed, _ := counts["removed"].(float64)
			return fmt.Sprintf("IDs added: %s. IDs removed: %s. The list changes from %s to %s IDs. The previous list cannot be restored.",
				words.Count(int64(added)), words.Count(int64(removed)), words.Count(before), words.Count(g.Listed))
		}
	}
	return "The list already has exactly these IDs."
}
