package console_test

import (
	"cmp"
	"encoding/pem"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/console"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/openid"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
)

// ssoBrowser is a browser on a console that signs users in at a mock provider.
type ssoBrowser struct {
	*browser

	provider *mockProvider
	options  openid.Options
	log      *strings.Builder
}

// newSSOService returns an API with tokens, whose registry blocks gone@shop.example and makes guest@shop.example a viewer.
func newSSOService(t *testing.T) *service {
	t.Helper()
	api := newService(t, withTokens(t))
	roster := &pgcluster.Roster{People: []pgcluster.Admission{
		{Holder: pgcluster.Holder{Name: "Gone@shop.example"}}, {Holder: pgcluster.Holder{Name: "guest@shop.example", Roles: []string{"viewer"}}},
	}}
	api.tokens.UseRegistry(func() *pgcluster.Roster { return roster })
	return api
}

func newSSOBrowser(t *testing.T, api *service, p *mockProvider, change ...func(*openid.Options, *console.Options)) ssoBrowser {
	t.Helper()
	b := ssoBrowser{provider: p, log: &strings.Builder{}, options: openid.Options{
		Issuer: p.URL, ClientID: mockClientID, CredentialsFile: filepath.Join(t.TempDir(), "keys"), NameClaim: "email", GroupsClaim: "groups",
	}}
	b.browser = newBrowser(t, api, func(o *console.Options) {
		var err error
		o.Logger = slog.New(slog.NewTextHandler(b.log, nil))
		o.GroupRoles, err = access.ParseGroupRoles([]string{"growth=experimenter", "analysts=viewer", "cn=dba,dc=shop=dba", "robots=metrics"})
		testkit.NoError(t, err)
		for _, f := range change {
			f(&b.options, o)
		}
		o.OIDC, err = openid.New(b.options)
		testkit.NoError(t, err)
	})
	b.writeSecret(mockClientSecret)
	return b
}

func (b ssoBrowser) writeSecret(secret string) {
	b.t.Helper()
	testkit.NoError(b.t, os.WriteFile(b.options.CredentialsFile, []byte(openid.SecretName+" = "+secret), 0o600))
}

// clone returns another browser with the same cookies.
func (b ssoBrowser) clone() ssoBrowser {
	b.browser = &browser{t: b.t, h: b.h, cookies: maps.Clone(b.cookies), header: http.Header{}}
	return b
}

// beginSSO starts a sign-in, and returns the callback URL to which the provider redirects.
func (b ssoBrowser) beginSSO(next string) (callback string) {
	b.t.Helper()
	w := b.get("/console/sign-in/oidc?next=" + url.QueryEscape(next))
	to, err := url.Parse(w.Header().Get("Location"))
	if err != nil || !strings.HasPrefix(to.String(), b.provider.URL+"/auth?") {
		b.t.Fatalf("status %d, redirected to %v: %s", w.Code, to, b.log)
	}
	b.provider.set(func(p *mockProvider) { callback = p.authorize(to.Query()) })
	return callback
}

func (b ssoBrowser) signInBySSO() *httptest.ResponseRecorder {
	b.t.Helper()
	return b.get(b.beginSSO(""))
}

func (b ssoBrowser) wantStatus(path string, status int) {
	b.t.Helper()
	if got := b.get(path).Code; got != status {
		b.t.Errorf("%s: status %d, want %d; log: %s", path, got, status, b.log)
	}
}

// wantRefused checks that w explains a failed sign-in with text, and that the browser has no session.
func (b ssoBrowser) wantRefused(w *httptest.ResponseRecorder, text string) {
	b.t.Helper()
	if w.Code != http.StatusForbidden && w.Code != http.StatusServiceUnavailable || strings.Contains(w.Body.String(), nasty) {
		b.t.Errorf("status %d: %s", w.Code, w.Body)
	}
	checkPageShows(b.t, w.Body.String(), text, "Sign in with a token")
	b.wantStatus("/console/experiments", http.StatusSeeOther)
}

