// Package openid signs users in at an OpenID Connect provider, with the authorization code flow and PKCE.
//
// A Client keeps no state between requests. It reads the provider's metadata and signing keys, the client secret and
// the CA file for every sign-in. Any node can therefore finish a sign-in that another node began, a node starts while
// the provider is down, and rotated keys and secrets take effect at once.
package openid

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
	"golang.org/x/sync/singleflight"

	"github.com/xpd-platform/xpd/internal/credentials"
)

// SecretName is the name of the client secret in the credentials file.
const SecretName = "oidc.client-secret" //nolint:gosec // a name, not a secret

// Options configures a Client. Issuer, ClientID and NameClaim are required.
type Options struct {
	Issuer          string
	ClientID        string
	CredentialsFile string   // has the client secret as SecretName, unless the client is public
	CAFile          string   // CA certificates to trust in addition to the system's
	Scopes          []string // requested in addition to openid; if empty, the provider's metadata decides
	NameClaim       string
	GroupsClaim     string // empty if groups are not needed
	RequiredClaims  RequiredClaims
	// AllowUnverifiedEmail accepts the claim email as the user's name even if the provider does not vouch for the address.
	AllowUnverifiedEmail bool
}

// Client is a relying party of one provider. It is safe for concurrent use.
type Client struct {
	o Options

	discovery singleflight.Group // anybody can begin a sign-in, so concurrent sign-ins share one request
}

// New returns a Client without contacting the provider. It fails if the issuer is not a secure URL.
func New(o Options) (*Client, error) {
	u, err := url.Parse(o.Issuer)
	switch {
	case err != nil || u.User != nil: // the message omits the URL, which may contain a password
		return nil, errors.New("the issuer must be a URL without a user name or password, such as https://login.shop.example")
	case !isSecureURL(o.Issuer) || u.RawQuery != "" || u.Fragment != "":
		return nil, fmt.Errorf("the issuer %q must be an https URL without a query, such as https://login.shop.example; http is allowed only on loopback", o.Issuer)
	case strings.Contains(u.Path, "/.well-known/"):
		return nil, fmt.Errorf("the issuer %q is the address of the provider's metadata: omit /.well-known/ and the rest of the path", o.Issuer)
	}
	return &Client{o: o}, nil
}

// isSecureURL reports whether address uses https, or http on loopback.
func isSecureURL(address string) bool {
	u, err := url.Parse(address)
	if err != nil || u.Hostname() == "" {
		return false
	}
	ip, _ := netip.ParseAddr(u.Hostname()) // a host name gives the zero Addr, which is not loopback
	return u.Scheme == "https" || u.Scheme == "http" && (u.Hostname() == "localhost" || ip.IsLoopback())
}

// Attempt holds the secrets that tie the provider's response to one sign-in in one browser.
type Attempt struct {
	State       string
	Nonce       string
	Verifier    string // the PKCE code verifier
	RedirectURL string
}

// Begin starts a sign-in that returns to redirectURL. The caller must keep the Attempt secret until it calls Finish, and
// send the browser to authURL. Errors have the type *Error.
func (c *Client) Begin(ctx context.Context, redirectURL string) (a Attempt, authURL string, err error) {
	provider, err := c.discover(ctx)
	if err != nil {
		return Attempt{}, "", err
	}
	a = Attempt{State: rand.Text(), Nonce: rand.Text(), Verifier: oauth2.GenerateVerifier(), RedirectURL: redirectURL}
	config := oauth2.Config{ClientID: c.o.ClientID, Endpoint: provider.Endpoint(), RedirectURL: redirectURL, Scopes: c.chooseScopes(provider)}
	return a, config.AuthCodeURL(a.State, oidc.Nonce(a.Nonce), oauth2.S256ChallengeOption(a.Verifier)), nil
}

// Finish verifies the provider's response to an attempt, and returns the user. The argument response is the query of the
// redirect. Errors have the type *Error.
func (c *Client) Finish(ctx context.Context, a Attempt, response url.Values) (User, error) {
	switch {
	case a.State == "" || response.Get("state") != a.State:
		return User{}, &Error{Message: "the sign-in has expired, was already completed, or began in another browser: sign in again, and allow cookies for this site"}
	case response.Has("error"):
		reason := strings.TrimSuffix(response.Get("error")+": "+response.Get("error_description"), ": ")
		return User{}, &Error{Message: fmt.Sprintf("the identity provider refused the sign-in (%.300s): try again, or ask an admin for access", reason)}
	}
	provider, err := c.discover(ctx)
	if err != nil {
		return User{}, err
	}
	if ctx, err = c.withHTTPClient(ctx); err != nil {
		return User{}, err
	}
	token, err := c.exchangeCode(ctx, provider, a, response.Get("code"))
	if err != nil {
		return User{}, err
	}
	idToken, err := c.verifyIDToken(ctx, provider, a, token)
	if err != nil {
		return User{}, &Error{Message: "the identity provider's ID token is not valid: try again, or ask an admin to check the node's log", Cause: err}
	}
	return c.identifyUser(ctx, provider, token, idToken)
}

