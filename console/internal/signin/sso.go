package signin

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/console/session"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/openid"
)

// maxNextBytes limits the path to open after a sign-in, because the path must fit into a cookie.
const maxNextBytes = 2000

// beginOIDC sends the browser to the provider. The sign-in page links here instead of submitting a form, because the
// Content Security Policy forbids a form to redirect to another origin.
func beginOIDC(v *web.Visit) error {
	if v.Server.OIDC == nil {
		return web.ErrNoPage
	}
	query := v.Request.URL.Query()
	next := safeRedirectTarget(query.Get("next"))
	if len(next) > maxNextBytes {
		next = web.Root
	}
	origin := externalOrigin(v.Server, v.Request)
	// The cookie must belong to the host of the callback. Only one redirect is tried, because a proxy may change the host.
	if _, host, _ := strings.Cut(origin, "://"); !strings.EqualFold(host, v.Request.Host) && !query.Has("moved") {
		return v.Redirect(origin + web.OIDCPath + "?" + url.Values{"next": {next}, "moved": {"1"}}.Encode())
	}
	attempt, authURL, err := v.Server.OIDC.Begin(v.Ctx, origin+web.OIDCCallbackPath)
	if err != nil {
		return showOIDCError(v, next, err)
	}
	state := strings.Join([]string{attempt.State, attempt.Nonce, attempt.Verifier, attempt.RedirectURL, next}, "\n")
	http.SetCookie(v.Writer, attemptCookie(v, attempt.State, v.Server.Sessions.SealAttempt(state)))
	return v.Redirect(authURL)
}

// externalOrigin returns the origin at which the browser finishes a sign-in.
func externalOrigin(c *web.Server, r *http.Request) string {
	switch {
	case c.ExternalOrigin != "":
		return c.ExternalOrigin
	case r.TLS != nil:
		return "https://" + r.Host
	}
	return "http://" + r.Host
}

// attemptCookieName returns the name of the cookie for the sign-in with the given OAuth state. Each sign-in has its own
// cookie, so that several tabs can sign in at once.
func attemptCookieName(state string) string { return "xpd_sign_in_" + state[:min(len(state), 8)] }

// attemptCookie returns the cookie that stores an unfinished sign-in. An empty value deletes the cookie. The cookie is
// SameSite=Lax, because the provider's redirect is a cross-site request.
func attemptCookie(v *web.Visit, state, value string) *http.Cookie {
	cookie := v.NewCookie(attemptCookieName(state), value, session.AttemptLifetime) //nolint:gosec // see NewCookie
	cookie.Path, cookie.SameSite = web.OIDCCallbackPath, http.SameSiteLaxMode
	return cookie
}

// takeAttempt returns the unfinished sign-in that the callback refers to, and deletes its cookie. If this browser has no
// such sign-in, the Attempt is empty and matches no response.
func takeAttempt(v *web.Visit) (attempt openid.Attempt, next string) {
	sealed := web.CookieValue(v.Request, attemptCookieName(v.Request.URL.Query().Get("state")))
	fields := strings.Split(v.Server.Sessions.OpenAttempt(sealed), "\n")
	if len(fields) != 5 {
		return openid.Attempt{}, web.Root
	}
	http.SetCookie(v.Writer, attemptCookie(v, fields[0], ""))
	return openid.Attempt{State: fields[0], Nonce: fields[1], Verifier: fields[2], RedirectURL: fields[3]}, fields[4]
}

// finishOIDC handles the provider's redirect, and starts a session. Like signIn, it does not use the database.
func finishOIDC(v *web.Visit) error {
	if v.Server.OIDC == nil {
		return web.ErrNoPage
	}
	attempt, next := takeAttempt(v)
	user, err := v.Server.OIDC.Finish(v.Ctx, attempt, v.Request.URL.Query())
	if err != nil {
		return showOIDCError(v, next, err)
	}
	if !access.IsValidUserName(user.Name) {
		return showOIDCError(v, next, &openid.Error{Message: fmt.Sprintf("xpd cannot use the name %.200q, because a name must be one line "+
			"of at most 200 bytes without a comma: ask an admin to choose another --oidc-name-claim", user.Name)})
	}
	signIn := access.SignIn{Name: user.Name, Account: user.Account, Groups: v.Server.GroupRoles.Mapped(user.Groups)}
	if hasIndividualRoles := len(v.Server.Tokens.SignInRoles(nil, signIn)) > 0; user.GroupsOmitted && !hasIndividualRoles {
		return showOIDCError(v, next, &openid.Error{Message: "the identity provider did not send the groups of " + user.Name + ", because there are too many: " +
			"ask an admin to give you individual roles, or to make the provider send only the groups that xpd uses"})
	}
	roles := v.Server.Tokens.SignInRoles(v.Server.GroupRoles, signIn)
	// A known user's sign-in is recorded even without roles, so that the user's sessions and approvals lose the former
	// roles. Strangers are not recorded.
	var started string
	if _, known := v.Server.Sessions.LatestSignIn(user.Name); known || len(roles)+len(signIn.Groups) > 0 {
		started = v.Server.Sessions.BeginUser(v.Ctx, signIn)
	}
	if !web.MayUseConsole(roles) {
		return showOIDCError(v, next, explainMissingRole(user, v.Server.GroupRoles.RolesOf(signIn.Groups)))
	}
	v.Server.Logger.InfoContext(v.Ctx, "console user signed in", "name", user.Name, "roles", roles, "source", v.Request.RemoteAddr)
	// After a redirect, the request could still count as cross-site, and the browser would withhold the session's cookie.
	web.RefreshTo(v.Writer, v.StartSession(started, roles, next))
	return nil
}

// explainMissingRole returns the error for a user who has no access to the console. groupRoles lists the roles that the
// user's groups would grant.
func explainMissingRole(user openid.User, groupRoles []access.Role) error {
	const maxShown = 10
	reason := "the identity provider sent no groups"
	switch n := len(user.Groups); {
	case web.MayUseConsole(groupRoles):
		return &openid.Error{Message: "an admin has blocked the user " + user.Name + ": ask an admin to restore your access"}
	case n > maxShown:
		reason = fmt.Sprintf("none of your groups (%.500s and %d more) grants access", strings.Join(user.Groups[:maxShown], ", "), n-maxShown)
	case n > 0:
		reason = fmt.Sprintf("none of your groups (%.500s) grants access", strings.Join(user.Groups, ", "))
	}
	return &openid.Error{Message: "the user " + user.Name + " has no role in xpd, because " + reason +
		": ask an admin to add you to a group or to give you a role, and then sign in again"}
}

// showOIDCError logs a failed sign-in, and explains it on the sign-in page.
func showOIDCError(v *web.Visit, next string, err error) error {
	failure, ok := errors.AsType[*openid.Error](err)
	if !ok {
		return err
	}
	if v.Server.SSOFailures.Allow(v.Server.Now()) {
		v.Server.Logger.WarnContext(v.Ctx, "single sign-on failed", "source", v.Request.RemoteAddr, "error", err)
	}
	status := http.StatusForbidden
	if failure.Unavailable {
		status = http.StatusServiceUnavailable
	}
	return showSignIn(v, status, signInPage{Next: next, OIDCProblem: display.Sentence(failure.Message), OIDCUnavailable: failure.Unavailable})
}
