package console

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

// domainRow is a domain with the experiments in it, also in domains that are part of it.
type domainRow struct {
	experiment.Domain

	Share string
	Users users
}

// domainRows returns all, everyone first, which is there before anybody has said something of it.
func domainRows(s surroundings) []domainRow {
	all := []experiment.Domain{{Key: experiment.EveryoneDomain}}
	parents, of := map[string]string{}, map[string]string{}
	for _, d := range s.domains {
		if parents[d.Key] = d.Parent; d.Key == experiment.EveryoneDomain {
			all[0] = d
		} else {
			all = append(all, d)
		}
	}
	for _, l := range s.layers {
		of[l.Key] = l.Domain
	}
	rows := make([]domainRow, len(all))
	for i, d := range all {
		rows[i] = domainRow{Domain: d, Share: percent(share(d.Slots)), Users: usersAmong(s.all, func(e client.Experiment) bool {
			at := cmp.Or(of[e.Layer], experiment.EveryoneDomain)
			for at != "" && at != d.Key {
				at = parents[at]
			}
			return at != ""
		})}
	}
	return rows
}

func listDomains(v *visit) error {
	ctx, cancel := v.soon()
	defer cancel()
	s, err := v.surroundings(ctx)
	if err != nil {
		return err
	}
	return v.show(http.StatusOK, "domains", "Domains and holdouts", domainRows(s))
}

// domainPage is a domain with its form.
type domainPage struct {
	targetForm

	Is   domainRow // as it is stored
	All  []domainRow
	Told string

	Key, Description, Parent, Share, Holdout, Values string
	Withhold, SecondPerson                           bool
}

func editDomain(v *visit) error {
	ctx, cancel := v.soon()
	defer cancel()
	s, err := v.surroundings(ctx)
	if err != nil {
		return err
	}
	p := &domainPage{targetForm: newTargetForm(v), All: domainRows(s), Parent: experiment.EveryoneDomain}
	title := "New domain"
	if key := v.r.PathValue("key"); !p.New {
		i := p.find(key)
		if i < 0 {
			return noSuch("domain", key)
		}
		p.Is, p.Users, p.Told, title = p.All[i], p.All[i].Users, tellDomain(p.All[i].Domain), key
		if p.Is.Version > 0 {
			if err := p.recall(ctx, v, experiment.TargetDomain, key); err != nil {
				return err
			}
		}
	}
	if v.posts() {
		if key, err := p.save(ctx, v); err != nil {
			return err
		} else if key != "" {
			return v.goTo(Root + "domains/" + url.PathEscape(key) + "?done=saved")
		}
	} else if d := p.Is.Domain; !p.New {
		p.Description, p.Parent, p.Share, p.Holdout, p.Values = d.Description, d.Parent, shareText(slotsIn(d.Slots)), shareText(d.Holdout), valuesText(d.Values)
		p.Withhold, p.SecondPerson, p.Version = d.Withhold, d.SecondPerson, max(1, d.Version) // which everyone has before its first change
	}
	return v.show(p.status(), "domain", title, p)
}

func (p *domainPage) find(key string) int {
	return slices.IndexFunc(p.All, func(d domainRow) bool { return d.Key == key })
}

// save returns the key of what it has saved, unless it has left in p why not, or what it would do.
func (p *domainPage) save(ctx context.Context, v *visit) (key string, err error) {
	p.Key, p.Description, p.Parent, p.Share = v.posted("key"), v.posted("description"), v.posted("parent"), v.posted("slots")
	p.Holdout, p.Values, p.Withhold, p.SecondPerson = v.posted("holdout"), v.posted("values"), v.r.PostForm.Has("withhold_shipped"), v.r.PostForm.Has("second_person")
	d := experiment.Domain{
		Key: p.Is.Key, Description: p.Description, Holdout: slotsOf(p.Problems.number("holdout", p.Holdout)), Values: p.Problems.values("values", p.Values),
		Withhold: p.Withhold, SecondPerson: p.SecondPerson,
	}
	if p.New {
		d.Key = p.freeKey("key", p.Key, func(key string) bool { return p.find(key) >= 0 })
	}
	if d.Holdout < 0 || d.Holdout > experiment.SlotCount {
		p.Problems["holdout"] = "Must be between 0 and 100."
	}
	if p.Is.Key != experiment.EveryoneDomain {
		d.Parent, d.Slots = p.Parent, p.slots()
	}
	if p.any() {
		return "", nil
	}
	version := p.Version
	if p.Is.Version == 0 {
		version = 0
	}
	ctx = p.noted(ctx, v)
	if _, err := client.NewTargets(v.api).PutDomain(ctx, d, version); err != nil {
		return "", p.take(err, "key", "description", "parent", "slots", "holdout", "values", "second_person", "reason")
	}
	if !experiment.NoteOf(ctx).DryRun {
		return d.Key, nil
	}
	p.foresee(tellDomain(d), experiment.DomainChanges(p.Is.Domain, d))
	return "", nil
}

// slots returns those for the share of the form.
func (p *domainPage) slots() []experiment.SlotRange {
	free := []experiment.SlotRange{{From: 0, To: experiment.SlotCount}}
	for _, o := range p.All {
		if o.Parent == p.Parent && o.Key != p.Is.Key {
			free = without(free, o.Slots)
		}
	}
	var has []experiment.SlotRange
	if p.Is.Parent == p.Parent {
		has = p.Is.Slots
	}
	want := slotsOf(p.Problems.number("slots", p.Share))
	switch {
	case p.Problems["slots"] != "":
	case want < 0 || want == 0 && p.New || want > experiment.SlotCount:
		p.Problems["slots"] = "Must be between 0.01 and 100."
	case want > slotsIn(free):
		p.Problems["slots"] = fmt.Sprintf("Only %s of %s is free: other domains have the rest.", percent(share(free)), p.Parent)
	}
	return allot(has, free, max(0, want))
}

// tellDomain says what a domain does.
func tellDomain(d experiment.Domain) string {
	text := "This is everybody."
	if d.Key != experiment.EveryoneDomain {
		text = fmt.Sprintf("The domain %s is %s of %s.", d.Key, percent(share(d.Slots)), d.Parent)
	}
	held := percent(float64(d.Holdout) / experiment.SlotCount)
	switch {
	case d.Holdout == 0:
		text += " Nobody is held out."
	case d.Withhold:
		text += " " + held + " of them are held out: they join no experiment, and do not get what is shipped."
	default:
		text += " " + held + " of them are held out: they join no experiment, but get what is shipped."
	}
	if d.SecondPerson {
		text += " A start needs a second person."
	}
	return text
}
