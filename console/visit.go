package console

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/access"
)

// visit holds the state of one console request: the viewer's identity, time zone and API client.
type visit struct {
	c         *console
	w         http.ResponseWriter
	r         *http.Request
	ctx       context.Context //nolint:containedctx // a visit lives only as long as its request
	api       *client.Client
	zone      *time.Location
	csrfToken string // the CSRF token that forms must include
	ssoUser   string // the user whom the proxy or the OpenID Connect provider authenticated; if empty, token applies

	token string // the session's token, or empty
	roles []access.Role

	name   string // the token's name, or ssoUser
	person string // the person who owns the token, or ssoUser

	confirmation confirmation
	missing      missingEvents // set by the code that fetches the page's result
	age          resultAge     // likewise
}

// handler responds to a console request. It returns an error only if it has written nothing.
type handler func(v *visit) error

// maxUploadBytes limits a request that includes a file.
const maxUploadBytes = 64 << 20

// errNoPage means that no page exists at the requested path.
var errNoPage = errors.New("page not found")

// serve adapts h to net/http. It requires a sign-in, checks forms for CSRF, and renders errors as a page.
func (c *console) serve(h handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), reportTimeout)
		defer cancel()
		v := &visit{c: c, w: w, r: r, ctx: ctx, zone: loadZone(browserZoneName(r), time.UTC)}
		principal, named, problem := c.Proxy.SignedInUser(r)
		if problem != nil {
			v.showError(problem)
			return
		}
		if named {
			principal.Roles = c.Tokens.UserRoles(c.Proxy, principal.Name)
			v.actAs(principal) //nolint:contextcheck // v holds the context
		}
		defer func() {
			if v.r.MultipartForm != nil { // net/http cleans up only the original request, not a copy
				_ = v.r.MultipartForm.RemoveAll()
			}
		}()
		if reloadIfCrossSite(v) {
			return
		}
		if err := authenticate(v); err != nil { //nolint:contextcheck // v holds the context
			v.showError(err)
			return
		}
		if v.api == nil {
			_ = v.redirect(signInURL(r))
			return
		}
		err := checkFormAccess(v) //nolint:contextcheck // v holds the context
		if err == nil {
			err = h(v)
		}
		if err != nil {
			v.showError(err)
		}
	}
}

// signInURL returns the sign-in page for a request without a session. After a submitted form, the sign-in leads back to the form's page,
// where the script restores the input.
func signInURL(r *http.Request) string {
	if r.Method != http.MethodPost {
		return Root + "sign-in?next=" + url.QueryEscape(r.URL.RequestURI())
	}
	next := r.URL
	if page, err := url.Parse(r.Referer()); err == nil && strings.HasPrefix(page.Path, Root) {
		next = page
	}
	return Root + "sign-in?unsaved=1&next=" + url.QueryEscape(next.RequestURI())
}

// actAs makes the visit's API calls act as a user who signed in with single sign-on, and therefore has no token.
func (v *visit) actAs(user access.Principal) {
	v.ssoUser, v.name, v.person, v.roles = user.Name, user.Name, user.Name, user.Roles
	v.ctx = access.WithPreauthenticated(v.ctx, user)
	v.r = v.r.WithContext(access.WithPreauthenticated(v.r.Context(), user))
}

// maxBodyBytes returns the size limit of a form. Only viewers who may import can send large files.
func maxBodyBytes(v *visit) int64 {
	if strings.HasPrefix(v.r.URL.Path, Root+"upload") && v.may(access.RoleIngest, access.RoleExperimenter, access.RoleOwner) {
		return maxUploadBytes
	}
	return maxFormBytes
}

// reloadIfCrossSite handles a navigation from another site, such as a link in an email, and reports whether it did.
// Browsers send no same-site cookies with such a request, so the viewer would appear to be signed out. The response
// makes the browser request the page again from this site.
func reloadIfCrossSite(v *visit) bool {
	q := v.r.URL.Query()
	if v.r.Method != http.MethodGet || v.r.URL.Path == Root+"shared" || v.r.Header.Get("Sec-Fetch-Site") != "cross-site" || q.Has("followed") {
		return false
	}
	q.Set("followed", "1")
	next := url.URL{Path: v.r.URL.Path, RawPath: v.r.URL.RawPath, RawQuery: q.Encode()}
	refreshTo(v.w, next.String())
	return true
}

// refreshTo sends the browser to a path of the console. Unlike a redirect, it makes the next request a same-site request.
func refreshTo(w http.ResponseWriter, path string) {
	w.Header().Set("Refresh", "0; url="+path)
	w.WriteHeader(http.StatusOK)
}

// authenticate identifies the viewer, checks a submitted form for CSRF, and sets v.api. It leaves v.api nil if the
// viewer has to sign in first.
func authenticate(v *visit) (err error) {
	isSignIn := slices.Contains([]string{Root + "sign-in", oidcPath, oidcCallbackPath}, v.r.URL.Path)
	if v.c.OIDC != nil && !isSignIn { // a sign-in must not act with the rights of the session that it replaces
		resumeUserSession(v)
	}
	needsToken := v.c.Tokens != nil && v.ssoUser == "" // with a proxy user, the session may belong to another user
	if needsToken {
		token := v.c.Sessions.Token(v.ctx, cookieValue(v.r, sessionCookie))
		if holder := v.c.Tokens.Lookup(token, v.c.Now()); len(holder.Roles) > 0 {
			v.token, v.name, v.person, v.roles = token, holder.Name, holder.UserName(), holder.Roles
		}
	}
	if v.r.Method == http.MethodPost {
		v.r.Body = http.MaxBytesReader(v.w, v.r.Body, maxBodyBytes(v))
		if err := v.c.checkCSRF(v.r); err != nil {
			return err
		}
		v.zone = loadZone(v.r.PostFormValue("form_zone"), v.zone) // Another tab may have changed the cookie since the form was shown.
	}
	v.csrfToken = v.ensureCSRFToken()
	if needsToken && v.token == "" && !isSignIn && !slices.Contains([]string{Root + "sign-out", Root + "shared"}, v.r.URL.Path) {
		return nil
	}
	v.api, err = v.c.apiClient(v.r, v.token)
	return err
}

