package access_test

import (
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/pgcluster"
)

var signingSecret = pgcluster.Secret(strings.Repeat("s", 32))

// signed returns a signed user token for the claims in text. It does not check that the signer's roles allow signing.
func signed(name string, by token, text string) string {
	mac := hmac.New(sha256.New, []byte(name+":"+signingSecret.Password("signing key "+by.hash)))
	mac.Write([]byte(name + ":" + text))
	return fmt.Sprintf("%s:%s:%x", name, text, mac.Sum(nil))
}

// claimsUntil returns the claims of a token for the given units that expires after d.
func claimsUntil(d time.Duration, units string) string {
	return fmt.Sprint(epoch.Add(d).Unix(), ":", units)
}

// browserFixture adds a public browser token to the fixture, and trusts proxies in 10.0.0.0/24.
type browserFixture struct {
	*guardFixture

	public token
}

func newBrowserFixture(t *testing.T, rate int) browserFixture {
	t.Helper()
	d := browserFixture{newGuardFixture(t, access.Options{}), newToken(t)}
	write(t, d.path, "shop assign,ingest "+d.shop.hash+"\nweb page "+d.public.hash+"\nold assign,ingest "+d.old.hash+" expires=2020-01-01T00:00:00Z\n")
	tokens, err := access.Open(d.path, slog.New(slog.DiscardHandler))
	proxy, errProxy := access.ParseProxy([]string{"10.0.0.0/24"}, "X-Forwarded-For", nil)
	if err := errors.Join(err, errProxy); err != nil {
		t.Fatal(err)
	}
	d.registry = prometheus.NewRegistry()
	d.open(access.Options{Tokens: tokens, SigningSecret: signingSecret, BrowserProxy: proxy, BrowserRate: rate})
	return d
}

// browserRequest describes one request from a browser.
type browserRequest struct {
	token, peer, forwarded string
	events                 int
	duringRequest          func() // runs while the request is in progress
}

func (d browserFixture) status(v browserRequest) int {
	r := httptest.NewRequest(http.MethodPost, "/", nil)
	r.RemoteAddr = v.peer + ":1"
	r.Header.Set("Authorization", "Bearer "+v.token)
	r.Header.Set("X-Forwarded-For", v.forwarded)
	w := httptest.NewRecorder()
	d.guard.Require(access.RoleIngest, access.RolePage)(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if d.guard.AllowEvents(w, r, v.events) && v.duringRequest != nil {
			v.duringRequest()
		}
	})).ServeHTTP(w, r)
	return w.Code
}

func (d browserFixture) user(id string) string {
	return signed("shop", d.shop, claimsUntil(time.Hour, fmt.Sprintf("user:%x", id)))
}

func TestSignedUserToken(t *testing.T) {
	t.Parallel()
	d := newBrowserFixture(t, 0)
	good, claims := d.user("a"), claimsUntil(time.Hour, "user:61")
	for name, token := range map[string]string{
		"another id":                   strings.Replace(good, ":61:", ":62:", 1),
		"a further id":                 strings.Replace(good, ":61:", ":61:company:62:", 1),
		"a later expiry":               strings.Replace(good, claims, claimsUntil(2*time.Hour, "user:61"), 1),
		"no signature":                 "shop:" + claims + ":",
		"empty fields":                 "::::",
		"a revoked signer":             signed("eva", d.eva, claims),
		"an earlier token of the name": signed("shop", d.eva, claims),
		"an expired signer":            signed("old", d.old, claims),
		"the public token":             signed("web", d.public, claims),
		"too long a lifetime":          signed("shop", d.shop, claimsUntil(32*24*time.Hour, "user:61")),
		"no hexadecimal":               signed("shop", d.shop, claimsUntil(time.Hour, "user:ann")),
		"a type without id":            signed("shop", d.shop, claims+":ab"),
		"a type given twice":           signed("shop", d.shop, claims+":user:62"),
	} {
		if got := d.status(browserRequest{token: token}); got != http.StatusUnauthorized {
			t.Errorf("%s: %d, want 401", name, got)
		}
	}
	for _, want := range []int{200, 401} {
		if got := d.status(browserRequest{token: good}); got != want {
			t.Errorf("at %v: %d, want %d", d.now, got, want)
		}
		d.advance(time.Hour)
	}
}