func TestSSO_signsInAndOut(t *testing.T) {
	t.Parallel()
	api := newSSOService(t)
	b := newSSOBrowser(t, api, newMockProvider(t, httptest.NewServer))
	checkPageShows(t, b.get("/console/sign-in?next=/console/flags").Body.String(), `href="/console/sign-in/oidc?next=%2fconsole%2fflags"`)

	// Two tabs sign in at once, and another node handles the first callback.
	first, second := b.beginSSO("/console/flags?a=1&b=2"), b.beginSSO("")
	other := newSSOBrowser(t, api, b.provider)
	other.cookies = maps.Clone(b.cookies)
	if got := other.get(first).Header().Get("Refresh"); got != "0; url=/console/flags?a=1&b=2" {
		t.Errorf("the first tab continues with %q; log: %s", got, other.log)
	}
	if got := b.get(second).Header().Get("Refresh"); got != "0; url=/console/experiments" {
		t.Errorf("the second tab continues with %q; log: %s", got, b.log)
	}

	checkPageShows(t, b.get("/console/experiments").Body.String(), "ann@shop.example", "Sign out")
	b.wantStatus("/console/new-experiment", http.StatusOK)
	b.wantStatus("/v1/layers", http.StatusUnauthorized)
	if w := b.submitForm("/console/sign-out", url.Values{"form": {"forged"}}); w.Code != http.StatusForbidden {
		t.Errorf("a form without the CSRF token gets status %d", w.Code)
	}
	checkPageShows(t, b.submitForm("/console/sign-in", url.Values{"token": {"xpd_wrong"}}).Body.String(), "Unknown token")

	copied := b.clone()
	copied.wantStatus("/console/experiments", http.StatusOK)
	b.submitForm("/console/sign-out", url.Values{})
	copied.wantStatus("/console/experiments", http.StatusSeeOther)

	for _, next := range []string{"https://evil.example/console/", "//evil.example", "/console/../v1/layers", `/console/\evil.example`, "/console/?" + strings.Repeat("x", 5000)} {
		if got := b.get(b.beginSSO(next)).Header().Get("Refresh"); got != "0; url=/console/experiments" {
			t.Errorf("next=%.40s continues with %.80q", next, got)
		}
	}
}

func TestSSO_refusesWrongClaims(t *testing.T) {
	t.Parallel()
	api := newSSOService(t)
	const invalid = "ID token is not valid"
	for name, c := range map[string]struct {
		claims        claims
		shown, logged string
	}{
		"issuer":                    {claims{"iss": "https://other.example"}, invalid, "different provider"},
		"audience":                  {claims{"aud": "other"}, invalid, "expected audience"},
		"authorized party":          {claims{"aud": []string{mockClientID, "other"}, "azp": "other"}, invalid, "(azp)"},
		"nonce":                     {claims{"nonce": "other"}, invalid, "nonce of another sign-in"},
		"no nonce":                  {claims{"nonce": nil}, invalid, "nonce of another sign-in"},
		"expired":                   {claims{"exp": time.Now().Add(-time.Minute).Unix()}, invalid, "token is expired"},
		"no subject":                {claims{"sub": nil}, invalid, "no subject"},
		"unverified email":          {claims{"email_verified": false}, "has not verified the email address ann@shop.example", ""},
		"email_verified is missing": {claims{"email_verified": nil}, "has not verified", ""},
		"no email":                  {claims{"email": nil}, `did not send the claim "email"`, ""},
		"unusable name":             {claims{"email": "ann\nbob"}, "cannot use the name", ""},
		"no groups":                 {claims{"groups": nil}, "ann@shop.example has no role in xpd, because the identity provider sent no groups", ""},
		"other groups":              {claims{"groups": []string{"Growth", nasty}}, "none of your groups (Growth, " + nasty + ") grants access", ""},
		"no console role":           {claims{"groups": []string{"robots"}}, "has no role", ""},
		"blocked":                   {claims{"email": "gone@shop.example"}, "An admin has blocked", ""},
		"name of a token":           {claims{"email": "eva", "groups": nil}, "eva has no role", ""},
		"too many groups": {
			claims{"groups": nil, "_claim_names": claims{"groups": "a"}, "_claim_sources": claims{"a": claims{}}}, "because there are too many", "",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newSSOBrowser(t, api, newMockProvider(t, httptest.NewServer))
			b.provider.sendClaims(c.claims)
			b.wantRefused(b.signInBySSO(), c.shown)
			checkPageShows(t, b.log.String(), "single sign-on failed", c.logged)
		})
	}
}

