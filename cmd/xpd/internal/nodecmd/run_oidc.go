package nodecmd

import (
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/xpd-platform/xpd/cmd/xpd/internal/daemon"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/openid"
)

// oidcFlags are the flags of xpd run for single sign-on with OpenID Connect.
type oidcFlags struct {
	Issuer               string   `name:"oidc-issuer" env:"XPD_OIDC_ISSUER" placeholder:"URL" help:"Issuer URL of the OpenID Connect provider at which console users sign in, such as https://login.shop.example. Requires --tokens and --oidc-client-id."`
	ClientID             string   `name:"oidc-client-id" env:"XPD_OIDC_CLIENT_ID" placeholder:"ID" help:"Client ID of xpd at the provider. The client secret is oidc.client-secret in the credentials file."`
	Role                 []string `name:"oidc-role" sep:";" env:"XPD_OIDC_ROLE" placeholder:"GROUP=ROLES" help:"Roles of a group's members, such as analysts=viewer. An entry without GROUP= applies to every user of the provider. Repeat the flag, or separate entries with semicolons."`
	ConsoleURL           string   `name:"oidc-console-url" env:"XPD_OIDC_CONSOLE_URL" placeholder:"URL" help:"Address of the load balancer through which browsers reach the console, such as https://xpd.shop.example. The provider redirects to /console/sign-in/oidc/callback at this address (default: the address of the request)."`
	NameClaim            string   `name:"oidc-name-claim" default:"email" env:"XPD_OIDC_NAME_CLAIM" placeholder:"CLAIM" help:"Claim with the user's name, which xpd records with each change. Users must not be able to choose its value."`
	GroupsClaim          string   `name:"oidc-groups-claim" default:"groups" env:"XPD_OIDC_GROUPS_CLAIM" placeholder:"CLAIM" help:"Claim with the user's groups, in the ID token, in UserInfo or in the access token. Dots select a nested claim, such as realm_access.roles."`
	RequireClaim         []string `name:"oidc-require-claim" sep:";" env:"XPD_OIDC_REQUIRE_CLAIM" placeholder:"CLAIM=VALUE" help:"Claim that every user must have, such as hd=shop.example for a Google Workspace domain. Entries with the same claim are alternatives. Repeat the flag, or separate entries with semicolons."`
	Scope                []string `name:"oidc-scope" env:"XPD_OIDC_SCOPE" placeholder:"SCOPE" help:"Scope to request in addition to openid (default: email, profile and, if the provider lists it, groups). Repeatable."`
	CAFile               string   `name:"oidc-ca-file" env:"XPD_OIDC_CA_FILE" type:"path" placeholder:"FILE" help:"PEM file with the private CA that issued the provider's TLS certificate."`
	AllowUnverifiedEmail bool     `name:"oidc-allow-unverified-email" env:"XPD_OIDC_ALLOW_UNVERIFIED_EMAIL" help:"Accept an email address as the user's name even if the claim email_verified is missing or false. Warning: users who can change their own address can then act as other users."`
}

// Parse returns the configuration of OpenID Connect, which is empty without --oidc-issuer.
func (f oidcFlags) Parse(credentialsFile string) (o daemon.OIDC, err error) {
	switch {
	case f.Issuer == "" && f.ClientID == "" && len(f.Role)+len(f.RequireClaim) == 0:
		return o, nil
	case f.Issuer == "" || f.ClientID == "":
		return o, errors.New("single sign-on with OpenID Connect requires both --oidc-issuer and --oidc-client-id")
	case f.NameClaim == "":
		return o, errors.New("--oidc-name-claim must name a claim, such as email")
	}
	if o.GroupRoles, err = access.ParseGroupRoles(f.Role); err != nil {
		return o, fmt.Errorf("--oidc-role %w", err)
	}
	if len(o.GroupRoles.Groups()) == 0 {
		f.GroupsClaim = ""
	}
	if o.ConsoleOrigin, err = parseConsoleOrigin(f.ConsoleURL); err != nil {
		return o, err
	}
	required, err := openid.ParseRequiredClaims(f.RequireClaim)
	if err != nil {
		return o, fmt.Errorf("--oidc-require-claim %w", err)
	}
	o.Client, err = openid.New(openid.Options{
		Issuer: f.Issuer, ClientID: f.ClientID, CredentialsFile: credentialsFile, CAFile: f.CAFile, Scopes: f.Scope,
		NameClaim: f.NameClaim, GroupsClaim: f.GroupsClaim, RequiredClaims: required, AllowUnverifiedEmail: f.AllowUnverifiedEmail,
	})
	if err != nil {
		return o, fmt.Errorf("--oidc-issuer: %w", err)
	}
	return o, nil
}

// parseConsoleOrigin returns the scheme and host of --oidc-console-url, or "" if the flag is empty.
func parseConsoleOrigin(address string) (string, error) {
	if address == "" {
		return "", nil
	}
	origin := strings.TrimSuffix(strings.TrimSuffix(address, "/"), "/console")
	u, err := url.Parse(origin)
	hasHost := err == nil && u.Host != ""
	isOrigin := hasHost && (origin == "https://"+u.Host || origin == "http://"+u.Host)
	if !isOrigin {
		return "", fmt.Errorf("invalid --oidc-console-url %q: specify only a scheme and a host, such as https://xpd.shop.example", address)
	}
	return origin, nil
}
