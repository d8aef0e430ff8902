package flags

import (
	"strconv"

	"github.com/xpd-platform/xpd/console/internal/changeview"
	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
)

// maxClosedRequests limits the closed change requests that the page shows.
const maxClosedRequests = 20

// changeRequestsPage lists the changes of experiments, segments and domains that affect a guarded flag.
type changeRequestsPage struct {
	forms.Errors

	Pending, Closed []changeRequest
}

type changeRequest struct {
	experiment.ChangeRequest

	Edits  []changeview.Change
	Effect *changeview.ImpactView
}

func reviewChangeRequests(v *web.Visit) error {
	p := &changeRequestsPage{Errors: forms.NewErrors()}
	ctx, cancel := v.PageContext()
	defer cancel()
	if v.IsPost() {
		id, _ := strconv.ParseInt(v.Posted("id"), 10, 64) // The API rejects an invalid ID.
		decide, done := v.API.ChangeRequests().Reject, "proposal-rejected"
		if v.Posted("do") == "approve" {
			decide, done = v.API.ChangeRequests().Approve, "proposal-approved"
		}
		if err := p.AddAPIError(decide(experiment.WithNote(v.Ctx, experiment.Note{Reason: v.Posted("reason")}), id)); err != nil {
			return err
		}
		if !p.HasErrors() {
			return v.Redirect(web.Root + "change-requests?done=" + done)
		}
	}
	requests, err := v.API.ChangeRequests().List(ctx)
	if err != nil {
		return err
	}
	for _, r := range requests {
		r.Impact.ApprovalDomain = "" // The page says so already.
		if shown := (changeRequest{r, changeview.WithoutEffects(changeview.NewChanges(r.Changes)), changeview.DescribeImpact(v, r.Impact)}); r.IsPending() {
			p.Pending = append(p.Pending, shown)
		} else if len(p.Closed) < maxClosedRequests {
			p.Closed = append(p.Closed, shown)
		}
	}
	return v.Show(p.Status(), "change-requests", "Change requests", p)
}
