package openid

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
)

const (
	emailClaim   = "email"
	googleIssuer = "https://accounts.google.com"
)

// User is a user whom the provider has authenticated.
type User struct {
	Name    string
	Account string // a hash of the issuer and the subject, which never change for an account
	Groups  []string
	// GroupsOmitted means that the user has too many groups for a token, so the provider sent none. Entra ID calls this a group overage.
	GroupsOmitted bool
}

// claims holds the claims of an ID token or of a UserInfo response.
type claims map[string]any

// find returns the value of a claim, or nil. If no claim has the exact name, dots in the name select nested claims.
func (c claims) find(name string) any {
	if value, ok := c[name]; ok {
		return value
	}
	outer, inner, _ := strings.Cut(name, ".")
	if nested, ok := c[outer].(map[string]any); ok {
		return claims(nested).find(inner)
	}
	return nil
}

// findList returns the strings in a claim that is a list or a single string.
func (c claims) findList(name string) []string {
	values, isList := c.find(name).([]any)
	if !isList {
		values = []any{c.find(name)}
	}
	var list []string
	for _, value := range values {
		if text, ok := value.(string); ok {
			list = append(list, text)
		}
	}
	return list
}

// identifyUser reads the user's name and groups from the ID token. It asks the UserInfo endpoint for claims that the ID
// token lacks.
func (c *Client) identifyUser(ctx context.Context, provider *oidc.Provider, token *oauth2.Token, idToken *oidc.IDToken) (User, error) {
	var fromToken, fromUserInfo claims
	if err := idToken.Claims(&fromToken); err != nil {
		return User{}, &Error{Message: "the identity provider's ID token cannot be read: ask an admin to check the node's log", Cause: err}
	}
	name, nameErr := c.readName(fromToken)
	lacksGroups := c.o.GroupsClaim != "" && fromToken.find(c.o.GroupsClaim) == nil
	if (nameErr != nil || lacksGroups || c.o.RequiredClaims.isAnyMissing(fromToken)) && provider.UserInfoEndpoint() != "" {
		var err error
		if fromUserInfo, err = fetchUserInfo(ctx, provider, token, idToken.Subject); err != nil {
			return User{}, err
		}
	}
	if err := c.o.RequiredClaims.check(fromToken, fromUserInfo); err != nil {
		return User{}, err
	}
	if nameErr != nil && fromUserInfo.find(c.o.NameClaim) != nil {
		name, nameErr = c.readName(fromUserInfo)
	}
	if nameErr != nil {
		return User{}, nameErr
	}
	account := sha256.Sum256([]byte(c.o.Issuer + "\n" + idToken.Subject))
	user := User{Name: name, Account: hex.EncodeToString(account[:16]), Groups: fromToken.findList(c.o.GroupsClaim)}
	if !lacksGroups {
		return user, nil
	}
	if fromUserInfo.find(c.o.GroupsClaim) != nil {
		user.Groups = fromUserInfo.findList(c.o.GroupsClaim)
	} else {
		user.Groups = c.readAccessToken(ctx, provider, token, idToken.Subject).findList(c.o.GroupsClaim)
	}
	// A provider may replace a long list of groups with a reference to its own API, which is called a distributed claim.
	user.GroupsOmitted = len(user.Groups) == 0 && fromToken.find("_claim_names."+c.o.GroupsClaim) != nil
	return user, nil
}

// readAccessToken returns the claims of an access token that is a JWT which the provider signed for this client and this user. It returns
// nil for any other token. By default, Keycloak puts a user's roles only in the access token.
func (c *Client) readAccessToken(ctx context.Context, provider *oidc.Provider, token *oauth2.Token, subject string) claims {
	// The audience of an access token is a resource server, so the claim azp identifies the client.
	verified, err := provider.Verifier(&oidc.Config{SkipClientIDCheck: true}).Verify(ctx, token.AccessToken)
	var found claims
	if err != nil || verified.Subject != subject || verified.Claims(&found) != nil || found["azp"] != c.o.ClientID {
		return nil
	}
	return found
}

// readName returns the user's name. An email address counts only if the same claims say that it is verified, because
// some providers let users enter any address.
func (c *Client) readName(from claims) (string, error) {
	name, _ := from.find(c.o.NameClaim).(string)
	verified := from["email_verified"] == true || from["email_verified"] == "true" // some providers send a string
	switch {
	case name == "":
		return "", &Error{Message: fmt.Sprintf("the identity provider did not send the claim %q, which xpd uses as your name: "+
			"ask an admin to check your account, --oidc-name-claim and --oidc-scope", c.o.NameClaim)}
	case c.o.NameClaim == emailClaim && !verified && !c.o.AllowUnverifiedEmail:
		return "", &Error{Message: fmt.Sprintf("the identity provider has not verified the email address %.200s: "+
			"verify the address at the provider, or ask an admin about --oidc-allow-unverified-email", name)}
	case c.o.NameClaim == emailClaim && c.o.Issuer == googleIssuer && !isHostedByGoogle(name, from) && !c.o.AllowUnverifiedEmail:
		return "", &Error{Message: fmt.Sprintf("this Google account is a personal account, so Google cannot confirm that you still own the address %.200s: "+
			"sign in with your Google Workspace account", name)}
	}
	return name, nil
}

// isHostedByGoogle reports whether an address belongs to Gmail or to a Google Workspace domain. Google verifies any other address only
// once, so a former employee's personal account keeps a company address.
func isHostedByGoogle(address string, from claims) bool {
	domain, _ := from["hd"].(string)
	return domain != "" || strings.HasSuffix(strings.ToLower(address), "@gmail.com")
}

func fetchUserInfo(ctx context.Context, provider *oidc.Provider, token *oauth2.Token, subject string) (claims, error) {
	info, err := provider.UserInfo(ctx, oauth2.StaticTokenSource(token))
	if err != nil {
		return nil, unavailable(fmt.Errorf("request UserInfo: %w", err))
	}
	var found claims
	if err = info.Claims(&found); err == nil && info.Subject != subject {
		err = errors.New("the UserInfo response has another subject than the ID token")
	}
	if err != nil {
		return nil, &Error{Message: "the identity provider's UserInfo response is not valid: try again, or ask an admin to check the node's log", Cause: err}
	}
	return found, nil
}
