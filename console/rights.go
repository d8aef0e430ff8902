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

func accessRoutes(*console) map[string]handler {
	return map[string]handler{
		"GET access":                       tokensPage,
		"POST access":                      createToken,
		"GET access/revoke":                revokeForm,
		"POST access/revoke":               revokeToken,
		"GET access/people":                peoplePage,
		"POST access/people":               changePerson,
		"POST experiments/{key}/agreement": changeApproval,
		"GET experiments/{key}/links":      linksPage,
		"POST experiments/{key}/links":     changeLinks,
		"GET shared":                       serveSharedResult,
	}
}

// readerRoles returns the roles that may see results.
func readerRoles() []access.Role { return []access.Role{access.RoleExperimenter, access.RoleViewer} }

// may reports whether the viewer has any of the given roles, or access control is off.
func (v *visit) may(roles ...access.Role) bool {
	return v.c.Tokens == nil && v.proxyUser == "" || access.Has(v.roles, roles...)
}

// mayChange reports whether the viewer may change the experiments of an owner.
func (v *visit) mayChange(owner string) bool {
	return v.may(access.RoleExperimenter) || access.Owns(v.roles, owner)
}

// owners returns the owners to whose experiments the viewer is restricted. It returns nil for an experimenter, who is
// unrestricted.
func (v *visit) owners() []string {
	if v.may(access.RoleExperimenter) {
		return nil
	}
	return access.Owners(v.roles)
}

// checkFormAccess returns a 403 error for a form whose submission the API would refuse, so that the viewer does not
// fill it in for nothing.
func checkFormAccess(v *visit) error {
	routeEndsWith := func(suffixes ...string) bool {
		return slices.ContainsFunc(suffixes, func(s string) bool { return strings.HasSuffix(v.r.Pattern, s) })
	}
	editsExisting := routeEndsWith("experiments/{key}/edit", "experiments/{key}/steps/{step}", "experiments/{key}/links")
	if v.may(access.RoleExperimenter) || !editsExisting && !routeEndsWith("/new-experiment", "experiments/{key}/copy") {
		return nil
	}
	if !v.may(access.RoleOwner) {
		return &client.Problem{Status: http.StatusForbidden, Detail: "editing experiments requires the role experimenter or owner: ask an admin for one of these roles"}
	}
	if !editsExisting {
		return nil
	}
	ctx, cancel := v.pageContext()
	defer cancel()
	e, err := v.api.Experiment(ctx, v.r.PathValue("key"))
	if err != nil || v.mayChange(e.Owner) {
		return err
	}
	return &client.Problem{Status: http.StatusForbidden, Detail: "you can edit only experiments owned by " + strings.Join(v.owners(), " and ")}
}

// rightsPart holds the permissions and approvals that an experiment's page shows.
type rightsPart struct {
	MayChange bool // the viewer may edit the experiment

	Review     experiment.Review      // the approval status; Review.Waits means that an approval is still needed
	Changes    []change               // the changes that are not approved yet
	Agreed     []experiment.Agreement // the approvals of the current version
	Mine       bool                   // the viewer has approved the current version
	MayAgree   bool                   // the viewer may approve the current version
	Definition string                 // the current version as JSON, for the approver
	Nameless   bool                   // there is no sign-in, so nobody can approve

	started bool // the experiment has a run
}

func newRightsPart(ctx context.Context, v *visit, e client.Experiment) (rightsPart, error) {
	p := rightsPart{MayChange: v.mayChange(e.Owner), Nameless: v.name == "", started: e.Run != nil}
	var err error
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
	author := access.SameName(p.Review.Author, v.name) || access.SameName(p.Review.Author, v.person)
	p.MayAgree = p.MayChange && !p.Nameless && !p.Mine && !author
	return p, nil
}

// Allows reports whether the viewer's rights and the approvals permit a state transition now. A new run is offered even
// without approval, because its page says whom to ask.
func (p rightsPart) Allows(step client.Step) bool {
	// The only approver of a draft may not also start it.
	lacksApproval := p.Review.Waits || step == client.Start && p.Mine && len(p.Agreed) == 1
	servesTreatments := step == client.Start || step == client.Resume || step == client.SwitchOn && p.started
	return p.MayChange && (!lacksApproval || !servesTreatments)
}

// HeldBack returns the reason why xpd automatically paused the experiment or switched it off, if that was the latest
// change.
func (p experimentPage) HeldBack() string {
	for _, v := range p.Versions {
		if v.Version.Version == p.Version && v.Author == "xpd" && (p.SwitchedOff || p.State == experiment.StatePaused) {
			return v.Reason
		}
	}
	return ""
}

func changeApproval(v *visit) (err error) {
	ctx, cancel := v.pageContext()
	defer cancel()
	key := v.r.PathValue("key")
	if v.r.PostFormValue("do") == "withdraw" {
		_, err = v.api.Approvals().Withdraw(ctx, key)
	} else {
		_, err = v.api.Approvals().Approve(ctx, key, versionOf(v.r), v.r.PostFormValue("reason"))
	}
	if p, ok := asProblem(err); ok && p.Type == client.ProblemStaleETag {
		return &client.Problem{Status: p.Status, Title: "Your approval was not recorded", Detail: problemText(p)}
	}
	if err != nil {
		return err
	}
	return v.redirect(Root + "experiments/" + url.PathEscape(key))
}
