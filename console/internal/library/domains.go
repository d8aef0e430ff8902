package library

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/console/internal/inventory"
	"github.com/xpd-platform/xpd/console/internal/targetform"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
)

// domainRow is a domain with its experiments, including the experiments of its subdomains.
type domainRow struct {
	experiment.Domain

	Share string               // the domain's share of its parent's units
	Users inventory.Dependents // the experiments in the domain
}

// domainRows returns all domains. The root domain "everyone" comes first, even if it has never been stored.
func domainRows(s inventory.Catalog) []domainRow {
	domains := []experiment.Domain{{Key: experiment.EveryoneDomain}}
	parents, layerDomains := map[string]string{}, map[string]string{}
	for _, d := range s.Domains {
		if parents[d.Key] = d.Parent; d.Key == experiment.EveryoneDomain {
			domains[0] = d
		} else {
			domains = append(domains, d)
		}
	}
	for _, l := range s.Layers {
		layerDomains[l.Key] = l.Domain
	}
	rows := make([]domainRow, len(domains))
	for i, d := range domains {
		rows[i] = domainRow{Domain: d, Share: display.Percent(display.ShareOf(d.Slots)), Users: inventory.FindDependents(s.Experiments, func(e client.Experiment) bool {
			ancestor := cmp.Or(layerDomains[e.Layer], experiment.EveryoneDomain)
			for ancestor != "" && ancestor != d.Key {
				ancestor = parents[ancestor]
			}
			return ancestor != ""
		})}
	}
	return rows
}

func listDomains(v *web.Visit) error {
	ctx, cancel := v.PageContext()
	defer cancel()
	s, err := inventory.LoadCatalog(ctx, v)
	if err != nil {
		return err
	}
	return v.Show(http.StatusOK, "domains", "Domains and holdouts", domainRows(s))
}

// domainPage is the page that shows and edits a domain.
type domainPage struct {
	targetform.State

	Is   domainRow   // the stored domain
	All  []domainRow // all domains
	Told string      // a description of the stored domain

	Key, Description, Parent, Share, Holdout, Values string // the form's input
	Withhold                                         bool   // units in the holdout do not get shipped treatments
	SecondPerson                                     bool   // an experiment needs an approval to start
}

func editDomain(v *web.Visit) error {
	ctx, cancel := v.PageContext()
	defer cancel()
	s, err := inventory.LoadCatalog(ctx, v)
	if err != nil {
		return err
	}
	p := &domainPage{State: targetform.NewState(v), All: domainRows(s), Parent: experiment.EveryoneDomain}
	title := "New domain"
	if key := v.Request.PathValue("key"); !p.New {
		i := p.find(key)
		if i < 0 {
			return web.NotFoundError("domain", key)
		}
		p.Is, p.Users, p.Told, title = p.All[i], p.All[i].Users, describeDomain(p.All[i].Domain), key
		usage, err := v.API.Targets().Usage(ctx)
		if err != nil {
			return err
		}
		p.Usage = usage.Domains[key]
		if err := p.LoadHistory(ctx, v, experiment.TargetDomain, key, false); err != nil {
			return err
		}
	}
	if v.IsPost() {
		if key, err := p.save(ctx, v); err != nil {
			return err
		} else if key != "" {
			return v.Redirect(web.Root + "domains/" + url.PathEscape(key) + "?done=saved")
		}
	} else if d := p.Is.Domain; !p.New {
		p.Description, p.Parent, p.Values = d.Description, d.Parent, forms.ValuesText(d.Values)
		p.Share, p.Holdout = forms.ShareText(display.SlotsIn(d.Slots)), forms.ShareText(d.Holdout)
		p.Withhold, p.SecondPerson, p.Version = d.Withhold, d.SecondPerson, max(1, d.Version) // "everyone" has version 1 before its first change
	}
	return v.Show(p.Status(), "domain", title, p)
}

// find returns the index of a domain in p.All, or -1.
func (p *domainPage) find(key string) int {
	return slices.IndexFunc(p.All, func(d domainRow) bool { return d.Key == key })
}

