package inbox

import (
	"context"
	"net/http"
	"slices"
	"strconv"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
)

const (
	// maxLoadedContexts limits the API calls of the page. Further items only link to the page of their experiment or flag.
	maxLoadedContexts = 20
	maxClosedRequests = 20
)

type inboxPage struct {
	forms.Errors

	Mine   []item // the viewer may approve these items
	Others []item
	Closed []item
}

func serveInbox(v *web.Visit) error {
	p := &inboxPage{Errors: forms.NewErrors()}
	if v.IsPost() {
		done, err := decide(v)
		if err := p.AddAPIError(err); err != nil {
			return err
		}
		if !p.HasErrors() {
			return v.Redirect(web.InboxURL + "?done=" + done)
		}
	}
	ctx, cancel := v.PageContext()
	defer cancel()
	waiting, closed, err := listItems(ctx, v)
	if err != nil {
		return err
	}
	p.Mine = slices.DeleteFunc(slices.Clone(waiting), func(it item) bool { return !it.MayApprove })
	p.Others = slices.DeleteFunc(waiting, func(it item) bool { return it.MayApprove })
	p.Closed = closed[:min(len(closed), maxClosedRequests)]
	if err := loadContexts(ctx, v, p.Mine, p.Others); err != nil {
		return err
	}
	return v.Show(p.Status(), "approvals", "Approvals", p)
}

// loadContexts loads the context of the first items that lack it.
func loadContexts(ctx context.Context, v *web.Visit, lists ...[]item) error {
	loaded := 0
	for _, items := range lists {
		for i := range items {
			if items[i].HasContext || loaded == maxLoadedContexts {
				continue
			}
			loaded++
			if err := items[i].loadContext(ctx, v); err != nil {
				return err
			}
		}
	}
	return nil
}

// serveCount renders the number of items that the viewer may approve. The script adds the number to the navigation after a page has
// loaded, so that no page waits for these queries, least of all while the database is unavailable.
func serveCount(v *web.Visit) error {
	ctx, cancel := v.PageContext()
	defer cancel()
	waiting, _, err := listItems(ctx, v)
	if err != nil {
		return err
	}
	mine := slices.DeleteFunc(waiting, func(it item) bool { return !it.MayApprove })
	return v.Render(http.StatusOK, "approvals", "count", "", len(mine))
}

// decide approves, rejects or withdraws the submitted item. It returns the value of the query parameter "done".
func decide(v *web.Visit) (done string, err error) {
	id, _ := strconv.ParseInt(v.Posted("id"), 10, 64) // The API rejects an invalid ID.
	key, comment, approves := v.Posted("key"), v.Posted("reason"), v.Posted("do") == "approve"
	ctx := experiment.WithNote(v.Ctx, experiment.Note{Reason: comment})
	switch t := itemType(v.Posted("type")); {
	case t == typeVersion && approves:
		_, err = v.API.Approvals().Approve(v.Ctx, key, id, comment)
		return "version-approved", err
	case t == typeVersion && comment == "":
		return "", refuse("to reject a version of an experiment, write a comment that says what should change")
	case t == typeVersion:
		_, err = v.API.Approvals().Reject(v.Ctx, key, id, comment)
		return "version-rejected", err
	case t == typeProposal && approves:
		_, err = v.API.Flags().Approve(ctx, key, id)
	case t == typeProposal:
		err = rejectProposal(ctx, v, key, id)
	case approves:
		err = v.API.ChangeRequests().Approve(ctx, id)
	default:
		err = v.API.ChangeRequests().Reject(ctx, id)
	}
	switch v.Posted("do") {
	case "approve":
		return "proposal-approved", err
	case "withdraw":
		return "proposal-withdrawn", err
	}
	return "proposal-rejected", err
}

// rejectProposal checks the ID first, because the API rejects whichever proposal is pending.
func rejectProposal(ctx context.Context, v *web.Visit, key string, id int64) error {
	f, err := v.API.Flags().Get(ctx, key)
	if err != nil && !web.IsNotFound(err) {
		return err
	}
	if f.Proposal == nil || f.Proposal.ID != id {
		return refuse("nothing was rejected, because the proposal has been decided or replaced in the meantime")
	}
	return v.API.Flags().Reject(ctx, key)
}

func refuse(reason string) error {
	return &client.Problem{Status: http.StatusUnprocessableEntity, Detail: reason}
}
