package tokens

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/pgcluster"
)

// accessPage is the page that lists tokens or console users, with a form to add another.
type accessPage struct {
	pgcluster.Holders // all tokens and console users

	OfPeople bool // true for the page of console users, false for the page of tokens
	Rows     []holderRow
	SignIns  []signInRow         // the users who have recently signed in with OpenID Connect
	Made     *pgcluster.NewToken // the token that this request created; its secret is shown only once
	Did      string              // confirms the viewer's last action
	Problem  string
	Open     string // if access control is off, the explanation that replaces the list

	Name, Person, Owners string // the form's input; Person is the user to whom a token belongs
	Choices              []roleChoice
	MayGiveOwners        bool        // the viewer may grant owner:NAME roles
	Spans                []tokenSpan // the token lifetimes to choose from
}

// holderRow is a token or a console user, formatted for display.
type holderRow struct {
	pgcluster.Holder // the stored token or console user

	May       string // the roles, separated by commas
	You       bool   // the row is the viewer's own token or account
	Expired   bool
	MayChange bool // the viewer may revoke the token or edit the user
	Problem   string
}

// signInRow is a user who has signed in with OpenID Connect, formatted for display.
type signInRow struct {
	holderRow

	Groups []string
}

// roleChoice is the checkbox for one role.
type roleChoice struct {
	Role   access.Role
	Text   string
	People bool // the role is useful for console users
	Chosen bool
}

// tokenSpan is a token lifetime that the form offers. Days is a number, or "never" for a token that does not expire.
type tokenSpan struct {
	Days, Text string
	Chosen     bool
}

func roleChoices() []roleChoice {
	return []roleChoice{
		{Role: access.RoleViewer, Text: "View all results (read-only)", People: true},
		{Role: access.RoleExperimenter, Text: "Edit all experiments and look up customers", People: true},
		{Role: access.RoleAssign, Text: "Request treatments, as an application does", People: true},
		{Role: access.RoleIngest, Text: "Send events and import files", People: true},
		{Role: access.RolePage, Text: "Request treatments and send events from browser clients"},
		{Role: access.RoleMetrics, Text: "Read Prometheus metrics"},
		{Role: access.RoleDBA, Text: "View and manage the cluster", People: true},
		{Role: access.RoleAdmin, Text: "Grant and revoke access", People: true},
	}
}

// newHolderRow formats h, which is a console user if person is true and a token otherwise.
func newHolderRow(v *web.Visit, h pgcluster.Holder, person bool) holderRow {
	row := holderRow{
		Holder: h, You: h.Name == v.Name && person == (v.SSOUser != ""), Expired: !h.Expires.IsZero() && !v.Server.Now().Before(h.Expires),
		MayChange: !h.Revoked && (!person || !h.OnHost),
	}
	names := slices.Clone(h.Roles)
	for i, name := range names {
		if owner := access.Role(name).Owner(); owner != "" {
			names[i] = "owner: " + owner
		}
		row.MayChange = row.MayChange && access.MayGrant(v.Roles, access.Role(name))
	}
	row.May = strings.Join(names, ", ")
	return row
}

// newSignInRows formats the recent sign-ins of oidc, which may be nil.
func newSignInRows(v *web.Visit, oidc *pgcluster.OIDCAccess) []signInRow {
	if oidc == nil {
		return nil
	}
	var rows []signInRow
	for _, user := range oidc.Users {
		row := newHolderRow(v, pgcluster.Holder{Name: user.Name, Roles: user.Roles, At: user.SignedInAt}, true)
		rows = append(rows, signInRow{row, user.Groups})
	}
	return rows
}

