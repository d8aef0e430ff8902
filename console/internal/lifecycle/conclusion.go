package lifecycle

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
)

// ConclusionPart is the written conclusion of the run that a page shows, and the form to write it.
type ConclusionPart struct {
	Run      int
	Saved    *experiment.Conclusion // nil if the run has no conclusion
	MayWrite bool                   // the run has ended, and the viewer may change the experiment
	Draft    string                 // the text in the form
	Problem  string                 // why Draft was not saved
	Revision string                 // identifies the conclusion that the form replaces; if empty, the form replaces any conclusion
}

// LoadConclusion loads the conclusion of a run, or of the latest run if run is 0.
func LoadConclusion(ctx context.Context, api *client.Client, e client.Experiment, run int, mayChange bool) (ConclusionPart, error) {
	if e.Run == nil {
		return ConclusionPart{}, nil
	}
	p := ConclusionPart{Run: cmp.Or(run, e.Run.No)}
	isStoppedLatestRun := p.Run == e.Run.No && e.Run.StoppedAt != nil
	if ended := p.Run < e.Run.No || isStoppedLatestRun; !ended {
		return p, nil
	}
	p.MayWrite = mayChange
	all, err := api.Conclusions().List(ctx, e.Key)
	if i := slices.IndexFunc(all, func(c experiment.Conclusion) bool { return c.Run == p.Run }); i >= 0 {
		p.Saved, p.Draft = &all[i], all[i].Text
	}
	p.Revision = "none"
	if p.Saved != nil {
		p.Revision = strconv.FormatInt(p.Saved.At.UnixMicro(), 10)
	}
	return p, err
}

// changeConclusion saves or deletes the conclusion of the run in the form.
func changeConclusion(v *web.Visit) error {
	ctx, cancel := v.PageContext()
	defer cancel()
	key, text := v.Request.PathValue("key"), web.NormalizeInput(v.Request.PostFormValue("conclusion"))
	run, _ := strconv.Atoi(v.Request.PostFormValue("run")) // the API rejects an invalid run
	err := checkConclusionUnchanged(ctx, v, run, text)
	if err != nil {
		return showUnsavedConclusion(v, run, text, "", err)
	}
	done := "concluded"
	if v.Request.PostFormValue("do") == "delete" {
		done, err = "conclusion-deleted", v.API.Conclusions().Delete(ctx, key, run)
	} else if _, err = v.API.Conclusions().Put(ctx, key, run, text); err != nil {
		return showUnsavedConclusion(v, run, text, "", err)
	}
	if err != nil {
		return err
	}
	return v.Redirect(fmt.Sprintf("%sexperiments/%s?run=%d&done=%s#conclusion", web.Root, url.PathEscape(key), run, done))
}

// checkConclusionUnchanged returns a conflict if another text was saved after the submitted form was loaded.
func checkConclusionUnchanged(ctx context.Context, v *web.Visit, run int, text string) error {
	revision := v.Request.PostFormValue("revision")
	if revision == "" {
		return nil
	}
	e, err := v.API.Experiment(ctx, v.Request.PathValue("key"))
	if err != nil {
		return err
	}
	current, err := LoadConclusion(ctx, v.API, e, run, true)
	if err != nil || current.Saved == nil || current.Revision == revision || current.Saved.Text == text {
		return err
	}
	return &client.Problem{Status: http.StatusConflict, Detail: fmt.Sprintf("%s saved another conclusion in the meantime: “%s”. Save again to replace that text",
		cmp.Or(current.Saved.Author, "a colleague"), current.Saved.Text)}
}

// unsavedConclusion is the page that keeps the text of a conclusion that could not be saved.
type unsavedConclusion struct {
	Key    string
	Rights RightsPart
}

// showUnsavedConclusion shows the form again, with the user's text and the cause of the failure. It makes no API call,
// because the cause may be an outage. before is a sentence that precedes the error message.
func showUnsavedConclusion(v *web.Visit, run int, text, before string, cause error) error {
	status, reason := http.StatusServiceUnavailable, "The cluster did not respond. Try again in a moment."
	if p, ok := web.AsProblem(cause); ok {
		status, reason = p.Status, conclusionProblem(p.Field, p.Detail)
	}
	page := unsavedConclusion{Key: v.Request.PathValue("key")}
	page.Rights.Conclusion = ConclusionPart{Run: run, Draft: text, Problem: before + "The conclusion was not saved. " + reason}
	return v.Show(status, "conclusion", "Conclusion", page)
}

// conclusionProblem turns the API's reason for refusing a conclusion into a sentence.
func conclusionProblem(field, reason string) string {
	if field == "text" {
		return display.Sentence("the text " + reason)
	}
	return display.Sentence(reason)
}
