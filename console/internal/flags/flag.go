package flags

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"strconv"

	"github.com/xpd-platform/xpd/console/internal/changeview"
	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/console/internal/targetform"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/access"
)

// flagPage shows a feature flag, with its kill switch, its pending proposal and a form for its definition.
type flagPage struct {
	targetform.State

	Stored    experiment.FlagStatus
	Form      flagForm
	Proposed  []changeview.Change // the changes of the pending proposal
	MayChange bool
	Choices   forms.Choices

	Rows     []ruleRow
	Default  *experiment.Value // the form's default value; nil if the input is invalid
	IsEdited bool              // the form was submitted, so the page may show unsaved edits

	ProposedImpact *changeview.ImpactView
	IsProposer     bool // the viewer is the author of the pending proposal
}

func editFlag(v *web.Visit) error {
	p, title := &flagPage{State: targetform.NewState(v), Choices: forms.LoadChoices(v.Ctx, v)}, "New flag"
	if err := p.load(v); web.IsNotFound(err) && p.Stored.Key == "" {
		return targetform.ShowDeleted(v, experiment.TargetFlag, v.Request.PathValue("key"), v.May(access.RoleExperimenter, access.RoleOwner))
	} else if err != nil {
		return err
	}
	if !p.New {
		title = p.Stored.Key
	}
	if v.IsPost() {
		next, err := p.submit(v)
		if err := p.AddAPIError(err, p.Form.listInputNames()...); err != nil {
			return err
		}
		if next != "" && !p.HasErrors() {
			return v.Redirect(web.Root + next)
		}
	}
	v.UnitType = cmp.Or(p.Stored.UnitType, p.Form.UnitType)
	if err := p.addRows(v); err != nil {
		return err
	}
	return v.Show(p.Status(), "flag", title, p)
}

// load reads the stored flag, or sets the defaults of a new flag.
func (p *flagPage) load(v *web.Visit) (err error) {
	if p.New {
		p.Form = flagForm{Type: string(experiment.FlagBoolean), UnitType: "user", Default: "false"}
		if owners := v.Owners(); len(owners) > 0 {
			p.Form.Owner = owners[0]
		}
		p.MayChange = v.MayChange(p.Form.Owner)
		return nil
	}
	if p.Stored, err = v.API.Flags().Get(v.Ctx, v.Request.PathValue("key")); err != nil {
		return err
	}
	p.Form, p.MayChange = newFlagForm(p.Stored.FlagDefinition, v.Server.Now(), v.Zone), v.MayChange(p.Stored.Owner)
	if p.Version == 0 {
		p.Version = p.Stored.Version
	}
	if proposal := p.Stored.Proposal; proposal != nil {
		p.Proposed, p.IsProposer = changeview.WithoutEffects(changeview.NewChanges(proposal.Changes)), access.SameName(proposal.Author, v.Person)
		if proposal.Impact != nil {
			p.ProposedImpact = changeview.DescribeImpact(v, experiment.Impact{Flags: proposal.Impact.Flags})
		}
	}
	p.Form.findLeading(p.Stored)
	return p.LoadHistory(v.Ctx, v, experiment.TargetFlag, p.Stored.Key, p.MayChange)
}

// submit handles the pressed button. It returns the path to redirect to, or "" to show the form again.
func (p *flagPage) submit(v *web.Visit) (next string, err error) {
	flags, key, ctx := v.API.Flags(), p.Stored.Key, experiment.WithNote(v.Ctx, experiment.Note{Reason: cmp.Or(v.Posted("comment"), p.Reason), IfVersion: p.Version})
	switch v.Posted("do") {
	case "switch-off":
		_, err = flags.SwitchOff(ctx, key)
	case "switch-on":
		_, err = flags.SwitchOn(ctx, key)
	case "approve":
		id, _ := strconv.ParseInt(v.Posted("proposal"), 10, 64) // The API rejects an invalid ID.
		_, err = flags.Approve(ctx, key, id)
		return "flags/" + url.PathEscape(key) + "?done=proposal-approved", err
	case "reject":
		if pending := p.Stored.Proposal; pending != nil && v.Posted("proposal") != strconv.FormatInt(pending.ID, 10) {
			p.General = append(p.General, "Nothing was rejected, because the proposal has been replaced in the meantime. Review the new proposal.")
			return "", nil
		}
		if next = "flags/" + url.PathEscape(key); p.Stored.Version == 0 { // The flag was only proposed, so its page is gone.
			next = "flags"
		}
		return next + "?done=proposal-rejected", flags.Reject(ctx, key)
	case "delete":
		return "flags?done=flag-deleted", flags.Delete(ctx, key, v.Posted("force") != "")
	default:
		return p.submitDefinition(v)
	}
	return "flags/" + url.PathEscape(key) + "?done=changed", err
}

