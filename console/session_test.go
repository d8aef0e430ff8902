package console_test

import (
	"maps"
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/console"
)

func (b *browser) signIn(token string) int {
	b.t.Helper()
	b.get("/console/sign-in")
	return b.submitForm("/console/sign-in", url.Values{"token": {token}}).Code
}

func TestSession_isForTheConsoleAndEnds(t *testing.T) {
	t.Parallel()
	b := newBrowser(t, newService(t, withTokens(t)))
	for how, end := range map[string]func(){
		"signing out":      func() { b.submitForm("/console/sign-out", url.Values{}) },
		"signing in again": func() { b.signIn(goodToken) },
	} {
		b.signIn(goodToken)
		copied := &browser{t: t, h: b.h, cookies: maps.Clone(b.cookies), header: http.Header{}}
		if w := copied.get("/console/experiments"); w.Code != http.StatusOK {
			t.Fatalf("signed in: %d", w.Code)
		}
		for name, value := range b.cookies {
			copied.header.Set("Authorization", "Bearer "+value)
			if w := copied.get("/v1/layers"); w.Code != http.StatusUnauthorized {
				t.Errorf("the API responds to the cookie %s with status %d, want 401", name, w.Code)
			}
		}
		end()
		if w := copied.get("/console/experiments"); w.Code != http.StatusSeeOther {
			t.Errorf("after %s a copy of the cookies gets %d", how, w.Code)
		}
	}
}

func TestSignIn_needsNoDatabase(t *testing.T) {
	t.Parallel()
	api := newService(t, withTokens(t))
	api.HandleFunc("GET /v1/layers", func(w http.ResponseWriter, _ *http.Request) {
		writeProblem(w, http.StatusInternalServerError, "internal", "", "there is no database")
	})
	b := newBrowser(t, api)
	if got := b.signIn(goodToken); got != http.StatusSeeOther || b.get("/console/cluster").Code != http.StatusOK {
		t.Errorf("sign-in: status %d, want a session that can open the cluster page", got)
	}
}

func TestSignIn_refusesPublicAndExpiredTokens(t *testing.T) {
	t.Parallel()
	b := newBrowser(t, newService(t, withTokens(t)))
	for _, token := range []string{pageToken, expiredToken, goodToken + "m"} {
		if got := b.signIn(token); got != http.StatusUnprocessableEntity {
			t.Errorf("%s: %d", token, got)
		}
	}
}

func TestSession_endsWithItsToken(t *testing.T) {
	t.Parallel()
	now := time.Date(2019, 12, 31, 23, 30, 0, 0, time.UTC) // The token has not expired yet.
	b := newBrowser(t, newService(t, withTokens(t)), func(o *console.Options) { o.Now = func() time.Time { return now } })
	b.signIn(expiredToken)
	for _, want := range []string{"/console/cluster", "/console/sign-in?next=%2Fconsole%2F"} {
		if got := b.get("/console/").Header().Get("Location"); got != want {
			t.Errorf("at %v, redirected to %q, want %q", now, got, want)
		}
		now = now.Add(time.Hour)
	}
}
