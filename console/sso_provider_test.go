package console_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"html"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/coreos/go-oidc/v3/oidc/oidctest"
	"golang.org/x/oauth2"

	"github.com/xpd-platform/xpd/internal/testkit"
)

const (
	mockClientID     = "xpd"
	mockClientSecret = "s3cret/+&"
)

type claims = map[string]any

// mockProvider is an OpenID Connect provider that signs in every browser, and can send any claims. Like a real provider,
// it checks the client secret, the redirect URL and PKCE, and accepts each code once. Change its fields with set.
type mockProvider struct {
	*httptest.Server

	mu           sync.Mutex
	down         bool
	secret       string
	metadata     claims // overrides fields of the metadata
	idClaims     claims // overrides claims of the ID token; a nil value removes the claim
	accessClaims claims // if not nil, the access token is a JWT with the group growth, and with these claims
	userInfo     claims
	accessToken  string // the latest access token
	published    *ecdsa.PrivateKey
	signingKey   *ecdsa.PrivateKey
	requests     map[string]url.Values // the authorization requests, by their unused code
}

func newSigningKey(t *testing.T) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	testkit.NoError(t, err)
	return key
}

// newMockProvider starts a provider whose user is ann@shop.example, a member of the group growth.
func newMockProvider(t *testing.T, start func(http.Handler) *httptest.Server) *mockProvider {
	t.Helper()
	key := newSigningKey(t)
	p := &mockProvider{secret: mockClientSecret, published: key, signingKey: key, userInfo: claims{"sub": "1"}, requests: map[string]url.Values{}}
	p.Server = start(p)
	t.Cleanup(p.Close)
	return p
}

func (p *mockProvider) set(change func(p *mockProvider)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change(p)
}

func (p *mockProvider) sendClaims(c claims) { p.set(func(p *mockProvider) { p.idClaims = c }) }

func (p *mockProvider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	w.Header().Set("Content-Type", "application/json")
	switch path := r.URL.Path; {
	case p.down:
		http.Error(w, "down for maintenance", http.StatusBadGateway)
	case path == "/.well-known/openid-configuration":
		metadata := claims{
			"issuer": p.URL, "authorization_endpoint": p.URL + "/auth", "token_endpoint": p.URL + "/token", "jwks_uri": p.URL + "/keys",
			"userinfo_endpoint": p.URL + "/userinfo", "id_token_signing_alg_values_supported": []string{oidc.ES256},
		}
		maps.Copy(metadata, p.metadata)
		writeJSON(w, http.StatusOK, metadata)
	case path == "/auth":
		w.Header().Set("Content-Type", "text/html")
		fmt.Fprintf(w, `<a id="continue" href="%s">Continue</a>`, html.EscapeString(p.authorize(r.URL.Query())))
	case path == "/token":
		p.serveToken(w, r)
	case path == "/userinfo" && r.Header.Get("Authorization") == "Bearer "+p.accessToken:
		writeJSON(w, http.StatusOK, p.userInfo)
	default:
		keys := oidctest.Server{PublicKeys: []oidctest.PublicKey{{PublicKey: p.published.Public(), KeyID: "key", Algorithm: oidc.ES256}}}
		keys.ServeHTTP(w, r)
	}
}

// authorize returns the callback URL for an authorization request. The caller holds mu.
func (p *mockProvider) authorize(request url.Values) string {
	code := rand.Text()
	p.requests[code] = request
	return request.Get("redirect_uri") + "?" + url.Values{"code": {code}, "state": {request.Get("state")}}.Encode()
}

func (p *mockProvider) serveToken(w http.ResponseWriter, r *http.Request) {
	if r.PostFormValue("client_id") != mockClientID || r.PostFormValue("client_secret") != p.secret {
		writeJSON(w, http.StatusUnauthorized, claims{"error": "invalid_client", "error_description": r.PostForm.Encode()})
		return
	}
	request := p.requests[r.PostFormValue("code")]
	delete(p.requests, r.PostFormValue("code"))
	if request.Get("code_challenge_method") != "S256" || request.Get("code_challenge") != oauth2.S256ChallengeFromVerifier(r.PostFormValue("code_verifier")) ||
		request.Get("redirect_uri") != r.PostFormValue("redirect_uri") || !strings.HasPrefix(request.Get("scope"), "openid") {
		writeJSON(w, http.StatusBadRequest, claims{"error": "invalid_grant"})
		return
	}
	all := claims{
		"iss": p.URL, "aud": mockClientID, "sub": "1", "exp": time.Now().Add(time.Hour).Unix(), "nonce": request.Get("nonce"),
		"email": "ann@shop.example", "email_verified": true, "groups": []string{"growth"},
	}
	maps.Copy(all, p.idClaims)
	maps.DeleteFunc(all, func(_ string, value any) bool { return value == nil })
	if p.accessToken = "access"; p.accessClaims != nil {
		access := claims{"iss": p.URL, "aud": "account", "azp": mockClientID, "sub": "1", "exp": all["exp"], "groups": []string{"growth"}}
		maps.Copy(access, p.accessClaims)
		p.accessToken = p.signToken(access)
	}
	writeJSON(w, http.StatusOK, claims{"access_token": p.accessToken, "token_type": "Bearer", "id_token": p.signToken(all)})
}

func (p *mockProvider) signToken(c claims) string {
	payload, _ := json.Marshal(c)
	return oidctest.SignIDToken(p.signingKey, "key", oidc.ES256, string(payload))
}