func TestPages_eventsByVisitor(t *testing.T) {
	t.Parallel()
	d := newBrowserFixture(t, 2000) // The burst is 10,000 events.
	web := d.public.text
	for _, step := range []struct {
		name, token, peer, forwarded string
		want                         int
	}{
		{"a visitor", web, "10.0.0.9", "192.0.2.1", 200},
		{"the visitor forges another address", web, "10.0.0.9", "192.0.2.7, 192.0.2.1", 429},
		{"the visitor comes through two proxies", web, "10.0.0.9", "192.0.2.1:4711, 10.0.0.8", 429},
		{"another visitor", web, "10.0.0.9", "192.0.2.2", 200},
		{"an untrusted proxy", web, "192.0.2.9", "192.0.2.1", 200},
		{"the untrusted proxy's address has no limit of its own", web, "192.0.2.9", "", 200},
		{"the public token's shared limit is reached", web, "192.0.2.10", "", 429},
		{"a signed user token has a separate limit", d.user("ann"), "10.0.0.9", "192.0.2.1", 200},
		{"the same unit elsewhere", d.user("ann"), "192.0.2.3", "", 429},
		{"another unit", d.user("bob"), "10.0.0.9", "192.0.2.1", 200},
		{"a server", d.shop.text, "10.0.0.9", "192.0.2.1", 200},
	} {
		if got := d.status(browserRequest{token: step.token, peer: step.peer, forwarded: step.forwarded, events: 2500}); got != step.want {
			t.Errorf("%s: %d, want %d", step.name, got, step.want)
		}
	}
	d.advance(time.Second)
	for _, want := range []int{200, 429} {
		if got := d.status(browserRequest{token: d.user("ann"), events: 10}); got != want {
			t.Errorf("a second later: %d, want %d", got, want)
		}
	}
}

func TestPages_requests(t *testing.T) {
	t.Parallel()
	d := newBrowserFixture(t, 20)
	for token, want := range map[string]int{d.user("ann"): 250, d.public.text: 500, d.shop.text: 1000} {
		got := 0
		for got < 1000 && d.status(browserRequest{token: token}) == http.StatusOK {
			got++
		}
		if got != want {
			t.Errorf("a burst of %d requests was allowed, want %d", got, want)
		}
	}
}

// Browser clients have a limit on concurrent requests, which the test reaches by nesting requests.
func TestPages_places(t *testing.T) {
	t.Parallel()
	d := newBrowserFixture(t, 0)
	for token, want := range map[string]int{d.user("ann"): 32, d.public.text: 768, d.shop.text: 1000} {
		got, v := 0, browserRequest{token: token}
		v.duringRequest = func() {
			if got++; got < 1000 {
				d.status(v)
			}
		}
		d.status(v)
		if after := d.status(browserRequest{token: token}); got != want || after != http.StatusOK {
			t.Errorf("%d concurrent requests were allowed, and the next request has status %d; want %d and 200", got, after, want)
		}
	}
}

func TestPages_withoutTokens(t *testing.T) {
	t.Parallel()
	d := (&guardFixture{registry: prometheus.NewRegistry()}).open(access.Options{Origins: []string{"https://shop.example"}})
	for origin, want := range map[string]string{"": "false", "https://shop.example": "true"} {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", nil)
		r.Header.Set("Origin", origin)
		d.guard.Require(access.RolePage)(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprint(w, access.BrowserClientOf(r.Context()) != nil)
		})).ServeHTTP(w, r)
		if w.Body.String() != want {
			t.Errorf("with the origin %q, the caller is a browser client: %s, want %s", origin, w.Body, want)
		}
	}
}