func TestSSO_refusesWrongCallbacks(t *testing.T) {
	t.Parallel()
	b := newSSOBrowser(t, newSSOService(t), newMockProvider(t, httptest.NewServer))
	const unknown = "began in another browser"
	withParam := func(callback, name, value string) string {
		u, err := url.Parse(callback)
		testkit.NoError(t, err)
		query := u.Query()
		query.Set(name, strings.ReplaceAll(value, "$old", query.Get(name)))
		return u.Path + "?" + query.Encode()
	}
	for _, state := range []string{"", "other", "$oldX"} {
		b.wantRefused(b.get(withParam(b.beginSSO(""), "state", state)), unknown)
	}
	b.wantRefused(b.get(b.clone().beginSSO("")), unknown)
	b.wantRefused(b.get(withParam(b.beginSSO(""), "error", nasty)), "refused the sign-in ("+nasty+")")

	// PKCE makes the code of one sign-in useless in another.
	stolen, err := url.Parse(b.clone().beginSSO(""))
	testkit.NoError(t, err)
	b.wantRefused(b.get(withParam(b.beginSSO(""), "code", stolen.Query().Get("code"))), "rejected the authorization code")

	callback := b.beginSSO("")
	copied := b.clone()
	b.get(callback)
	b.wantStatus("/console/experiments", http.StatusOK)
	b.submitForm("/console/sign-out", url.Values{})
	b.wantRefused(b.get(callback), unknown)
	copied.wantRefused(copied.get(callback), "rejected the authorization code")

	for range 100 {
		b.get(callback)
	}
	if n := strings.Count(b.log.String(), "single sign-on failed"); n != 60 {
		t.Errorf("the log has %d failures from one minute", n)
	}
}

