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

// The names of the cookies. The console's browser script sets the time zone cookie. All others are HttpOnly.
const (
	sessionCookie = "xpd_session"
	tokenCookie   = "xpd_token" // set by older versions, with the raw token; now only deleted
	formCookie    = "xpd_form"  // holds the CSRF token
	zoneCookie    = "xpd_zone"
)

// errCSRF means that a form did not come from a console page.
var errCSRF = errors.New("the form did not come from the console, or was loaded before you signed in: go back and submit the form again")

// newCookie returns an HttpOnly, same-site cookie for the console's paths. An empty value deletes the cookie.
func (v *visit) newCookie(name, value string, life time.Duration) *http.Cookie {
	// A proxy in front of xpd may terminate TLS.
	secure := v.r.TLS != nil || strings.HasPrefix(v.r.Header.Get("Origin"), "https://") ||
		strings.HasPrefix(v.r.URL.Path, oidcPath) && strings.HasPrefix(v.c.ExternalOrigin, "https://")
	age := int(life / time.Second)
	if value == "" {
		age = -1
	}
	return &http.Cookie{ //nolint:gosec // browsers discard a Secure cookie without TLS
		Name: name, Value: value, Path: Root, MaxAge: age, HttpOnly: true, Secure: secure, SameSite: http.SameSiteStrictMode,
	}
}

func cookieValue(r *http.Request, name string) string {
	c, err := r.Cookie(name)
	if err != nil {
		return ""
	}
	return c.Value
}

// ensureCSRFToken returns the token that this browser's forms must include to prevent cross-site request forgery. It sets the
// cookie first if the browser has none.
func (v *visit) ensureCSRFToken() string {
	if existing := cookieValue(v.r, formCookie); len(existing) >= len(rand.Text()) {
		return existing
	}
	token := rand.Text()
	http.SetCookie(v.w, v.newCookie(formCookie, token, 30*24*time.Hour))
	return token
}

// checkCSRF returns errCSRF for a form that did not come from a console page.
func (c *console) checkCSRF(r *http.Request) error {
	existing := cookieValue(r, formCookie)
	if c.origins.Check(r) != nil || existing == "" || subtle.ConstantTimeCompare([]byte(existing), []byte(r.PostFormValue("form"))) != 1 {
		return errCSRF
	}
	return nil
}

type signInPage struct {
	Next    string // the path to open after the sign-in
	Unsaved bool   // a form was submitted after the session had ended
	Problem string // why the token was refused

	OIDC            bool   // offer single sign-on with OpenID Connect
	OIDCProblem     string // why single sign-on failed
	OIDCUnavailable bool   // single sign-on fails for all users, so the token form is shown
}

func showSignIn(v *visit, status int, page signInPage) error {
	page.OIDC = v.c.OIDC != nil
	return v.show(status, "sign-in", "Sign in", page)
}

func serveSignIn(v *visit) error {
	if v.c.Tokens == nil || v.ssoUser != "" {
		return v.redirect(Root)
	}
	return showSignIn(v, http.StatusOK, signInPage{Next: safeRedirectTarget(v.r.FormValue("next")), Unsaved: v.r.FormValue("unsaved") != ""})
}

// signIn starts a session. It does not use the database, because a DBA must be able to sign in during an outage.
func signIn(v *visit) error {
	if v.c.Tokens == nil || v.ssoUser != "" {
		return v.redirect(Root)
	}
	token, next := strings.TrimSpace(v.r.PostFormValue("token")), safeRedirectTarget(v.r.PostFormValue("next"))
	roles := v.c.Tokens.Roles(token, v.c.Now())
	if !mayUseConsole(roles) {
		return showSignIn(v, http.StatusUnprocessableEntity, signInPage{Next: next, Problem: explainRefusedToken(v, token)})
	}
	return v.redirect(v.startSession(v.c.Sessions.Begin(token), roles, next))
}

// mayUseConsole reports whether roles allow any page of the console.
func mayUseConsole(roles []access.Role) bool {
	return slices.ContainsFunc(roles, func(r access.Role) bool { return r != access.RolePage && r != access.RoleMetrics })
}

// startSession gives the browser a new session and a new CSRF token. It returns the path to open, which is next or the
// first page that roles allow.
func (v *visit) startSession(started string, roles []access.Role, next string) string {
	v.replaceSession(started)
	http.SetCookie(v.w, v.newCookie(formCookie, rand.Text(), 30*24*time.Hour))
	if next == Root {
		return firstPage(roles)
	}
	return next
}

// explainRefusedToken returns the message for a failed sign-in. It sends the token to the API, which also counts and
// logs invalid tokens.
func explainRefusedToken(v *visit, token string) string {
	if token == "" {
		return "Enter your access token."
	}
	api, err := v.c.apiClient(v.r, token)
	if err != nil {
		return "This is not a valid token. A token starts with xpd_ and contains no spaces."
	}
	_, err = api.Layers(v.ctx)
	if p, ok := asProblem(err); ok && p.Status != http.StatusForbidden {
		return sentence(p.Detail)
	}
	return "This token does not grant access to the console. Ask for a token with the role viewer, experimenter, assign or dba."
}

// firstPage returns the first page that roles allow.
func firstPage(roles []access.Role) string {
	switch {
	case access.Has(roles, readerRoles()...):
		return Root + "experiments"
	case slices.Contains(roles, access.RoleDBA):
		return Root + "cluster"
	case slices.Contains(roles, access.RoleAdmin):
		return Root + "access"
	case slices.Contains(roles, access.RoleIngest) && !slices.Contains(roles, access.RoleAssign):
		return Root + "upload"
	}
	return Root + "customers"
}

func signOut(v *visit) error {
	if v.c.Tokens != nil {
		v.replaceSession("")
	}
	return v.redirect(Root + "sign-in")
}

// replaceSession ends the browser's session on all nodes, and sets the cookie to the session next, which may be empty.
func (v *visit) replaceSession(next string) {
	v.c.Sessions.End(v.ctx, cookieValue(v.r, sessionCookie))
	http.SetCookie(v.w, v.newCookie(sessionCookie, next, session.Lifetime))
	if cookieValue(v.r, tokenCookie) != "" {
		http.SetCookie(v.w, v.newCookie(tokenCookie, "", 0))
	}
}

// safeRedirectTarget returns next if it is a path within the console, and Root otherwise. This prevents open redirects.
func safeRedirectTarget(next string) string {
	u, err := url.Parse(next)
	if err != nil || !strings.HasPrefix(next, Root) || strings.Contains(next, `\`) || path.Clean(u.Path) != strings.TrimSuffix(u.Path, "/") {
		return Root
	}
	return u.RequestURI() // drops the fragment, in which http.Redirect would also resolve dots
}
