package web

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
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/report/content"
)

// Visit holds the state of one console request: the viewer's identity, time zone and API client.
type Visit struct {
	Server    *Server
	Writer    http.ResponseWriter
	Request   *http.Request
	Ctx       context.Context //nolint:containedctx // a visit lives only as long as its request
	API       *client.Client
	Zone      *time.Location
	CSRFToken string // the CSRF token that forms must include
	SSOUser   string // the user whom the proxy or the OpenID Connect provider authenticated; if empty, Token applies

	Token string // the session's token, or empty
	Roles []access.Role

	Name   string // the token's name, or SSOUser
	Person string // the person who owns the token, or SSOUser

	UnitType string // of the page's experiment or flag; pages without one speak of users

	confirmation confirmation
	Missing      MissingEvents     // set by the code that fetches the page's result
	age          ResultAge         // likewise
	dateRange    content.DateRange // likewise
}

// Handler responds to a console request. It returns an error only if it has written nothing.
type Handler func(v *Visit) error

// maxUploadBytes limits a request that includes a file.
const maxUploadBytes = 64 << 20

// ErrNoPage means that no page exists at the requested path.
var ErrNoPage = errors.New("page not found")

// Serve adapts h to net/http. It requires a sign-in, checks forms for CSRF, and renders errors as a page.
func (c *Server) Serve(h Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), ReportTimeout)
		defer cancel()
		v := &Visit{Server: c, Writer: w, Request: r, Ctx: ctx, Zone: loadZone(browserZoneName(r), time.UTC)}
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
			if v.Request.MultipartForm != nil { // net/http cleans up only the original request, not a copy
				_ = v.Request.MultipartForm.RemoveAll()
			}
		}()
		if reloadIfCrossSite(v) {
			return
		}
		if err := authenticate(v); err != nil { //nolint:contextcheck // v holds the context
			v.showError(err)
			return
		}
		if v.API == nil {
			_ = v.Redirect(signInURL(r))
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
func (v *Visit) actAs(user access.Principal) {
	v.SSOUser, v.Name, v.Person, v.Roles = user.Name, user.Name, user.Name, user.Roles
	v.Ctx = access.WithPreauthenticated(v.Ctx, user)
	v.Request = v.Request.WithContext(access.WithPreauthenticated(v.Request.Context(), user))
}

// maxBodyBytes returns the size limit of a form. Only viewers who may import can send large files.
func maxBodyBytes(v *Visit) int64 {
	if strings.HasPrefix(v.Request.URL.Path, Root+"upload") && v.May(access.RoleIngest, access.RoleExperimenter, access.RoleOwner) {
		return maxUploadBytes
	}
	return maxFormBytes
}

// reloadIfCrossSite handles a navigation from another site, such as a link in an email, and reports whether it did.
// Browsers send no same-site cookies with such a request, so the viewer would appear to be signed out. The response
// makes the browser request the page again from this site.
func reloadIfCrossSite(v *Visit) bool {
	q := v.Request.URL.Query()
	isCrossSiteGet := v.Request.Method == http.MethodGet && v.Request.Header.Get("Sec-Fetch-Site") == "cross-site"
	isShareLink := v.Request.URL.Path == Root+"shared"
	if !isCrossSiteGet || isShareLink || q.Has("followed") {
		return false
	}
	q.Set("followed", "1")
	next := url.URL{Path: v.Request.URL.Path, RawPath: v.Request.URL.RawPath, RawQuery: q.Encode()}
	RefreshTo(v.Writer, next.String())
	return true
}

// RefreshTo sends the browser to a path of the console. Unlike a redirect, it makes the next request a same-site request.
func RefreshTo(w http.ResponseWriter, path string) {
	w.Header().Set("Refresh", "0; url="+path)
	w.WriteHeader(http.StatusOK)
}

// authenticate identifies the viewer, checks a submitted form for CSRF, and sets v.API. It leaves v.API nil if the
// viewer has to sign in first.
func authenticate(v *Visit) (err error) {
	isSignIn := slices.Contains([]string{Root + "sign-in", OIDCPath, OIDCCallbackPath}, v.Request.URL.Path)
	if v.Server.OIDC != nil && !isSignIn { // a sign-in must not act with the rights of the session that it replaces
		resumeUserSession(v)
	}
	needsToken := v.Server.Tokens != nil && v.SSOUser == "" // with a proxy user, the session may belong to another user
	if needsToken {
		token := v.Server.Sessions.Token(v.Ctx, CookieValue(v.Request, sessionCookie))
		if holder := v.Server.Tokens.Lookup(token, v.Server.Now()); len(holder.Roles) > 0 {
			v.Token, v.Name, v.Person, v.Roles = token, holder.Name, holder.UserName(), holder.Roles
		}
	}
	if v.Request.Method == http.MethodPost {
		v.Request.Body = http.MaxBytesReader(v.Writer, v.Request.Body, maxBodyBytes(v))
		if err := v.Server.checkCSRF(v.Request); err != nil {
			return err
		}
		v.Zone = loadZone(v.Request.PostFormValue("form_zone"), v.Zone) // Another tab may have changed the cookie since the form was shown.
	}
	v.CSRFToken = v.ensureCSRFToken()
	isPublic := isSignIn || slices.Contains([]string{Root + "sign-out", Root + "shared"}, v.Request.URL.Path)
	if needsToken && v.Token == "" && !isPublic {
		return nil
	}
	v.API, err = v.Server.APIClient(v.Request, v.Token)
	return err
}

// hasSession reports whether the viewer has a session, and can therefore sign out.
func (v *Visit) hasSession() bool {
	isOIDCUser := v.Server.OIDC != nil && v.SSOUser != ""
	return v.Token != "" || isOIDCUser
}

// mayReload reports whether the browser can repeat the request without side effects.
func (v *Visit) mayReload() bool {
	return v.Request.Method == http.MethodGet && v.Request.URL.Path != OIDCCallbackPath
}

// PageContext returns a context with the timeout for fast API calls.
func (v *Visit) PageContext() (context.Context, context.CancelFunc) {
	return context.WithTimeout(v.Ctx, PageTimeout)
}

// Redirect sends the browser to another page.
func (v *Visit) Redirect(path string) error {
	http.Redirect(v.Writer, v.Request, path, http.StatusSeeOther) //nolint:gosec,nolintlint // every caller passes a path below Root; gosec does not always report this call
	return nil
}

// ServeHome redirects to the first page that the viewer may see.
func ServeHome(v *Visit) error {
	if v.Server.Tokens == nil {
		return v.Redirect(Root + "experiments")
	}
	return v.Redirect(firstPage(v.Roles))
}

// errorPage is the template data of the error page.
type errorPage struct {
	Text   string
	Detail string
	SignIn bool // offer to sign in with another token or account
}

// showError renders the error page for err.
func (v *Visit) showError(err error) {
	if IsChangeRequest(err) { // The API reports this outcome as a refusal, but the user has done nothing wrong.
		_ = v.Redirect(ChangeRequestedURL)
		return
	}
	status, f := http.StatusInternalServerError, errorPage{Text: "Internal error"}
	p, isProblem := AsProblem(err)
	switch {
	case errors.Is(err, errCSRF):
		status, f = http.StatusForbidden, errorPage{Text: "Form rejected", Detail: display.Sentence(err.Error())}
	case errors.Is(err, access.ErrInvalidUserName):
		status, f = http.StatusUnauthorized, errorPage{Text: "You are not signed in", Detail: display.Sentence(err.Error())}
	case errors.Is(err, ErrNoLink):
		status, f = http.StatusNotFound, errorPage{Text: "This link is no longer valid", Detail: display.Sentence(err.Error())}
	case errors.Is(err, ErrStillComputing):
		status, f = http.StatusServiceUnavailable, errorPage{Text: "The results are not ready yet", Detail: display.Sentence(err.Error())}
	case errors.Is(err, ErrNoPage):
		status, f = http.StatusNotFound, errorPage{Text: "Page not found"}
	case isProblem && p.Status == http.StatusUnauthorized && v.Server.Tokens != nil:
		status, f = p.Status, errorPage{"Please sign in again", display.Sentence(p.Detail), true}
	case isProblem && p.Status == http.StatusForbidden:
		status, f = p.Status, errorPage{"Permission denied", display.Sentence(p.Detail), v.hasSession()}
	case isProblem && p.Status == http.StatusNotFound:
		status, f = p.Status, errorPage{Text: "Not found", Detail: display.Sentence(p.Detail)}
	case isProblem:
		status, f = p.Status, errorPage{Text: display.Sentence(p.Title), Detail: display.Sentence(p.Detail)}
	case errors.Is(err, context.DeadlineExceeded):
		status, f = http.StatusServiceUnavailable, errorPage{
			Text: "The cluster did not respond in time", Detail: "Reload the page in a moment. The Cluster page shows any problems.",
		}
	}
	if status == http.StatusInternalServerError && v.Ctx.Err() == nil {
		v.Server.Logger.ErrorContext(v.Ctx, "failed to serve a console page", "path", v.Request.URL.Path, "error", err)
	}
	if err := v.Show(status, "failure", f.Text, f); err != nil {
		v.Server.Logger.ErrorContext(v.Ctx, "failed to serve a console page", "path", v.Request.URL.Path, "error", err)
		http.Error(v.Writer, "Internal error.", http.StatusInternalServerError)
	}
}

// Posted returns a field of the submitted form, trimmed and with CRLF converted to LF.
func (v *Visit) Posted(name string) string { return NormalizeInput(v.Request.PostFormValue(name)) }

// NormalizeInput converts a form's line endings to newlines, and trims surrounding whitespace.
func NormalizeInput(text string) string {
	return strings.TrimSpace(strings.ReplaceAll(text, "\r\n", "\n"))
}

// RequestedRun returns the run number in the request, or 0 for the latest run.
func (v *Visit) RequestedRun() int {
	no, _ := strconv.Atoi(v.Request.FormValue("run")) // an invalid number selects the latest run
	return max(no, 0)
}

// IsPost reports whether the request submits a form.
func (v *Visit) IsPost() bool { return v.Request.Method == http.MethodPost }

// VersionOf returns the version for which a form was rendered, or 0 if the form has none.
func VersionOf(r *http.Request) int64 {
	n, _ := strconv.ParseInt(r.PostFormValue("version"), 10, 64) // the API rejects an invalid version
	return n
}
