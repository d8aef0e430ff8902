package console

import (
	"context"
	"encoding/json"
	"net/url"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/access"
)

// rightsPart holds the permissions, the reviews and the conclusion that an experiment's page shows.
type rightsPart struct {
	MayChange bool // the viewer may edit the experiment

	Review     experiment.Review      // the approval status; Review.Waits means that an approval is still needed
	Changes    []change               // the changes that are not approved yet
	Agreed     []experiment.Agreement // the approvals of the current version
	Mine       bool                   // the viewer has approved the current version
	MayAgree   bool                   // the viewer may approve the current version
	Definition string                 // the current version as JSON, for the approver
	Nameless   bool                   // there is no sign-in, so nobody can approve

	Rejections   []experiment.VersionRejection // the rejections that block the current version
	MineRejected bool                          // the viewer has rejected the current version
	Plan         *launchPlan                   // what goes live with the current version; nil unless the approval section needs it
	Conclusion   conclusionPart

	started bool // the experiment has a run
}

func newRightsPart(ctx context.Context, v *visit, e client.Experiment) (rightsPart, error) {
	p := rightsPart{MayChange: v.mayChange(e.Owner), Nameless: v.name == "", started: e.Run != nil}
	var err error
	if p.Conclusion, err = loadConclusion(ctx, v.api, e, v.requestedRun(), p.MayChange); err != nil {
		return p, err
	}
	if p.Review, err = v.api.Approvals().Get(ctx, e.Key); err != nil {
		return p, err
	}
	if p.Review.Domain == "" {
		return p, nil
	}
	definition, err := json.MarshalIndent(e.Definition, "", "  ")
	if err != nil {
		return p, err
	}
	p.Changes, p.Definition = newChanges(p.Review.Changes), string(definition)
	for _, a := range p.Review.Agreements {
		if a.Version == e.Version && !a.Lapsed {
			p.Agreed = append(p.Agreed, a)
			p.Mine = p.Mine || access.SameName(a.By, v.person)
		}
	}
	for _, r := range p.Review.Rejections {
		if r.Blocks(e.Version) {
			p.Rejections = append(p.Rejections, r)
			p.MineRejected = p.MineRejected || access.SameName(r.By, v.person)
		}
	}
	author := access.SameName(p.Review.Author, v.name) || access.SameName(p.Review.Author, v.person)
	p.MayAgree = p.MayChange && !p.Nameless && !p.Mine && !author
	if p.Review.Waits {
		p.Plan, err = loadLaunchPlan(ctx, v, e.Definition, loadLaunchSummary(ctx, v, e.Definition))
	} else if p.MayReview() {
		p.Plan, err = loadLaunchPlan(ctx, v, e.Definition, newLaunchSummary(e.Definition))
	}
	return p, err
}

// MayReview reports whether the viewer may reject the current version, and approve it unless they already have.
func (p rightsPart) MayReview() bool { return p.MayAgree || p.Mine && p.MayChange }

// Prominent reports whether the approval section belongs at the top of the page.
func (p rightsPart) Prominent() bool { return p.Review.Waits || p.Review.Rejected || len(p.Agreed) > 0 }

// EarlierRejection returns the rejection that the current version answers, or nil. That is the latest rejection, if it
// concerns an earlier version and no version has been approved since.
func (p rightsPart) EarlierRejection() *experiment.VersionRejection {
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

// pastReview is an approval or a rejection that no longer applies.
type pastReview struct {
	By, Verb, Comment string
	Version           int64
	At                time.Time
	Lapsed            bool
}

// PastReviews returns the approvals and rejections that do not apply to the current version, newest first.
func (p rightsPart) PastReviews() (past []pastReview) {
	for _, a := range p.Review.Agreements {
		if a.Lapsed || a.Version != p.Review.Version {
			past = append(past, pastReview{a.By, "approved", a.Reason, a.Version, a.At, a.Lapsed})
		}
	}
	for _, r := range p.Review.Rejections {
		if !r.Blocks(p.Review.Version) {
			past = append(past, pastReview{r.By, "rejected", r.Comment, r.Version, r.At, false})
		}
	}
	slices.SortStableFunc(past, func(a, b pastReview) int { return b.At.Compare(a.At) })
	return past
}

// Allows reports whether the viewer's rights and the approvals permit a state transition now. A new run is offered even
// without approval, because its page says whom to ask.
func (p rightsPart) Allows(step client.Step) bool {
	// The only approver of a draft may not also start it.
	lacksApproval := p.Review.Waits || step == client.Start && p.Mine && len(p.Agreed) == 1
	servesTreatments := step == client.Start || step == client.Resume || step == client.SwitchOn && p.started
	return p.MayChange && (!lacksApproval || !servesTreatments)
}

func changeApproval(v *visit) (err error) {
	ctx, cancel := v.pageContext()
	defer cancel()
	key := v.r.PathValue("key")
	refused := "Your approval was not recorded"
	switch v.r.PostFormValue("do") {
	case "withdraw":
		_, err = v.api.Approvals().Withdraw(ctx, key)
	case "reject":
		refused = "Your rejection was not recorded"
		_, err = v.api.Approvals().Reject(ctx, key, versionOf(v.r), normalizeInput(v.r.PostFormValue("comment")))
	default:
		_, err = v.api.Approvals().Approve(ctx, key, versionOf(v.r), v.r.PostFormValue("reason"))
	}
	if p, ok := asProblem(err); ok && p.Type == client.ProblemStaleETag {
		return &client.Problem{Status: p.Status, Title: refused, Detail: problemText(p)}
	} else if ok && p.Field == "comment" {
		return &client.Problem{Status: p.Status, Title: refused, Detail: "the comment " + p.Detail}
	}
	if err != nil {
		return err
	}
	return v.redirect(Root + "experiments/" + url.PathEscape(key))
}
