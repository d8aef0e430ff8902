package console

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/access"
)

// visit is one request for a page.
type visit struct {
	c    *console
	w    http.ResponseWriter
	r    *http.Request
	ctx  context.Context //nolint:containedctx // it lives as long as the request
	api  *client.Client
	zone *time.Location
	form string // what forms carry: see formToken
	who  string // whom a proxy has had sign in; "": the token of the viewer counts

	token string // behind the session; "": there is none
	roles []access.Role

	name   string // of the token, or who
	person string // whose it is
}

// handler answers a visit. It returns an error only if it has written nothing.
type handler func(v *visit) error

const maxUpload = 64 << 20

// errNoPage is a path that nothing is at.
var errNoPage = errors.New("there is no such page")

// serve has a handler answer, lets only people in who have signed in, and forms from here.
func (c *console) serve(h handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		who, named, problem := c.Proxy.Person(r)
		if named {
			who.Roles = c.Tokens.PersonRoles(c.Proxy, who.Name)
			r = r.WithContext(access.Vouch(r.Context(), who))
		}
		ctx, cancel := context.WithTimeout(r.Context(), reportTime)
		defer cancel()
		v := &visit{c: c, w: w, r: r, ctx: ctx, zone: zoneOf(r), who: who.Name, name: who.Name, person: who.Name, roles: who.Roles}
		if problem != nil {
			v.fail(problem)
			return
		}
		defer func() {
			if v.r.MultipartForm != nil { // the server removes the files of its own request only, not of a copy
				_ = v.r.MultipartForm.RemoveAll()
			}
		}()
		if follows(v) {
			return
		}
		if err := enter(v); err != nil {
			v.fail(err)
			return
		}
		if v.api == nil {
			_ = v.goTo(Root + "sign-in?next=" + url.QueryEscape(r.URL.RequestURI()))
			return
		}
		err := mayOpen(v) //nolint:contextcheck // the visit has it
		if err == nil {
			err = h(v)
		}
		if err != nil {
			v.fail(err)
		}
	}
}

// largestForm lets nobody send a file who could do nothing with it.
func largestForm(v *visit) int64 {
	if strings.HasPrefix(v.r.URL.Path, Root+"upload") && v.may(access.RoleIngest, access.RoleExperimenter, access.RoleOwner) {
		return maxUpload
	}
	return maxForm
}

// follows answers somebody who has followed a link from another site, as in a mail: browsers
// send no cookies then, so that the page would ask them to sign in again. It has them come once
// more, from here.
func follows(v *visit) bool {
	q := v.r.URL.Query()
	if v.r.Method != http.MethodGet || v.r.URL.Path == Root+"shared" || v.r.Header.Get("Sec-Fetch-Site") != "cross-site" || q.Has("followed") {
		return false
	}
	q.Set("followed", "1")
	next := url.URL{Path: v.r.URL.Path, RawPath: v.r.URL.RawPath, RawQuery: q.Encode()}
	v.w.Header().Set("Refresh", "0; url="+next.String())
	v.w.WriteHeader(http.StatusOK)
	return true
}

// enter leaves v.api nil if somebody has to sign in first.
func enter(v *visit) (err error) {
	asked := v.c.Tokens != nil && v.who == "" // beside a proxy's name, a session may be somebody else's
	if asked {
		token := v.c.Sessions.Token(v.ctx, valueOf(v.r, sessionCookie))
		if holder := v.c.Tokens.Holder(token, v.c.Now()); len(holder.Roles) > 0 {
			v.token, v.name, v.person, v.roles = token, holder.Name, holder.Who(), holder.Roles
		}
	}
	if v.r.Method == http.MethodPost {
		v.r.Body = http.MaxBytesReader(v.w, v.r.Body, largestForm(v))
		if err := v.c.checkForm(v.r); err != nil {
			return err
		}
	}
	v.form = formToken(v.w, v.r)
	if asked && v.token == "" && !slices.Contains([]string{Root + "sign-in", Root + "sign-out", Root + "shared"}, v.r.URL.Path) {
		return nil
	}
	v.api, err = v.c.ask(v.r, v.token)
	return err
}

// soon returns a context for what is answered at once.
func (v *visit) soon() (context.Context, context.CancelFunc) {
	return context.WithTimeout(v.ctx, pageTime)
}

// goTo sends the browser to another page.
func (v *visit) goTo(path string) error {
	http.Redirect(v.w, v.r, path, http.StatusSeeOther)
	return nil
}

// home leads to the first page that the viewer may see.
func (c *console) home(v *visit) error {
	if c.Tokens == nil {
		return v.goTo(Root + "experiments")
	}
	return v.goTo(firstPage(v.roles))
}

// failure is a page that could not be made.
type failure struct {
	Text   string
	Detail string
	SignIn bool // with another token it may be
}

// fail says why there is no page.
func (v *visit) fail(err error) {
	status, f := http.StatusInternalServerError, failure{Text: "This did not work"}
	p, answered := refused(err)
	switch {
	case errors.Is(err, errForeign):
		status, f = http.StatusForbidden, failure{Text: "Nothing was done", Detail: sentence(err.Error())}
	case errors.Is(err, access.ErrPerson):
		status, f = http.StatusUnauthorized, failure{Text: "You are not signed in", Detail: sentence(err.Error())}
	case errors.Is(err, errNoLink):
		status, f = http.StatusNotFound, failure{Text: "This link shows nothing any more", Detail: sentence(err.Error())}
	case errors.Is(err, errNoPage):
		status, f = http.StatusNotFound, failure{Text: "There is no such page"}
	case answered && p.Status == http.StatusUnauthorized && v.c.Tokens != nil:
		status, f = p.Status, failure{"Please sign in again", sentence(p.Detail), true}
	case answered && p.Status == http.StatusForbidden:
		status, f = p.Status, failure{"You may not see or do this", sentence(p.Detail), v.token != ""}
	case answered && p.Status == http.StatusNotFound:
		status, f = p.Status, failure{Text: "There is nothing of that name", Detail: sentence(p.Detail)}
	case answered:
		status, f = p.Status, failure{Text: sentence(p.Title), Detail: sentence(p.Detail)}
	case errors.Is(err, context.DeadlineExceeded):
		status, f = http.StatusServiceUnavailable, failure{Text: "The cluster has not answered in time", Detail: "Load the page again in a moment. The page Cluster says what is wrong."}
	}
	if status == http.StatusInternalServerError && v.ctx.Err() == nil {
		v.c.Logger.ErrorContext(v.ctx, "page not made", "path", v.r.URL.Path, "error", err)
	}
	if err := v.show(status, "failure", f.Text, f); err != nil {
		v.c.Logger.ErrorContext(v.ctx, "page not made", "path", v.r.URL.Path, "error", err)
		http.Error(v.w, "This did not work.", http.StatusInternalServerError)
	}
}