func TestSSO_findsNameAndGroups(t *testing.T) {
	t.Parallel()
	api := newSSOService(t)
	many := []string{"analysts"}
	for i := range 2000 {
		many = append(many, fmt.Sprint("a-group-that-xpd-does-not-use-", i))
	}
	for name, c := range map[string]struct {
		idClaims, userInfo claims
		options            openid.Options
		user, roles        string
	}{
		"several groups":   {idClaims: claims{"groups": []string{"growth", "cn=dba,dc=shop", "growth"}}, roles: `"[dba experimenter]"`},
		"a single string":  {idClaims: claims{"groups": "analysts", "email_verified": "true"}, roles: "[viewer]"},
		"many groups":      {idClaims: claims{"groups": many}, roles: "[viewer]"},
		"individual roles": {idClaims: claims{"email": "GUEST@shop.example"}, user: "GUEST@shop.example", roles: "[viewer]"},
		"name of a token":  {idClaims: claims{"email": "eva", "groups": "analysts"}, user: "eva", roles: "[viewer]"},
		"UserInfo": {
			idClaims: claims{"email": nil, "groups": nil}, userInfo: claims{"sub": "1", "email": "bob@shop.example", "email_verified": true, "groups": []string{"analysts"}},
			user: "bob@shop.example", roles: "[viewer]",
		},
		"other claims": {
			idClaims: claims{"upn": "ann", "email_verified": nil, "realm": claims{"roles": []string{"analysts"}}},
			options:  openid.Options{NameClaim: "upn", GroupsClaim: "realm.roles"}, user: "ann", roles: "[viewer]",
		},
		"unverified email is allowed": {
			idClaims: claims{"email_verified": nil, "https://shop.example/groups": "analysts"},
			options:  openid.Options{NameClaim: "email", GroupsClaim: "https://shop.example/groups", AllowUnverifiedEmail: true}, roles: "[viewer]",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newSSOBrowser(t, api, newMockProvider(t, httptest.NewServer), func(o *openid.Options, _ *console.Options) {
				if c.options.NameClaim != "" {
					o.NameClaim, o.GroupsClaim, o.AllowUnverifiedEmail = c.options.NameClaim, c.options.GroupsClaim, c.options.AllowUnverifiedEmail
				}
			})
			b.provider.set(func(p *mockProvider) { p.idClaims, p.userInfo = c.idClaims, c.userInfo })
			b.signInBySSO()
			user := cmp.Or(c.user, "ann@shop.example")
			checkPageShows(t, b.log.String(), "name="+user+" roles="+c.roles)
			checkPageShows(t, b.get("/console/experiments").Body.String(), user)
			if mayEdit := b.get("/console/new-experiment").Code == http.StatusOK; mayEdit != strings.Contains(c.roles, "experimenter") {
				t.Errorf("the user may create experiments: %t", mayEdit)
			}
			if size := len(b.cookies["xpd_session"]); size > 200 {
				t.Errorf("the session's cookie has %d bytes", size)
			}
		})
	}
}

func TestSSO_refusesWrongUserInfo(t *testing.T) {
	t.Parallel()
	b := newSSOBrowser(t, newSSOService(t), newMockProvider(t, httptest.NewServer))
	b.provider.set(func(p *mockProvider) {
		p.idClaims, p.userInfo = claims{"groups": nil}, claims{"sub": "2", "groups": "growth"}
	})
	b.wantRefused(b.signInBySSO(), "UserInfo response is not valid")

	// The ID token's email_verified says nothing about an address in UserInfo.
	b.provider.set(func(p *mockProvider) {
		p.idClaims, p.userInfo = claims{"email": nil}, claims{"sub": "1", "email": "boss@shop.example"}
	})
	b.wantRefused(b.signInBySSO(), "has not verified the email address boss@shop.example")
}

func TestSSO_latestSignInAppliesToAllSessions(t *testing.T) {
	t.Parallel()
	laptop := newSSOBrowser(t, newSSOService(t), newMockProvider(t, httptest.NewServer))
	phone := laptop.clone()
	for _, step := range []struct {
		claims claims
		status int
	}{
		{claims{"groups": "analysts"}, http.StatusForbidden},
		{claims{"groups": nil}, http.StatusSeeOther},
		{claims{"sub": "another account with the same name"}, http.StatusSeeOther},
	} {
		laptop.provider.sendClaims(nil)
		laptop.signInBySSO()
		laptop.wantStatus("/console/new-experiment", http.StatusOK)
		laptop.provider.sendClaims(step.claims)
		phone.signInBySSO()
		laptop.wantStatus("/console/new-experiment", step.status)
	}
}