// submitDefinition changes the form's rows, previews the definition or saves the definition.
func (p *flagPage) submitDefinition(v *web.Visit) (next string, _ error) {
	p.IsEdited = true
	p.Form.readPosted(v, p.New)
	p.Form.findLeading(p.Stored)
	for i := range p.Form.Rules {
		p.Form.Rules[i].When = p.Choices.ExtendRule(v, &p.Errors, ruleInput(i, "when"))
	}
	if p.HasErrors() || forms.PressedBuilderButton(v) {
		return "", nil
	}
	if moved, ok := p.Form.moveRow(v.Posted("do")); ok {
		p.Focus = ruleInput(moved, "place")
		return "", nil
	}
	if button := v.Posted("do"); p.Form.editRows(button) {
		p.Form.findLeading(p.Stored)
		if button == "add-rule" {
			p.Focus = ruleInput(len(p.Form.Rules)-1, "when")
		}
		return "", nil
	}
	d := p.Form.parse(p.Problems, p.Stored.FlagDefinition, v.Zone)
	if p.New {
		if err := p.checkNewKey(v, d.Key); err != nil {
			return "", err
		}
	}
	if p.HasErrors() {
		return "", nil
	}
	return p.saveOrPreview(v, d)
}

// saveOrPreview saves d if the user has confirmed its preview, and otherwise leaves the preview in p.
func (p *flagPage) saveOrPreview(v *web.Visit, d experiment.FlagDefinition) (next string, _ error) {
	pastSteps := changeview.DescribePastSteps(d.Rules, v.Server.Now(), v.Zone)
	restorePastSteps(d.Rules, p.Stored.Rules, v.Server.Now())
	var f experiment.FlagStatus
	saved, err := p.SaveIfPreviewed(v.Ctx, v, changeview.RequireConsent(v, func(ctx context.Context) (_ any, err error) {
		f, err = v.API.Flags().Put(ctx, d, p.Version)
		return []any{d, pastSteps, f.Warnings}, err
	}))
	consent, err := changeview.AskForConsent(p.Impact, err)
	switch {
	case err != nil:
		return "", err
	case saved && p.Impact.ApprovalDomain != "":
		return "flags/" + url.PathEscape(d.Key) + "?done=proposed", nil
	case saved && f.Version == p.Stored.Version: // There is no change.
		return "flags/" + url.PathEscape(d.Key), nil
	case saved:
		return "flags/" + url.PathEscape(d.Key) + "?done=saved", nil
	}
	if p.Preview = new(changeview.Preview{Changes: changeview.WithoutEffects(changeview.NewChanges(f.Changes))}); len(f.Changes) == 0 {
		p.Preview.Text = "There are no changes to save."
	} else {
		p.Preview.Impact = changeview.DescribeImpact(v, p.Impact)
		p.Preview.Impact.Consent = consent
	}
	var conditions []string
	for _, r := range d.Rules {
		conditions = append(conditions, r.When)
	}
	p.Preview.Warnings = slices.Concat(pastSteps, changeview.FormatWarnings(f.Warnings), p.Choices.WarnAboutAttributes(conditions...))
	return "", nil
}

// checkNewKey records a problem if the key is invalid or taken, because saving would overwrite the existing flag.
func (p *flagPage) checkNewKey(v *web.Visit, key string) error {
	if !experiment.IsFlagKey(key) {
		p.Problems["key"] = "Enter a key such as new_checkout, with only Latin letters, digits, hyphens, underscores and dots."
		return nil
	}
	_, err := v.API.Flags().Get(v.Ctx, key)
	if err == nil {
		p.Problems["key"] = "The flag " + key + " already exists. Enter another key."
	} else if web.IsNotFound(err) {
		return nil
	}
	return err
}