// Check returns an error if the provider's metadata cannot be fetched or is unusable.
func (c *Client) Check(ctx context.Context) error {
	_, err := c.discover(ctx)
	return err
}

// withHTTPClient returns a context that makes the OAuth and OpenID libraries trust the configured CA.
func (c *Client) withHTTPClient(ctx context.Context) (context.Context, error) {
	client, err := newHTTPClient(c.o.CAFile)
	if err != nil {
		return nil, misconfigured("the CA file (--oidc-ca-file) cannot be loaded", err)
	}
	return oidc.ClientContext(ctx, client), nil
}

// discover fetches the provider's metadata.
func (c *Client) discover(ctx context.Context) (*oidc.Provider, error) {
	shared := c.discovery.DoChan("", func() (any, error) { return c.fetchMetadata(context.WithoutCancel(ctx)) })
	select {
	case <-ctx.Done():
		return nil, unavailable(ctx.Err())
	case result := <-shared:
		provider, _ := result.Val.(*oidc.Provider)
		return provider, result.Err
	}
}

func (c *Client) fetchMetadata(ctx context.Context) (*oidc.Provider, error) {
	ctx, err := c.withHTTPClient(ctx)
	if err != nil {
		return nil, err
	}
	provider, err := oidc.NewProvider(ctx, c.o.Issuer)
	if _, mismatch := errors.AsType[*oidc.IssuerMismatchError](err); mismatch {
		return nil, misconfigured("the identity provider reports another issuer than --oidc-issuer", err)
	}
	if err != nil {
		return nil, unavailable(err)
	}
	if e := provider.Endpoint(); !isSecureURL(e.AuthURL) || !isSecureURL(e.TokenURL) {
		return nil, misconfigured("the identity provider's endpoints do not use https", fmt.Errorf("the endpoints are %q and %q", e.AuthURL, e.TokenURL))
	}
	return provider, nil
}

// chooseScopes returns the scopes to request. Some providers send groups only for the scope groups, and others reject
// that scope, so by default the scope is requested only if the provider lists it.
func (c *Client) chooseScopes(provider *oidc.Provider) []string {
	scopes := slices.Clone(c.o.Scopes)
	if len(scopes) == 0 {
		scopes = []string{oidc.ScopeEmail, oidc.ScopeProfile}
		var metadata struct {
			Scopes []string `json:"scopes_supported"`
		}
		if provider.Claims(&metadata) == nil && c.o.GroupsClaim != "" && slices.Contains(metadata.Scopes, "groups") {
			scopes = append(scopes, "groups")
		}
	}
	return append([]string{oidc.ScopeOpenID}, slices.DeleteFunc(scopes, func(s string) bool { return s == oidc.ScopeOpenID })...)
}

// exchangeCode redeems an authorization code. The provider accepts each code only once.
func (c *Client) exchangeCode(ctx context.Context, provider *oidc.Provider, a Attempt, code string) (*oauth2.Token, error) {
	file, err := credentials.Read(c.o.CredentialsFile)
	if err != nil {
		return nil, misconfigured("the credentials file cannot be read", err)
	}
	config := oauth2.Config{ClientID: c.o.ClientID, Endpoint: provider.Endpoint(), RedirectURL: a.RedirectURL}
	if secrets, err := file.Get(SecretName); err == nil {
		config.ClientSecret = secrets[SecretName]
	} else { // a public client
		config.Endpoint.AuthStyle = oauth2.AuthStyleInParams
	}
	token, err := config.Exchange(ctx, code, oauth2.VerifierOption(a.Verifier))
	if err != nil {
		return nil, explainExchangeError(err)
	}
	return token, nil
}

// verifyIDToken checks the signature, issuer, audience, expiry and nonce of the ID token in token.
func (c *Client) verifyIDToken(ctx context.Context, provider *oidc.Provider, a Attempt, token *oauth2.Token) (*oidc.IDToken, error) {
	raw, ok := token.Extra("id_token").(string)
	if !ok {
		return nil, errors.New("the response of the token endpoint has no ID token: allow the scope openid for the client")
	}
	idToken, err := provider.Verifier(&oidc.Config{ClientID: c.o.ClientID}).Verify(ctx, raw)
	if err != nil {
		return nil, err
	}
	var claims struct {
		AuthorizedParty string `json:"azp"`
	}
	switch err := idToken.Claims(&claims); {
	case err != nil:
		return nil, err
	case idToken.Nonce != a.Nonce:
		return nil, errors.New("the ID token has the nonce of another sign-in")
	case claims.AuthorizedParty != "" && claims.AuthorizedParty != c.o.ClientID:
		return nil, fmt.Errorf("the ID token was issued to the client %q (azp), not to %q", claims.AuthorizedParty, c.o.ClientID)
	case idToken.Subject == "":
		return nil, errors.New("the ID token has no subject")
	}
	return idToken, nil
}
