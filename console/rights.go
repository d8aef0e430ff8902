package console

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/access"
)

func rightsRoutes(*console) map[string]handler {
	return map[string]handler{
		"GET access":                       tokensPage,
		"POST access":                      makeToken,
		"GET access/revoke":                revokeForm,
		"POST access/revoke":               revokeToken,
		"GET access/people":                peoplePage,
		"POST access/people":               changePerson,
		"POST experiments/{key}/agreement": changeAgreement,
		"GET experiments/{key}/links":      linksPage,
		"POST experiments/{key}/links":     changeLinks,
		"GET shared":                       sharedResult,
	}
}

func rightsPlaces() []navEntry {
	return []navEntry{{Path: "access", Name: "Access", Roles: []access.Role{access.RoleAdmin}, Order: 90}}
}

// readers are the roles that see results.
func readers() []access.Role { return []access.Role{access.RoleExperimenter, access.RoleViewer} }

// may reports whether the viewer has one of some roles, or needs none.
func (v *visit) may(roles ...access.Role) bool {
	return v.c.Tokens == nil && v.who == "" || access.Has(v.roles, roles...)
}

// mayChange reports whether the viewer may change the experiments of an owner.
func (v *visit) mayChange(owner string) bool {
	return v.may(access.RoleExperimenter) || access.Owns(v.roles, owner)
}

// owners returns the owners to whose experiments the viewer is bound; none if there is no such bound.
func (v *visit) owners() []string {
	if v.may(access.RoleExperimenter) {
		return nil
	}
	return access.Owners(v.roles)
}

// mayOpen refuses a form that the viewer could fill in, and the API would then refuse.
func mayOpen(v *visit) error {
	ends := func(suffixes ...string) bool {
		return slices.ContainsFunc(suffixes, func(s string) bool { return strings.HasSuffix(v.r.Pattern, s) })
	}
	changes := ends("experiments/{key}/edit", "experiments/{key}/steps/{step}", "experiments/{key}/links")
	if v.may(access.RoleExperimenter) || !changes && !ends("/new-experiment", "experiments/{key}/copy") {
		return nil
	}
	if !v.may(access.RoleOwner) {
		return &client.Problem{Status: http.StatusForbidden, Detail: "to change experiments you need the role experimenter, or owner: ask an admin for it"}
	}
	if !changes {
		return nil
	}
	ctx, cancel := v.soon()
	defer cancel()
	e, err := v.api.Experiment(ctx, v.r.PathValue("key"))
	if err != nil || v.mayChange(e.Owner) {
		return err
	}
	return &client.Problem{Status: http.StatusForbidden, Detail: "you may change only the experiments of " + strings.Join(v.owners(), " and ")}
}

// rightsPart is what an experiment's page says of who may do what with it.
type rightsPart struct {
	MayChange bool

	Review     experiment.Review
	Changes    []change               // that nobody has agreed to
	Agreed     []experiment.Agreement // to the current version
	Mine       bool                   // one of them is the viewer's
	MayAgree   bool
	Definition string
	Nameless   bool // nobody has to sign in, so nobody can be a second person
}

func newRightsPart(ctx context.Context, v *visit, e client.Experiment) (rightsPart, error) {
	p := rightsPart{MayChange: v.mayChange(e.Owner), Nameless: v.name == ""}
	var err error
	if p.Review, err = client.Review(ctx, v.api, e.Key); err != nil {
		return p, err
	}
	if p.Review.Domain == "" {
		return p, nil
	}
	whole, err := json.MarshalIndent(e.Definition, "", "  ")
	if err != nil {
		return p, err
	}
	p.Changes, p.Definition = newChanges(p.Review.Changes), string(whole)
	for _, a := range p.Review.Agreements {
		if a.Version == e.Version {
			p.Agreed = append(p.Agreed, a)
			p.Mine = p.Mine || access.SameName(a.By, v.person)
		}
	}
	author := access.SameName(p.Review.Author, v.name) || access.SameName(p.Review.Author, v.person)
	p.MayAgree = p.MayChange && !p.Nameless && !p.Mine && !author
	return p, nil
}

// Allows reports whether the viewer can take a step now, as far as rights go. A new run is offered all
// the same: its page says whom to ask.
func (p rightsPart) Allows(step client.Step) bool {
	alone := p.Review.Waits || step == client.Start && p.Mine && len(p.Agreed) == 1
	return p.MayChange && (!alone || step != client.Start && step != client.Resume && step != client.SwitchOn)
}

// HeldBack says why xpd has paused the experiment or switched it off, if that was the last change.
func (p experimentPage) HeldBack() string {
	for _, v := range p.Versions {
		if v.Version.Version == p.Version && v.Author == "xpd" && (p.SwitchedOff || p.State == experiment.StatePaused) {
			return v.Reason
		}
	}
	return ""
}

func changeAgreement(v *visit) (err error) {
	ctx, cancel := v.soon()
	defer cancel()
	key := v.r.PathValue("key")
	if v.r.PostFormValue("do") == "withdraw" {
		_, err = client.WithdrawAgreement(ctx, v.api, key)
	} else {
		_, err = client.Agree(ctx, v.api, key, versionOf(v.r), v.r.PostFormValue("reason"))
	}
	if p, ok := refused(err); ok && p.Type == client.ProblemStaleETag {
		return &client.Problem{Status: p.Status, Title: "You have not agreed", Detail: problemText(p)}
	}
	if err != nil {
		return err
	}
	return v.goTo(Root + "experiments/" + url.PathEscape(key))
}