// tokenSpans returns the token lifetimes that the form offers, with the lifetime chosenDays selected.
func tokenSpans(chosenDays string) []tokenSpan {
	spans := []tokenSpan{
		{Days: "7", Text: "7 days"}, {Days: "30", Text: "30 days"}, {Days: "90", Text: "90 days"}, {Days: "365", Text: "1 year"}, {Days: "never", Text: "until revoked"},
	}
	for i := range spans {
		spans[i].Chosen = spans[i].Days == chosenDays
	}
	return spans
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

// showAccess renders the page of tokens or users. The argument roles lists the roles that the form preselects. If the URL
// names an existing user, the form shows that user's roles instead.
func showAccess(v *web.Visit, status int, page accessPage, roles []string) (err error) {
	ctx, cancel := v.PageContext()
	defer cancel()
	page.Holders, err = v.API.Access().Holders(ctx)
	if p, ok := web.AsProblem(err); ok && p.Status == http.StatusConflict {
		page.Open = display.Sentence(p.Detail)
	} else if err != nil {
		return err
	}
	name, title, holders := "tokens", "Tokens", page.Tokens
	if page.OfPeople {
		name, title, holders = "people", "Console users", page.People
	}
	page.SignIns = newSignInRows(v, page.OIDC)
	for _, row := range page.SignIns {
		if v.Request.Method == http.MethodGet && row.Name == page.Name {
			roles = row.Roles
		}
	}
	for _, h := range holders {
		page.Rows = append(page.Rows, newHolderRow(v, h, page.OfPeople))
		if v.Request.Method == http.MethodGet && h.Name == page.Name {
			roles = h.Roles
		}
	}
	for _, c := range roleChoices() {
		c.Chosen = slices.Contains(roles, string(c.Role))
		relevant := c.People || c.Chosen || !page.OfPeople
		if access.MayGrant(v.Roles, c.Role) && relevant {
			page.Choices = append(page.Choices, c)
		}
	}
	for _, role := range roles {
		if owner := access.Role(role).Owner(); owner != "" {
			page.Owners += owner + "\n"
		}
	}
	page.MayGiveOwners = v.May(access.RoleExperimenter, access.RoleOwner)
	page.Spans = tokenSpans(cmp.Or(v.Request.PostFormValue("days"), "90"))
	return v.Show(status, name, title, page)
}

// accessProblem returns the status and message for an error that the user can fix in the form. The message is empty for
// other errors.
func accessProblem(err error) (status int, message string) {
	p, ok := web.AsProblem(err)
	if !ok || p.Status == http.StatusUnauthorized || p.Status >= http.StatusInternalServerError {
		return 0, ""
	}
	if strings.HasPrefix(p.Detail, "must ") || strings.HasPrefix(p.Detail, "is ") {
		return p.Status, display.Sentence(p.Field + " " + p.Detail)
	}
	return p.Status, strings.TrimSuffix(p.Detail, ".") + "." // not capitalized, because it may start with a case-sensitive name
}

func tokensPage(v *web.Visit) error {
	var page accessPage
	if v.Request.URL.Query().Has("revoked") {
		page.Did = "The token was revoked."
	}
	return showAccess(v, http.StatusOK, page, nil)
}

func createToken(v *web.Visit) error {
	ctx, cancel := v.PageContext()
	defer cancel()
	want := pgcluster.Holder{Name: strings.TrimSpace(v.Request.PostFormValue("name")), Person: v.Request.PostFormValue("person"), Roles: chosenRoles(v.Request)}
	if span := v.Request.PostFormValue("days"); span != "never" {
		days, _ := strconv.ParseInt(span, 10, 16) // the API rejects an expiry that is not in the future
		want.Expires = v.Server.Now().AddDate(0, 0, int(days)).Truncate(time.Second)
	}
	page := accessPage{Name: want.Name, Person: want.Person}
	if len(want.Roles) == 0 {
		page.Problem = "Select at least one role for the token."
		return showAccess(v, http.StatusUnprocessableEntity, page, nil)
	}
	token, err := v.API.Access().AddToken(ctx, want)
	if status, text := accessProblem(err); text != "" {
		page.Problem = text
		return showAccess(v, status, page, want.Roles)
	}
	if err != nil {
		return err
	}
	return v.Show(http.StatusOK, "tokens", "Token created", accessPage{Made: &token}) // no further request may fail before the token is shown
}

func revokeForm(v *web.Visit) error { return showRevokeForm(v, http.StatusOK, "") }

func showRevokeForm(v *web.Visit, status int, problem string) error {
	ctx, cancel := v.PageContext()
	defer cancel()
	holders, err := v.API.Access().Holders(ctx)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(holders.Tokens, func(h pgcluster.Holder) bool { return h.Name == v.Request.FormValue("name") && !h.Revoked })
	if i < 0 {
		return &client.Problem{Status: http.StatusNotFound, Detail: "the token was not found: another user may have revoked it already"}
	}
	row := newHolderRow(v, holders.Tokens[i], false)
	row.Problem = problem
	return v.Show(status, "revoke", "Revoke "+row.Name, row)
}

func revokeToken(v *web.Visit) error {
	ctx, cancel := v.PageContext()
	defer cancel()
	_, err := v.API.Access().RevokeToken(ctx, v.Request.PostFormValue("name"))
	if status, text := accessProblem(err); text != "" {
		return showRevokeForm(v, status, text)
	}
	if err != nil {
		return err
	}
	return v.Redirect(web.Root + "access?revoked")
}

// peoplePage shows the page of console users.
func peoplePage(v *web.Visit) error {
	q := v.Request.URL.Query()
	page := accessPage{OfPeople: true, Name: q.Get("name")}
	if q.Has("saved") {
		page.Did = "The change was saved and takes effect immediately."
	}
	return showAccess(v, http.StatusOK, page, nil)
}

// changePerson sets the roles of the console user whom the form names, or removes that user.
func changePerson(v *web.Visit) (err error) {
	ctx, cancel := v.PageContext()
	defer cancel()
	page, roles := accessPage{OfPeople: true, Name: strings.TrimSpace(v.Request.PostFormValue("name"))}, chosenRoles(v.Request)
	switch {
	case page.Name == "":
		err = &client.Problem{Status: http.StatusUnprocessableEntity, Field: "name", Detail: "must not be empty"}
	case v.Request.PostFormValue("do") == "remove":
		_, err = v.API.Access().RemovePerson(ctx, page.Name)
	default:
		_, err = v.API.Access().SetPerson(ctx, page.Name, roles)
	}
	if status, text := accessProblem(err); text != "" {
		page.Problem = text
		return showAccess(v, status, page, roles)
	}
	if err != nil {
		return err
	}
	return v.Redirect(web.Root + "access/people?saved")
}
