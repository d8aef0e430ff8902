package inbox

import (
	"context"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/changeview"
	"github.com/xpd-platform/xpd/console/internal/launch"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/access"
)

// itemType says which API decides an item. Forms submit the value.
type itemType string

const (
	typeVersion  itemType = "version"  // a version of an experiment
	typeProposal itemType = "proposal" // a proposed change of a flag
	typeRequest  itemType = "request"  // a change request
)

// item is a change that waits for approval, or a closed change request.
type item struct {
	Type      itemType
	ID        int64  // the number of the version, the proposal or the request
	Kind, Key string // the object that changes, such as the flag chat

	Author, Reason string
	At             time.Time
	MayApprove     bool
	MayWithdraw    bool
	IsRejected     bool // the author has to answer a rejection

	Status, ClosedBy, Comment string // set for a closed change request

	// The context of the decision. Change requests come with their context, and loadContext fetches it for the other types.
	HasContext  bool
	Description string
	Changes     []changeview.Change
	Impact      *changeview.ImpactView
	Experiment  client.Experiment
	Plan        *launch.Plan
	Guardrail   string // says why xpd has stopped the experiment
}

// listItems returns the waiting items, and the latest closed change requests. It makes three API calls.
func listItems(ctx context.Context, v *web.Visit) (waiting, closed []item, _ error) {
	requests, err := v.API.ChangeRequests().List(ctx)
	if err != nil {
		return nil, nil, err
	}
	for _, r := range requests {
		if r.IsPending() {
			waiting = append(waiting, newRequestItem(v, r))
		} else {
			closed = append(closed, newRequestItem(v, r))
		}
	}
	list, err := v.API.Flags().List(ctx, experiment.DefaultStaleDays)
	if err != nil {
		return nil, nil, err
	}
	for _, f := range list.Flags {
		if f.Proposal != nil {
			waiting = append(waiting, newProposalItem(v, f))
		}
	}
	versions, err := v.API.Approvals().Pending(ctx)
	for _, p := range versions {
		waiting = append(waiting, item{
			Type: typeVersion, ID: p.Version, Kind: "experiment", Key: p.Experiment, Author: p.Author, MayApprove: p.MayApprove && !p.Rejected, IsRejected: p.Rejected,
		})
	}
	return waiting, closed, err
}

func newRequestItem(v *web.Visit, r experiment.ChangeRequest) item {
	r.Impact.ApprovalDomain = "" // The page says so already.
	return item{
		Type: typeRequest, ID: r.ID, Kind: r.Kind, Key: r.Key, Author: r.Author, Reason: r.Reason, At: r.At,
		MayApprove: r.MayApprove, MayWithdraw: r.MayReject && !r.MayApprove, Status: r.Status, ClosedBy: r.ClosedBy, Comment: r.Comment,
		HasContext: true, Changes: changeview.WithoutEffects(changeview.NewChanges(r.Changes)), Impact: changeview.DescribeImpact(v, r.Impact),
	}
}

func newProposalItem(v *web.Visit, f experiment.FlagStatus) item {
	p := f.Proposal
	mayApprove := v.MayChange(f.Owner) && v.Name != "" && !access.SameName(p.Author, v.Person)
	return item{
		Type: typeProposal, ID: p.ID, Kind: "flag", Key: f.Key, Author: p.Author, Reason: p.Reason, At: p.At,
		MayApprove: mayApprove, MayWithdraw: v.MayChange(f.Owner) && !mayApprove,
		Description: p.Definition.Description, Changes: changeview.WithoutEffects(changeview.NewChanges(p.Changes)),
	}
}

// loadContext fetches what an approver has to see. It leaves HasContext false if the item has changed since it was listed, so that
// nobody approves one change while looking at another.
func (it *item) loadContext(ctx context.Context, v *web.Visit) (err error) {
	if it.Type == typeProposal {
		err = it.loadImpact(ctx, v)
	} else {
		err = it.loadPlan(ctx, v)
	}
	if web.IsNotFound(err) {
		return nil
	}
	return err
}

func (it *item) loadImpact(ctx context.Context, v *web.Visit) error {
	f, err := v.API.Flags().Get(ctx, it.Key)
	if err == nil && f.Proposal != nil && f.Proposal.ID == it.ID && f.Proposal.Impact != nil {
		it.HasContext, it.Impact = true, changeview.DescribeImpact(v, experiment.Impact{Flags: f.Proposal.Impact.Flags})
	}
	return err
}

func (it *item) loadPlan(ctx context.Context, v *web.Visit) error {
	e, err := v.API.Experiment(ctx, it.Key)
	if err != nil {
		return err
	}
	review, err := v.API.Approvals().Get(ctx, it.Key)
	if err != nil || e.Version != it.ID || review.Version != it.ID {
		return err
	}
	if it.Plan, err = launch.LoadPlan(ctx, v, e.Definition, launch.LoadSummary(ctx, v, e.Definition)); err != nil {
		return err
	}
	it.HasContext, it.Experiment, it.At, it.Description = true, e, e.UpdatedAt, e.Description
	if e.Run != nil {
		it.Changes, it.Guardrail = changeview.NewChanges(review.Changes), review.Guardrail
	}
	return nil
}
