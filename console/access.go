package console

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/pgcluster"
)

// accessPage is the page that lists tokens or console users, with a form to add another.
type accessPage struct {
	pgcluster.Holders

	OfPeople bool
	Rows     []holderRow
	Made     *pgcluster.NewToken
	Did      string
	Problem  string
	Open     string // why there is nothing to manage, if access control is off

	Name, Person, Owners string
	Choices              []roleChoice
	MayGiveOwners        bool
	Spans                []tokenSpan
}

type holderRow struct {
	pgcluster.Holder

	May                     string
	You, Expired, MayChange bool
	Problem                 string
}

type roleChoice struct {
	Role   access.Role
	Text   string
	People bool // the role is useful for console users
	Chosen bool
}

type tokenSpan struct {
	Days, Text string
	Chosen     bool
}

func roleChoices() []roleChoice {
	return []roleChoice{
		{Role: access.RoleViewer, Text: "See all results, and change nothing", People: true},
		{Role: access.RoleExperimenter, Text: "Change all experiments, and see customers", People: true},
		{Role: access.RoleAssign, Text: "Ask for treatments, as a shop does", People: true},
		{Role: access.RoleIngest, Text: "Send events, and import files", People: true},
		{Role: access.RolePage, Text: "Ask and report from visitors' browsers"},
		{Role: access.RoleMetrics, Text: "Read metrics, as Prometheus does"},
		{Role: access.RoleDBA, Text: "See and change the cluster", People: true},
		{Role: access.RoleAdmin, Text: "Let others in, and shut them out", People: true},
	}
}

func newHolderRow(v *visit, h pgcluster.Holder, person bool) holderRow {
	row := holderRow{
		Holder: h, You: h.Name == v.name && person == (v.proxyUser != ""), Expired: !h.Expires.IsZero() && !v.c.Now().Before(h.Expires),
		MayChange: !h.Revoked && (!person || !h.OnHost),
	}
	names := slices.Clone(h.Roles)
	for i, name := range names {
		if owner := access.Role(name).Owner(); owner != "" {
			names[i] = "owner: " + owner
		}
		row.MayChange = row.MayChange && access.MayGrant(v.roles, access.Role(name))
	}
	row.May = strings.Join(names, ", ")
	return row
}

// chosenRoles returns the roles that a submitted form selects.
func chosenRoles(r *http.Request) []string {
	roles := slices.Clone(r.PostForm["role"])
	for owner := range strings.Lines(r.PostFormValue("owners")) {
		if owner = strings.TrimSpace(owner); owner != "" {
			roles = append(roles, "owner:"+strings.ReplaceAll(owner, "%", "%25"))
		}
	}
	return roles
}

// showAccess renders the page of tokens or users. The form preselects roles, or the roles of the user whom the URL
// names.
func showAccess(v *visit, status int, page accessPage, roles []string) (err error) {
	ctx, cancel := v.pageContext()
	defer cancel()
	page.Holders, err = v.api.Access().Holders(ctx)
	if p, ok := asProblem(err); ok && p.Status == http.StatusConflict {
		page.Open = sentence(p.Detail)
	} else if err != nil {
		return err
	}
	name, title, all := "tokens", "Tokens", page.Tokens
	if page.OfPeople {
		name, title, all = "people", "People", page.People
	}
	for _, h := range all {
		page.Rows = append(page.Rows, newHolderRow(v, h, page.OfPeople))
		if v.r.Method == http.MethodGet && h.Name == page.Name {
			roles = h.Roles
		}
	}
	for _, c := range roleChoices() {
		if c.Chosen = slices.Contains(roles, string(c.Role)); access.MayGrant(v.roles, c.Role) && (c.People || c.Chosen || !page.OfPeople) {
			page.Choices = append(page.Choices, c)
		}
	}
	for _, role := range roles {
		if owner := access.Role(role).Owner(); owner != "" {
			page.Owners += owner + "\n"
		}
	}
	page.MayGiveOwners = v.may(access.RoleExperimenter, access.RoleOwner)
	for _, s := range []tokenSpan{{Days: "7", Text: "a week"}, {Days: "30", Text: "30 days"}, {Days: "90", Text: "90 days"}, {Days: "365", Text: "a year"}, {Days: "never", Text: "until it is revoked"}} {
		s.Chosen = s.Days == cmp.Or(v.r.PostFormValue("days"), "90")
		page.Spans = append(page.Spans, s)
	}
	return v.show(status, name, title, page)
}

