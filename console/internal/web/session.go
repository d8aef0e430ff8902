package web

import (
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"net/http"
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

// NewCookie returns an HttpOnly, same-site cookie for the console's paths. An empty value deletes the cookie.
func (v *Visit) NewCookie(name, value string, life time.Duration) *http.Cookie {
	// A proxy in front of xpd may terminate TLS.
	secure := v.Request.TLS != nil || strings.HasPrefix(v.Request.Header.Get("Origin"), "https://") ||
		strings.HasPrefix(v.Request.URL.Path, OIDCPath) && strings.HasPrefix(v.Server.ExternalOrigin, "https://")
	age := int(life / time.Second)
	if value == "" {
		age = -1
	}
	return &http.Cookie{ //nolint:gosec // browsers discard a Secure cookie without TLS
		Name: name, Value: value, Path: Root, MaxAge: age, HttpOnly: true, Secure: secure, SameSite: http.SameSiteStrictMode,
	}
}

// CookieValue returns the value of a cookie, or "" if the request lacks the cookie.
func CookieValue(r *http.Request, name string) string {
	c, err := r.Cookie(name)
	if err != nil {
		return ""
	}
	return c.Value
}

// ensureCSRFToken returns the token that this browser's forms must include to prevent cross-site request forgery. It sets the
// cookie first if the browser has none.
func (v *Visit) ensureCSRFToken() string {
	if existing := CookieValue(v.Request, formCookie); len(existing) >= len(rand.Text()) {
		return existing
	}
	token := rand.Text()
	http.SetCookie(v.Writer, v.NewCookie(formCookie, token, 30*24*time.Hour))
	return token
}

// checkCSRF returns errCSRF for a form that did not come from a console page.
func (c *Server) checkCSRF(r *http.Request) error {
	existing := CookieValue(r, formCookie)
	if c.origins.Check(r) != nil || existing == "" || subtle.ConstantTimeCompare([]byte(existing), []byte(r.PostFormValue("form"))) != 1 {
		return errCSRF
	}
	return nil
}

// MayUseConsole reports whether roles allow any page of the console.
func MayUseConsole(roles []access.Role) bool {
	return slices.ContainsFunc(roles, func(r access.Role) bool { return r != access.RolePage && r != access.RoleMetrics })
}

// StartSession gives the browser a new session and a new CSRF token. It returns the path to open, which is next or the
// first page that roles allow.
func (v *Visit) StartSession(started string, roles []access.Role, next string) string {
	v.ReplaceSession(started)
	http.SetCookie(v.Writer, v.NewCookie(formCookie, rand.Text(), 30*24*time.Hour))
	if next == Root {
		return firstPage(roles)
	}
	return next
}

// firstPage returns the first page that roles allow.
func firstPage(roles []access.Role) string {
	switch {
	case access.Has(roles, ReaderRoles()...):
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

// ReplaceSession ends the browser's session on all nodes, and sets the cookie to the session next, which may be empty.
func (v *Visit) ReplaceSession(next string) {
	v.Server.Sessions.End(v.Ctx, CookieValue(v.Request, sessionCookie))
	http.SetCookie(v.Writer, v.NewCookie(sessionCookie, next, session.Lifetime))
	if CookieValue(v.Request, tokenCookie) != "" {
		http.SetCookie(v.Writer, v.NewCookie(tokenCookie, "", 0))
	}
}

// The paths of a sign-in with OpenID Connect. Operators register the callback's URL at their provider.
const (
	OIDCPath         = Root + "sign-in/oidc"
	OIDCCallbackPath = OIDCPath + "/callback"
)

// resumeUserSession makes the visit act as the user of the browser's OpenID Connect session, if the session is valid and
// the user still has access.
func resumeUserSession(v *Visit) {
	signIn, ok := v.Server.Sessions.User(v.Ctx, CookieValue(v.Request, sessionCookie))
	if !ok {
		return
	}
	user := access.Principal{Name: signIn.Name, Roles: v.Server.Tokens.SignInRoles(v.Server.GroupRoles, signIn)}
	if MayUseConsole(user.Roles) {
		v.actAs(user)
	}
}