func TestSSO_providerProblems(t *testing.T) {
	t.Parallel()
	b := newSSOBrowser(t, newSSOService(t), newMockProvider(t, httptest.NewServer))
	p := b.provider
	wantSuccess := func() {
		t.Helper()
		fresh := b.clone()
		fresh.signInBySSO()
		fresh.wantStatus("/console/experiments", http.StatusOK)
	}

	callback := b.beginSSO("")
	p.set(func(p *mockProvider) { p.down = true })
	b.wantRefused(b.get(callback), "is not available")
	w := b.get("/console/sign-in/oidc")
	b.wantRefused(w, "is not available")
	checkPageShows(t, w.Body.String(), "<details open>")
	checkOmits(t, b.get(callback).Body.String(), "data-zone") // The script would reload the page and replace its message.
	dba := b.clone()
	dba.signIn(goodToken)
	dba.wantStatus("/console/cluster", http.StatusOK)
	p.set(func(p *mockProvider) { p.down = false })
	wantSuccess()

	p.set(func(p *mockProvider) { p.signingKey = newSigningKey(t) })
	b.wantRefused(b.signInBySSO(), "ID token is not valid")
	p.set(func(p *mockProvider) { p.published = p.signingKey })
	wantSuccess()

	p.set(func(p *mockProvider) { p.secret = "rotated" })
	w = b.signInBySSO()
	b.wantRefused(w, "oidc.client-secret in the credentials file")
	if strings.Contains(w.Body.String()+b.log.String(), "s3cret") {
		t.Errorf("the page or the log has the client secret: %s", b.log)
	}
	b.writeSecret("rotated")
	wantSuccess()
	p.set(func(p *mockProvider) { p.secret = "" }) // a public client
	b.writeSecret("")
	wantSuccess()

	for text, metadata := range map[string]claims{
		"reports another issuer": {"issuer": p.URL + "/"},
		"do not use https":       {"authorization_endpoint": "javascript:alert(1)"},
		"is not available":       {"padding": strings.Repeat("x", 2<<20)},
	} {
		p.set(func(p *mockProvider) { p.metadata = metadata })
		b.wantRefused(b.get("/console/sign-in/oidc"), text)
	}
}

func TestSSO_privateCA(t *testing.T) {
	t.Parallel()
	api, p := newSSOService(t), newMockProvider(t, httptest.NewTLSServer)
	b := newSSOBrowser(t, api, p)
	b.wantRefused(b.get("/console/sign-in/oidc"), "certificate is not trusted")

	file := filepath.Join(t.TempDir(), "ca.crt")
	b = newSSOBrowser(t, api, p, func(o *openid.Options, _ *console.Options) { o.CAFile = file })
	b.wantRefused(b.get("/console/sign-in/oidc"), "cannot be loaded")
	testkit.NoError(t, os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: p.Certificate().Raw}), 0o600))
	p.set(func(p *mockProvider) {
		p.idClaims, p.userInfo = claims{"groups": nil}, claims{"sub": "1", "groups": "growth"}
	})
	b.signInBySSO()
	b.wantStatus("/console/experiments", http.StatusOK)
}

func TestSSO_behindLoadBalancer(t *testing.T) {
	t.Parallel()
	const origin = "https://xpd.shop.example"
	b := newSSOBrowser(t, newSSOService(t), newMockProvider(t, httptest.NewServer), func(_ *openid.Options, o *console.Options) { o.ExternalOrigin = origin })
	b.provider.set(func(p *mockProvider) { p.metadata = claims{"scopes_supported": []string{"openid", "groups"}} })
	moved, ok := strings.CutPrefix(b.get("/console/sign-in/oidc?next=/console/flags").Header().Get("Location"), origin)
	if !ok {
		t.Fatalf("a sign-in at a node's own address continues at %s", moved)
	}
	// The load balancer terminates TLS and changes the host.
	to, err := url.Parse(b.get(moved).Header().Get("Location"))
	testkit.NoError(t, err)
	if q := to.Query(); q.Get("redirect_uri") != origin+"/console/sign-in/oidc/callback" || q.Get("scope") != "openid email profile groups" {
		t.Fatalf("the authorization request is %s", to)
	}
	var callback string
	b.provider.set(func(p *mockProvider) { callback = p.authorize(to.Query()) })
	w := b.get(strings.TrimPrefix(callback, origin))
	if got := w.Header().Get("Refresh"); got != "0; url=/console/flags" {
		t.Errorf("the sign-in continues with %q", got)
	}
	for _, cookie := range w.Result().Cookies() {
		if !cookie.Secure || !cookie.HttpOnly {
			t.Errorf("the cookie is not protected: %s", cookie)
		}
	}
}