// accessProblem returns the status and message for an error that the user can fix in the form. The message is empty for
// other errors.
func accessProblem(err error) (status int, message string) {
	p, ok := asProblem(err)
	if !ok || p.Status == http.StatusUnauthorized || p.Status >= http.StatusInternalServerError {
		return 0, ""
	}
	if strings.HasPrefix(p.Detail, "must ") || strings.HasPrefix(p.Detail, "is ") {
		return p.Status, sentence(p.Field + " " + p.Detail)
	}
	return p.Status, strings.TrimSuffix(p.Detail, ".") + "." // not capitalized, because it may start with a case-sensitive name
}

func tokensPage(v *visit) error {
	var page accessPage
	if v.r.URL.Query().Has("revoked") {
		page.Did = "The token is revoked."
	}
	return showAccess(v, http.StatusOK, page, nil)
}

func createToken(v *visit) error {
	ctx, cancel := v.pageContext()
	defer cancel()
	want := pgcluster.Holder{Name: strings.TrimSpace(v.r.PostFormValue("name")), Person: v.r.PostFormValue("person"), Roles: chosenRoles(v.r)}
	if span := v.r.PostFormValue("days"); span != "never" {
		days, _ := strconv.ParseInt(span, 10, 16) // the API rejects an expiry that is not in the future
		want.Expires = v.c.Now().AddDate(0, 0, int(days)).Truncate(time.Second)
	}
	again := accessPage{Name: want.Name, Person: want.Person}
	if len(want.Roles) == 0 {
		again.Problem = "Choose what the token may do."
		return showAccess(v, http.StatusUnprocessableEntity, again, nil)
	}
	made, err := v.api.Access().AddToken(ctx, want)
	if status, text := accessProblem(err); text != "" {
		again.Problem = text
		return showAccess(v, status, again, want.Roles)
	}
	if err != nil {
		return err
	}
	return v.show(http.StatusOK, "tokens", "The token is made", accessPage{Made: &made}) // no further request may fail before the token is shown
}

func revokeForm(v *visit) error { return showRevokeForm(v, http.StatusOK, "") }

func showRevokeForm(v *visit, status int, problem string) error {
	ctx, cancel := v.pageContext()
	defer cancel()
	all, err := v.api.Access().Holders(ctx)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(all.Tokens, func(h pgcluster.Holder) bool { return h.Name == v.r.FormValue("name") && !h.Revoked })
	if i < 0 {
		return &client.Problem{Status: http.StatusNotFound, Detail: "there is no such token: somebody may have revoked it already"}
	}
	row := newHolderRow(v, all.Tokens[i], false)
	row.Problem = problem
	return v.show(status, "revoke", "Revoke "+row.Name, row)
}

func revokeToken(v *visit) error {
	ctx, cancel := v.pageContext()
	defer cancel()
	_, err := v.api.Access().RevokeToken(ctx, v.r.PostFormValue("name"))
	if status, text := accessProblem(err); text != "" {
		return showRevokeForm(v, status, text)
	}
	if err != nil {
		return err
	}
	return v.redirect(Root + "access?revoked")
}

func peoplePage(v *visit) error {
	q := v.r.URL.Query()
	page := accessPage{OfPeople: true, Name: q.Get("name")}
	if q.Has("saved") {
		page.Did = "It is saved, and counts from now on."
	}
	return showAccess(v, http.StatusOK, page, nil)
}

func changePerson(v *visit) (err error) {
	ctx, cancel := v.pageContext()
	defer cancel()
	again, roles := accessPage{OfPeople: true, Name: strings.TrimSpace(v.r.PostFormValue("name"))}, chosenRoles(v.r)
	switch {
	case again.Name == "":
		err = &client.Problem{Status: http.StatusUnprocessableEntity, Field: "name", Detail: "must not be empty"}
	case v.r.PostFormValue("do") == "remove":
		_, err = v.api.Access().RemovePerson(ctx, again.Name)
	default:
		_, err = v.api.Access().SetPerson(ctx, again.Name, roles)
	}
	if status, text := accessProblem(err); text != "" {
		again.Problem = text
		return showAccess(v, status, again, roles)
	}
	if err != nil {
		return err
	}
	return v.redirect(Root + "access/people?saved")
}