// hasSession reports whether the viewer has a session, and can therefore sign out.
func (v *visit) hasSession() bool { return v.token != "" || v.c.OIDC != nil && v.ssoUser != "" }

// mayReload reports whether the browser can repeat the request without side effects.
func (v *visit) mayReload() bool {
	return v.r.Method == http.MethodGet && v.r.URL.Path != oidcCallbackPath
}

// pageContext returns a context with the timeout for fast API calls.
func (v *visit) pageContext() (context.Context, context.CancelFunc) {
	return context.WithTimeout(v.ctx, pageTimeout)
}

// redirect sends the browser to another page.
func (v *visit) redirect(path string) error {
	http.Redirect(v.w, v.r, path, http.StatusSeeOther) //nolint:gosec,nolintlint // every caller passes a path below Root; gosec does not always report this call
	return nil
}

// serveHome redirects to the first page that the viewer may see.
func serveHome(v *visit) error {
	if v.c.Tokens == nil {
		return v.redirect(Root + "experiments")
	}
	return v.redirect(firstPage(v.roles))
}

// errorPage is the template data of the error page.
type errorPage struct {
	Text   string
	Detail string
	SignIn bool // offer to sign in with another token or account
}

// showError renders the error page for err.
func (v *visit) showError(err error) {
	if isChangeRequest(err) { // The API reports this outcome as a refusal, but the user has done nothing wrong.
		_ = v.redirect(changeRequestedURL)
		return
	}
	status, f := http.StatusInternalServerError, errorPage{Text: "Internal error"}
	p, isProblem := asProblem(err)
	switch {
	case errors.Is(err, errCSRF):
		status, f = http.StatusForbidden, errorPage{Text: "Form rejected", Detail: sentence(err.Error())}
	case errors.Is(err, access.ErrInvalidUserName):
		status, f = http.StatusUnauthorized, errorPage{Text: "You are not signed in", Detail: sentence(err.Error())}
	case errors.Is(err, errNoLink):
		status, f = http.StatusNotFound, errorPage{Text: "This link is no longer valid", Detail: sentence(err.Error())}
	case errors.Is(err, errStillComputing):
		status, f = http.StatusServiceUnavailable, errorPage{Text: "The results are not ready yet", Detail: sentence(err.Error())}
	case errors.Is(err, errNoPage):
		status, f = http.StatusNotFound, errorPage{Text: "Page not found"}
	case isProblem && p.Status == http.StatusUnauthorized && v.c.Tokens != nil:
		status, f = p.Status, errorPage{"Please sign in again", sentence(p.Detail), true}
	case isProblem && p.Status == http.StatusForbidden:
		status, f = p.Status, errorPage{"Permission denied", sentence(p.Detail), v.hasSession()}
	case isProblem && p.Status == http.StatusNotFound:
		status, f = p.Status, errorPage{Text: "Not found", Detail: sentence(p.Detail)}
	case isProblem:
		status, f = p.Status, errorPage{Text: sentence(p.Title), Detail: sentence(p.Detail)}
	case errors.Is(err, context.DeadlineExceeded):
		status, f = http.StatusServiceUnavailable, errorPage{
			Text: "The cluster did not respond in time", Detail: "Reload the page in a moment. The Cluster page shows any problems.",
		}
	}
	if status == http.StatusInternalServerError && v.ctx.Err() == nil {
		v.c.Logger.ErrorContext(v.ctx, "failed to serve a console page", "path", v.r.URL.Path, "error", err)
	}
	if err := v.show(status, "failure", f.Text, f); err != nil {
		v.c.Logger.ErrorContext(v.ctx, "failed to serve a console page", "path", v.r.URL.Path, "error", err)
		http.Error(v.w, "Internal error.", http.StatusInternalServerError)
	}
}

// posted returns a field of the submitted form, trimmed and with CRLF converted to LF.
func (v *visit) posted(name string) string { return normalizeInput(v.r.PostFormValue(name)) }

func normalizeInput(text string) string {
	return strings.TrimSpace(strings.ReplaceAll(text, "\r\n", "\n"))
}

// requestedRun returns the run number in the request, or 0 for the latest run.
func (v *visit) requestedRun() int {
	no, _ := strconv.Atoi(v.r.FormValue("run")) // an invalid number selects the latest run
	return max(no, 0)
}

func (v *visit) isPost() bool { return v.r.Method == http.MethodPost }

// versionOf returns the version for which a form was rendered, or 0 if the form has none.
func versionOf(r *http.Request) int64 {
	n, _ := strconv.ParseInt(r.PostFormValue("version"), 10, 64) // the API rejects an invalid version
	return n
}
