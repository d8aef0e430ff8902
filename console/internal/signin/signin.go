package signin

import (
	"net/http"
	"net/url"
	"path"
	"strings"

	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/web"
)

type signInPage struct {
	Next    string // the path to open after the sign-in
	Unsaved bool   // a form was submitted after the session had ended
	Problem string // why the token was refused

	OIDC            bool   // offer single sign-on with OpenID Connect
	OIDCProblem     string // why single sign-on failed
	OIDCUnavailable bool   // single sign-on fails for all users, so the token form is shown
}

func showSignIn(v *web.Visit, status int, page signInPage) error {
	page.OIDC = v.Server.OIDC != nil
	return v.Show(status, "sign-in", "Sign in", page)
}

func serveSignIn(v *web.Visit) error {
	if v.Server.Tokens == nil || v.SSOUser != "" {
		return v.Redirect(web.Root)
	}
	return showSignIn(v, http.StatusOK, signInPage{Next: safeRedirectTarget(v.Request.FormValue("next")), Unsaved: v.Request.FormValue("unsaved") != ""})
}

// signIn starts a session. It does not use the database, because a DBA must be able to sign in during an outage.
func signIn(v *web.Visit) error {
	if v.Server.Tokens == nil || v.SSOUser != "" {
		return v.Redirect(web.Root)
	}
	token, next := strings.TrimSpace(v.Request.PostFormValue("token")), safeRedirectTarget(v.Request.PostFormValue("next"))
	roles := v.Server.Tokens.Roles(token, v.Server.Now())
	if !web.MayUseConsole(roles) {
		return showSignIn(v, http.StatusUnprocessableEntity, signInPage{Next: next, Problem: explainRefusedToken(v, token)})
	}
	return v.Redirect(v.StartSession(v.Server.Sessions.Begin(token), roles, next))
}

// explainRefusedToken returns the message for a failed sign-in. It sends the token to the API, which also counts and
// logs invalid tokens.
func explainRefusedToken(v *web.Visit, token string) string {
	if token == "" {
		return "Enter your access token."
	}
	api, err := v.Server.APIClient(v.Request, token)
	if err != nil {
		return "This is not a valid token. A token starts with xpd_ and contains no spaces."
	}
	_, err = api.Layers(v.Ctx)
	if p, ok := web.AsProblem(err); ok && p.Status != http.StatusForbidden {
		return display.Sentence(p.Detail)
	}
	return "This token does not grant access to the console. Ask for a token with the role viewer, experimenter, assign or dba."
}

func signOut(v *web.Visit) error {
	if v.Server.Tokens != nil {
		v.ReplaceSession("")
	}
	return v.Redirect(web.Root + "sign-in")
}

// safeRedirectTarget returns next if it is a path within the console, and Root otherwise. This prevents open redirects.
func safeRedirectTarget(next string) string {
	u, err := url.Parse(next)
	if err != nil {
		return web.Root
	}
	isClean := !strings.Contains(next, `\`) && path.Clean(u.Path) == strings.TrimSuffix(u.Path, "/")
	if !isClean || !strings.HasPrefix(next, web.Root) {
		return web.Root
	}
	return u.RequestURI() // drops the fragment, in which http.Redirect would also resolve dots
}
