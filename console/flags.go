package console

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"strconv"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/access"
)

// flagPage shows a feature flag, with its kill switch, its pending proposal and a form for its definition.
type flagPage struct {
	targetForm

	Stored    experiment.FlagStatus
	Form      flagForm
	Proposed  []change // the changes of the pending proposal
	Warnings  []string // from the dry run
	MayChange bool
	Choices   formChoices

	Rules          []listedRule // the stored rules and experiments, in order
	ProposedImpact *impactView
	IsProposer     bool // the viewer is the author of the pending proposal
}

func editFlag(v *visit) error {
	p, title := &flagPage{targetForm: newTargetForm(v), Choices: loadChoices(v.ctx, v)}, "New flag"
	if err := p.load(v); isNotFound(err) && p.Stored.Key == "" {
		return showDeleted(v, experiment.TargetFlag, v.r.PathValue("key"), v.may(access.RoleExperimenter, access.RoleOwner))
	} else if err != nil {
		return err
	}
	if !p.New {
		title = p.Stored.Key
	}
	if v.isPost() {
		next, err := p.submit(v)
		if err := p.addAPIError(err, p.Form.listInputNames()...); err != nil {
			return err
		}
		if next != "" && !p.hasErrors() {
			return v.redirect(Root + next)
		}
	}
	return v.show(p.status(), "flag", title, p)
}

// load reads the stored flag, or sets the defaults of a new flag.
func (p *flagPage) load(v *visit) (err error) {
	if p.New {
		p.Form = flagForm{Type: string(experiment.FlagBoolean), UnitType: "user", Default: "false"}
		if owners := v.owners(); len(owners) > 0 {
			p.Form.Owner = owners[0]
		}
		p.MayChange = v.mayChange(p.Form.Owner)
		return nil
	}
	if p.Stored, err = v.api.Flags().Get(v.ctx, v.r.PathValue("key")); err != nil {
		return err
	}
	p.Form, p.MayChange = newFlagForm(p.Stored.FlagDefinition, v.c.Now(), v.zone), v.mayChange(p.Stored.Owner)
	if p.Version == 0 {
		p.Version = p.Stored.Version
	}
	if proposal := p.Stored.Proposal; proposal != nil {
		p.Proposed, p.IsProposer = withoutEffects(newChanges(proposal.Changes)), access.SameName(proposal.Author, v.person)
		if proposal.Impact != nil {
			p.ProposedImpact = describeImpact(v, experiment.Impact{Flags: proposal.Impact.Flags})
		}
	}
	if p.Rules, err = listRules(v.ctx, v, p.Stored); err != nil {
		return err
	}
	p.Form.findLeading(p.Stored)
	return p.loadHistory(v.ctx, v, experiment.TargetFlag, p.Stored.Key, p.MayChange)
}

// submit handles the pressed button. It returns the path to redirect to, or "" to show the form again.
func (p *flagPage) submit(v *visit) (next string, err error) {
	flags, key, ctx := v.api.Flags(), p.Stored.Key, experiment.WithNote(v.ctx, experiment.Note{Reason: cmp.Or(v.posted("comment"), p.Reason)})
	switch v.posted("do") {
	case "switch-off":
		_, err = flags.SwitchOff(ctx, key)
	case "switch-on":
		_, err = flags.SwitchOn(ctx, key)
	case "approve":
		id, _ := strconv.ParseInt(v.posted("proposal"), 10, 64) // The API rejects an invalid ID.
		_, err = flags.Approve(ctx, key, id)
		return "flags/" + url.PathEscape(key) + "?done=proposal-approved", err
	case "reject":
		if pending := p.Stored.Proposal; pending != nil && v.posted("proposal") != strconv.FormatInt(pending.ID, 10) {
			p.General = append(p.General, "Nothing was rejected, because the proposal has been replaced in the meantime. Review the new proposal.")
			return "", nil
		}
		if next = "flags/" + url.PathEscape(key); p.Stored.Version == 0 { // The flag was only proposed, so its page is gone.
			next = "flags"
		}
		return next + "?done=proposal-rejected", flags.Reject(ctx, key)
	case "delete":
		return "flags?done=flag-deleted", flags.Delete(ctx, key, v.posted("force") != "")
	default:
		return p.submitDefinition(v)
	}
	return "flags/" + url.PathEscape(key) + "?done=changed", err
}

// submitDefinition changes the form's rows, previews the definition or saves the definition.
func (p *flagPage) submitDefinition(v *visit) (next string, _ error) {
	p.Form.readPosted(v, p.New)
	p.Form.findLeading(p.Stored)
	for i := range p.Form.Rules {
		p.Form.Rules[i].When = p.Choices.extendRule(v, &p.formErrors, ruleInput(i, "when"))
	}
	if p.hasErrors() || pressedBuilderButton(v) {
		return "", nil
	}
	if moved, ok := p.Form.moveRow(v.posted("do")); ok {
		p.Focus = ruleInput(moved, "place")
		return "", nil
	}
	if button := v.posted("do"); p.Form.editRows(button) {
		p.Form.findLeading(p.Stored)
		if button == "add-rule" {
			p.Focus = ruleInput(len(p.Form.Rules)-1, "when")
		}
		return "", nil
	}
	d := p.Form.parse(p.Problems, p.Stored.FlagDefinition, v.zone)
	if p.New {
		if err := p.checkNewKey(v, d.Key); err != nil {
			return "", err
		}
	}
	if p.hasErrors() {
		return "", nil
	}
	return p.saveOrPreview(v, d)
}

// saveOrPreview saves d if the user has confirmed its preview, and otherwise leaves the preview in p.
func (p *flagPage) saveOrPreview(v *visit, d experiment.FlagDefinition) (next string, _ error) {
	pastSteps := describePastSteps(d.Rules, v.c.Now(), v.zone)
	restorePastSteps(d.Rules, p.Stored.Rules, v.c.Now())
	var f experiment.FlagStatus
	saved, err := p.saveIfPreviewed(v.ctx, v, func(ctx context.Context) (_ any, err error) {
		f, err = v.api.Flags().Put(ctx, d, p.Version)
		return []any{d, pastSteps, f.Warnings}, err
	})
	switch {
	case err != nil:
		return "", err
	case saved && p.impact.ApprovalDomain != "":
		return "flags/" + url.PathEscape(d.Key) + "?done=proposed", nil
	case saved && f.Version == p.Stored.Version: // There is no change.
		return "flags/" + url.PathEscape(d.Key), nil
	case saved:
		return "flags/" + url.PathEscape(d.Key) + "?done=saved", nil
	}
	if p.Preview = new(preview{Changes: withoutEffects(newChanges(f.Changes))}); len(f.Changes) == 0 {
		p.Preview.Text = "There are no changes to save."
	} else {
		p.Preview.Impact = describeImpact(v, p.impact)
	}
	p.Warnings = slices.Concat(pastSteps, formatWarnings(f.Warnings))
	return "", nil
}

// checkNewKey records a problem if the key is invalid or taken, because saving would overwrite the existing flag.
func (p *flagPage) checkNewKey(v *visit, key string) error {
	if !experiment.IsFlagKey(key) {
		p.Problems["key"] = "Enter a key such as new_checkout, with only Latin letters, digits, hyphens, underscores and dots."
		return nil
	}
	_, err := v.api.Flags().Get(v.ctx, key)
	if err == nil {
		p.Problems["key"] = "The flag " + key + " already exists. Enter another key."
	} else if isNotFound(err) {
		return nil
	}
	return err
}
