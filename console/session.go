package console

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
)

// Cookies. The first two are for this server alone; the script sets the third.
const (
	tokenCookie = "xpd_token"
	formCookie  = "xpd_form"
	zoneCookie  = "xpd_zone"
)

// sessionTime is for how long a browser keeps a token.
const sessionTime = 12 * time.Hour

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
	if !c.SignIn || v.who != "" {
		return v.goTo(Root)
	}
	return v.show(http.StatusOK, "sign-in", "Sign in", signInPage{Next: here(v.r.FormValue("next"))})
}

// signIn keeps a token that the API knows. What it may do shows on each page.
func (c *console) signIn(v *visit) error {
	token, next := strings.TrimSpace(v.r.PostFormValue("token")), here(v.r.PostFormValue("next"))
	again := func(problem string) error {
		return v.show(http.StatusUnprocessableEntity, "sign-in", "Sign in", signInPage{Next: next, Problem: problem})
	}
	if token == "" {
		return again("Paste the token that you were given.")
	}
	api, err := c.ask(v.r, token)
	if err != nil {
		return again("This is no token: one begins with xpd_ and has no blanks in it.")
	}
	start, err := firstPage(v.ctx, api)
	if p, ok := refused(err); ok && (p.Status == http.StatusUnauthorized || p.Status == http.StatusTooManyRequests) {
		return again(sentence(p.Detail))
	}
	if err != nil {
		return err
	}
	if next == Root {
		next = start
	}
	http.SetCookie(v.w, cookie(v.r, tokenCookie, token, sessionTime))
	http.SetCookie(v.w, cookie(v.r, formCookie, rand.Text(), 30*24*time.Hour))
	return v.goTo(next)
}

// firstPage returns the first page that whoever api speaks for may see.
func firstPage(ctx context.Context, api *client.Client) (string, error) {
	_, err := api.Layers(ctx)
	if p, ok := refused(err); !ok || p.Status != http.StatusForbidden {
		return Root + "experiments", err
	}
	_, err = api.Cluster(ctx)
	if p, ok := refused(err); !ok || p.Status != http.StatusForbidden {
		return Root + "cluster", err
	}
	return Root + "customers", nil
}

func (c *console) signOut(v *visit) error {
	http.SetCookie(v.w, cookie(v.r, tokenCookie, "", 0))
	return v.goTo(Root + "sign-in")
}

// here returns a path of the console, whatever a link says.
func here(next string) string {
	u, err := url.Parse(next)
	if err != nil || u.Scheme != "" || u.Host != "" || !strings.HasPrefix(u.Path, Root) || strings.Contains(next, `\`) || strings.Contains(u.Path, "//") {
		return Root
	}
	return next
}
