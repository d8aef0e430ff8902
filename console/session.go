package console

import (
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/console/session"
	"github.com/xpd-platform/xpd/internal/access"
)

// Cookies. All but that of the zone, which the script sets, are for this server alone.
const (
	sessionCookie = "xpd_session"
	tokenCookie   = "xpd_token" // of older versions, with the token itself: only ever deleted
	formCookie    = "xpd_form"
	zoneCookie    = "xpd_zone"
)

// errForeign is a form that none of these pages has sent.
var errForeign = errors.New("this form has not come from the console, or is from before you signed in: go back, load the page again, and send it once more")

// cookie returns what a browser shows to these pages only, and to no script.
func cookie(r *http.Request, name, value string, life time.Duration) *http.Cookie {
	// A proxy in front may be the one that speaks TLS.
	secure := r.TLS != nil || strings.HasPrefix(r.Header.Get("Origin"), "https://")
	age := int(life / time.Second)
	if value == "" {
		age = -1
	}
	return &http.Cookie{ //nolint:gosec // without TLS no browser would keep a Secure one
		Name: name, Value: value, Path: Root, MaxAge: age, HttpOnly: true, Secure: secure, SameSite: http.SameSiteStrictMode,
	}
}

func valueOf(r *http.Request, name string) string {
	c, err := r.Cookie(name)
	if err != nil {
		return ""
	}
	return c.Value
}

// formToken returns what forms of this browser carry, so that no other site can send them. It
// gives the browser one first if it has none.
func formToken(w http.ResponseWriter, r *http.Request) string {
	if had := valueOf(r, formCookie); len(had) >= len(rand.Text()) {
		return had
	}
	made := rand.Text()
	http.SetCookie(w, cookie(r, formCookie, made, 30*24*time.Hour))
	return made
}

// checkForm returns errForeign for a form that was not sent by a page from here.
func (c *console) checkForm(r *http.Request) error {
	had := valueOf(r, formCookie)
	if c.origins.Check(r) != nil || had == "" || subtle.ConstantTimeCompare([]byte(had), []byte(r.PostFormValue("form"))) != 1 {
		return errForeign
	}
	return nil
}

type signInPage struct {
	Next    string
	Problem string
}

func (c *console) signInForm(v *visit) error {
	if c.Tokens == nil || v.who != "" {
		return v.goTo(Root)
	}
	return v.show(http.StatusOK, "sign-in", "Sign in", signInPage{Next: here(v.r.FormValue("next"))})
}

// signIn begins a session. It asks no database: a DBA must get in while there is none.
func (c *console) signIn(v *visit) error {
	if c.Tokens == nil || v.who != "" {
		return v.goTo(Root)
	}
	token, next := strings.TrimSpace(v.r.PostFormValue("token")), here(v.r.PostFormValue("next"))
	roles := c.Tokens.Roles(token, c.Now())
	if !slices.ContainsFunc(roles, func(r access.Role) bool { return r != access.RolePage && r != access.RoleMetrics }) {
		return v.show(http.StatusUnprocessableEntity, "sign-in", "Sign in", signInPage{Next: next, Problem: whyRefused(v, token)})
	}
	if next == Root {
		next = firstPage(roles)
	}
	v.replaceSession(c.Sessions.Begin(token))
	http.SetCookie(v.w, cookie(v.r, formCookie, rand.Text(), 30*24*time.Hour))
	return v.goTo(next)
}

// whyRefused asks the API, which also counts and logs wrong tokens.
func whyRefused(v *visit, token string) string {
	if token == "" {
		return "Paste the token that you were given."
	}
	api, err := v.c.ask(v.r, token)
	if err != nil {
		return "This is no token: one begins with xpd_ and has no blanks in it."
	}
	_, err = api.Layers(v.ctx)
	if p, ok := refused(err); ok && p.Status != http.StatusForbidden {
		return sentence(p.Detail)
	}
	return "This token is not for the console: ask for one with the role viewer, experimenter, assign or dba."
}

// firstPage returns the first page that roles allow.
func firstPage(roles []access.Role) string {
	switch {
	case access.Has(roles, readers()...):
		return Root + "experiments"
	case slices.Contains(roles, access.RoleDBA):
		return Root + "cluster"
	case slices.Contains(roles, access.RoleAdmin):
		return Root + "access"
	}
	return Root + "customers"
}

func (c *console) signOut(v *visit) error {
	if c.Tokens != nil {
		v.replaceSession("")
	}
	return v.goTo(Root + "sign-in")
}

// replaceSession ends the browser's session on all nodes, and gives it the next one, if any.
func (v *visit) replaceSession(next string) {
	v.c.Sessions.End(v.ctx, valueOf(v.r, sessionCookie))
	http.SetCookie(v.w, cookie(v.r, sessionCookie, next, session.Lifetime))
	if valueOf(v.r, tokenCookie) != "" {
		http.SetCookie(v.w, cookie(v.r, tokenCookie, "", 0))
	}
}

// here returns a path of the console, whatever a link says.
func here(next string) string {
	u, err := url.Parse(next)
	if err != nil || !strings.HasPrefix(next, Root) || strings.Contains(next, `\`) || path.Clean(u.Path) != strings.TrimSuffix(u.Path, "/") {
		return Root
	}
	return u.RequestURI() // without the fragment, in which http.Redirect would resolve dots too
}
