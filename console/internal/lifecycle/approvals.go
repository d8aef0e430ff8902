package lifecycle

import (
	"context"
	"encoding/json"
	"net/url"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/changeview"
	"github.com/xpd-platform/xpd/console/internal/launch"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/access"
)

// RightsPart holds the permissions, the reviews and the conclusion that an experiment's page shows.
type RightsPart struct {
	MayChange bool // the viewer may edit the experiment

	Review     experiment.Review      // the approval status; Review.Waits means that an approval is still needed
	Changes    []changeview.Change    // the changes that are not approved yet
	Agreed     []experiment.Agreement // the approvals of the current version
	Mine       bool                   // the viewer has approved the current version
	MayAgree   bool                   // the viewer may approve the current version
	Definition string                 // the current version as JSON, for the approver
	Nameless   bool                   // there is no sign-in, so nobody can approve

	Rejections   []experiment.VersionRejection // the rejections that block the current version
	MineRejected bool                          // the viewer has rejected the current version
	Plan         *launch.Plan                  // what goes live with the current version; nil unless the approval section needs it
	Conclusion   ConclusionPart

	started bool // the experiment has a run
}

// NewRightsPart loads the viewer's permissions for e, the reviews of e, and the conclusion of the requested run.
func NewRightsPart(ctx context.Context, v *web.Visit, e client.Experiment) (RightsPart, error) {
	p := RightsPart{MayChange: v.MayChange(e.Owner), Nameless: v.Name == "", started: e.Run != nil}
	var err error
	if p.Conclusion, err = LoadConclusion(ctx, v.API, e, v.RequestedRun(), p.MayChange); err != nil {
		return p, err
	}
	if p.Review, err = v.API.Approvals().Get(ctx, e.Key); err != nil {
		return p, err
	}
	if p.Review.Domain == "" {
		return p, nil
	}
	definition, err := json.MarshalIndent(e.Definition, "", "  ")
	if err != nil {
		return p, err
	}
	p.Changes, p.Definition = changeview.NewChanges(p.Review.Changes), string(definition)
	for _, a := range p.Review.Agreements {
		if a.Version == e.Version && !a.Lapsed {
			p.Agreed = append(p.Agreed, a)
			p.Mine = p.Mine || access.SameName(a.By, v.Person)
		}
	}
	for _, r := range p.Review.Rejections {
		if r.Blocks(e.Version) {
			p.Rejections = append(p.Rejections, r)
			p.MineRejected = p.MineRejected || access.SameName(r.By, v.Person)
		}
	}
	author := access.SameName(p.Review.Author, v.Name) || access.SameName(p.Review.Author, v.Person)
	p.MayAgree = p.MayChange && !p.Nameless && !p.Mine && !author
	if p.Review.Waits {
		p.Plan, err = launch.LoadPlan(ctx, v, e.Definition, launch.LoadSummary(ctx, v, e.Definition))
	} else if p.MayReview() {
		p.Plan, err = launch.LoadPlan(ctx, v, e.Definition, launch.NewSummary(e.Definition))
	}
	return p, err
}

// MayReview reports whether the viewer may reject the current version, and approve it unless they already have.
func (p RightsPart) MayReview() bool { return p.MayAgree || p.Mine && p.MayChange }

// Prominent reports whether the approval section belongs at the top of the page.
func (p RightsPart) Prominent() bool { return p.Review.Waits || p.Review.Rejected || len(p.Agreed) > 0 }

// EarlierRejection returns the rejection that the current version answers, or nil. That is the latest rejection, if it
// concerns an earlier version and no version has been approved since.
func (p RightsPart) EarlierRejection() *experiment.VersionRejection {
	for _, r := range slices.Backward(p.Review.Rejections) {
		if r.Retracted {
			continue
		}
		if p.Review.Rejected || slices.ContainsFunc(p.Review.Agreements, func(a experiment.Agreement) bool { return a.Version > r.Version }) {
			return nil
		}
		return &r
	}
	return nil
}

// PastReview is an approval or a rejection that no longer applies.
type PastReview struct {
	By, Verb, Comment string
	Version           int64
	At                time.Time
	Lapsed            bool
}

// PastReviews returns the approvals and rejections that do not apply to the current version, newest first.
func (p RightsPart) PastReviews() (past []PastReview) {
	for _, a := range p.Review.Agreements {
		if a.Lapsed || a.Version != p.Review.Version {
			past = append(past, PastReview{a.By, "approved", a.Reason, a.Version, a.At, a.Lapsed})
		}
	}
	for _, r := range p.Review.Rejections {
		if !r.Blocks(p.Review.Version) {
			past = append(past, PastReview{r.By, "rejected", r.Comment, r.Version, r.At, false})
		}
	}
	slices.SortStableFunc(past, func(a, b PastReview) int { return b.At.Compare(a.At) })
	return past
}

// Allows reports whether the viewer's rights and the approvals permit a state transition now. A new run is offered even
// without approval, because its page says whom to ask.
func (p RightsPart) Allows(step client.Step) bool {
	// The only approver of a draft may not also start it.
	startsOnOwnApproval := step == client.Start && p.Mine && len(p.Agreed) == 1
	lacksApproval := p.Review.Waits || startsOnOwnApproval
	switchesRunOn := step == client.SwitchOn && p.started
	servesTreatments := step == client.Start || step == client.Resume || switchesRunOn
	return p.MayChange && (!lacksApproval || !servesTreatments)
}

func changeApproval(v *web.Visit) (err error) {
	ctx, cancel := v.PageContext()
	defer cancel()
	key := v.Request.PathValue("key")
	refused := "Your approval was not recorded"
	switch v.Request.PostFormValue("do") {
	case "withdraw":
		_, err = v.API.Approvals().Withdraw(ctx, key)
	case "reject":
		refused = "Your rejection was not recorded"
		_, err = v.API.Approvals().Reject(ctx, key, web.VersionOf(v.Request), web.NormalizeInput(v.Request.PostFormValue("comment")))
	default:
		_, err = v.API.Approvals().Approve(ctx, key, web.VersionOf(v.Request), v.Request.PostFormValue("reason"))
	}
	if p, ok := web.AsProblem(err); ok && p.Type == client.ProblemStaleETag {
		return &client.Problem{Status: p.Status, Title: refused, Detail: web.ProblemText(p)}
	} else if ok && p.Field == "comment" {
		return &client.Problem{Status: p.Status, Title: refused, Detail: "the comment " + p.Detail}
	}
	if err != nil {
		return err
	}
	return v.Redirect(web.Root + "experiments/" + url.PathEscape(key))
}