// save saves the form and returns the domain's key. After a validation error or a dry run, it returns "" and leaves the
// problems or the preview in p.
func (p *domainPage) save(ctx context.Context, v *web.Visit) (key string, err error) {
	p.Key, p.Description, p.Parent, p.Share = v.Posted("key"), v.Posted("description"), v.Posted("parent"), v.Posted("slots")
	p.Holdout, p.Values = v.Posted("holdout"), v.Posted("values")
	p.Withhold, p.SecondPerson = v.Request.PostForm.Has("withhold_shipped"), v.Request.PostForm.Has("second_person")
	d := experiment.Domain{
		Key: p.Is.Key, Description: p.Description, Holdout: forms.SlotsOf(p.Problems.ParseNumber("holdout", p.Holdout)), Values: p.Problems.ParseValues("values", p.Values),
		Withhold: p.Withhold, SecondPerson: p.SecondPerson,
	}
	if p.New {
		d.Key = p.NewKey("key", p.Key, func(key string) bool { return p.find(key) >= 0 })
	}
	if d.Holdout < 0 || d.Holdout > experiment.SlotCount {
		p.Problems["holdout"] = "Must be between 0 and 100."
	}
	if p.Is.Key != experiment.EveryoneDomain {
		d.Parent, d.Slots = p.Parent, p.allocateSlots()
	}
	if p.HasErrors() {
		return "", nil
	}
	version := p.Version
	if p.Is.Version == 0 {
		version = 0
	}
	saved, err := p.SaveIfPreviewed(ctx, v, func(ctx context.Context) (any, error) {
		_, err := v.API.Targets().PutDomain(ctx, d, version)
		return d, err
	})
	if err != nil {
		return "", p.AddAPIError(err, "key", "description", "parent", "slots", "holdout", "values", "second_person", "reason")
	}
	if saved {
		return d.Key, nil
	}
	p.SetPreview(describeDomain(d), experiment.DomainChanges(p.Is.Domain, d))
	p.AddImpact(v)
	return "", nil
}

// AllocateSlots returns the slots for the traffic share in the form. It records an invalid or unavailable share in p.Problems.
func (p *domainPage) allocateSlots() []experiment.SlotRange {
	free := []experiment.SlotRange{{From: 0, To: experiment.SlotCount}}
	for _, o := range p.All {
		if o.Parent == p.Parent && o.Key != p.Is.Key {
			free = inventory.SubtractSlots(free, o.Slots)
		}
	}
	var owned []experiment.SlotRange
	if p.Is.Parent == p.Parent {
		owned = p.Is.Slots
	}
	want := forms.SlotsOf(p.Problems.ParseNumber("slots", p.Share))
	switch {
	case p.Problems["slots"] != "":
	case want < 0 || want == 0 && p.New || want > experiment.SlotCount:
		p.Problems["slots"] = "Must be between 0.01 and 100."
	case want > display.SlotsIn(free):
		p.Problems["slots"] = fmt.Sprintf("Only %s of %s is free. Other domains use the rest.", display.Percent(display.ShareOf(free)), p.Parent)
	}
	return inventory.AllocateSlots(owned, free, max(0, want))
}

// describeDomain describes a domain in a few sentences.
func describeDomain(d experiment.Domain) string {
	text := "This domain contains all users."
	if d.Key != experiment.EveryoneDomain {
		text = fmt.Sprintf("The domain %s contains %s of the users of %s.", d.Key, display.Percent(display.ShareOf(d.Slots)), d.Parent)
	}
	holdoutShare := display.Percent(float64(d.Holdout) / experiment.SlotCount)
	switch {
	case d.Holdout == 0:
		text += " The domain has no holdout."
	case d.Withhold:
		text += " The holdout has " + holdoutShare + " of these users, which are not enrolled in any experiment and do not get shipped treatments."
	default:
		text += " The holdout has " + holdoutShare + " of these users, which are not enrolled in any experiment but do get shipped treatments."
	}
	if d.SecondPerson {
		text += " Starting an experiment requires approval."
	}
	return text
}
