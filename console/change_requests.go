package console

import (
	"strconv"

	"github.com/xpd-platform/xpd/experiment"
)

// maxClosedRequests limits the closed change requests that the page shows.
const maxClosedRequests = 20

// changeRequestsPage lists the changes of experiments, segments and domains that affect a guarded flag.
type changeRequestsPage struct {
	formErrors

	Pending, Closed []changeRequest
}

type changeRequest struct {
	experiment.ChangeRequest

	Edits  []change
	Effect *impactView
}

func reviewChangeRequests(v *visit) error {
	p := &changeRequestsPage{formErrors: newFormErrors()}
	ctx, cancel := v.pageContext()
	defer cancel()
	if v.isPost() {
		id, _ := strconv.ParseInt(v.posted("id"), 10, 64) // The API rejects an invalid ID.
		decide, done := v.api.ChangeRequests().Reject, "proposal-rejected"
		if v.posted("do") == "approve" {
			decide, done = v.api.ChangeRequests().Approve, "proposal-approved"
		}
		if err := p.addAPIError(decide(experiment.WithNote(v.ctx, experiment.Note{Reason: v.posted("reason")}), id)); err != nil {
			return err
		}
		if !p.hasErrors() {
			return v.redirect(Root + "change-requests?done=" + done)
		}
	}
	requests, err := v.api.ChangeRequests().List(ctx)
	if err != nil {
		return err
	}
	for _, r := range requests {
		r.Impact.ApprovalDomain = "" // The page says so already.
		if shown := (changeRequest{r, withoutEffects(newChanges(r.Changes)), describeImpact(v, r.Impact)}); r.IsPending() {
			p.Pending = append(p.Pending, shown)
		} else if len(p.Closed) < maxClosedRequests {
			p.Closed = append(p.Closed, shown)
		}
	}
	return v.show(p.status(), "change-requests", "Change requests", p)
}
