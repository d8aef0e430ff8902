package access

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// maxSignedLife is how far ahead a signed user token may expire. It limits the damage from a leaked token, and also
// catches expiry times that are given in milliseconds.
const maxSignedLife = 31 * 24 * time.Hour

// SigningKey returns the key with which the holder of a token signs user tokens for browser clients. The key is
// derived, so nodes store nothing and the key is valid only as long as the token. The derivation includes the secret
// because the token's hash is public.
func SigningKey(secret pgcluster.Secret, e Entry) (string, error) {
	if !slices.Contains(e.Roles, RoleAssign) || !slices.Contains(e.Roles, RoleIngest) {
		return "", fmt.Errorf("the token %s cannot sign user tokens: use a token with the roles assign and ingest", e.Name)
	}
	return e.Name + ":" + secret.Password("signing key "+e.Hash), nil
}

// IsSigned reports whether token has the format of a signed user token. IDs are hexadecimal, so they cannot contain a
// colon. The HMAC-SHA256 covers everything before it:
//
//	NAME:EXPIRES:TYPE:ID[:TYPE:ID…]:HMAC
func IsSigned(token string) bool { return strings.Count(token, ":") >= 4 }

// authenticateSigned verifies a signed user token and returns its browser client.
func (g *Guard) authenticateSigned(token string, from netip.Addr) (Principal, *refusal) {
	name, fields, authentic := g.parseSigned(token)
	if !authentic {
		return Principal{}, g.rejectToken(from, "the signature of the user token is invalid, or the signer's token has expired or been revoked: "+
			"sign with the key that xpd token signing-key prints")
	}
	expires, err := strconv.ParseInt(fields[0], 10, 64)
	switch now := g.Now(); {
	case err != nil || expires > now.Add(maxSignedLife).Unix():
		return Principal{}, unauthorized(resultUnknown, "a signed user token must expire within 31 days, and its expiry must be a Unix time in seconds")
	case expires <= now.Unix():
		return Principal{}, unauthorized(resultExpired, "the signed user token has expired: get a new token from the application's server")
	}
	browser := &BrowserClient{units: map[string]string{}, visitor: fields[1] + ":" + fields[2]}
	for unit := range slices.Chunk(fields[1:], 2) {
		id, err := hex.DecodeString(unit[len(unit)-1])
		if len(unit) < 2 || err != nil || len(id) == 0 || browser.units[unit[0]] != "" {
			return Principal{}, unauthorized(resultUnknown, "malformed signed user token: write each unit as TYPE:ID with a hexadecimal ID, and use each type only once")
		}
		browser.units[unit[0]] = string(id)
	}
	// Token names cannot contain spaces, so the browser client cannot be mistaken for its signer.
	return Principal{Name: "signed by " + name, Roles: []Role{RolePage}, Browser: browser}, nil
}

// parseSigned returns the signer and the claims of a signed user token, and whether its signature is valid. The signer
// is the name of an API token. The claims are the expiry, followed by the type and ID of each unit.
func (g *Guard) parseSigned(token string) (signer string, claims []string, authentic bool) {
	end := strings.LastIndexByte(token, ':')
	fields := strings.Split(token[:end], ":")
	return fields[0], fields[1:], g.isSignedBy(fields[0], token[:end], token[end+1:])
}

// signedTokenValid reports whether a signed user token that authenticateSigned has accepted is still valid.
func (g *Guard) signedTokenValid(token string) bool {
	_, claims, authentic := g.parseSigned(token)
	expires, err := strconv.ParseInt(claims[0], 10, 64)
	return authentic && err == nil && expires > g.Now().Unix()
}

// isSignedBy reports whether the named token is valid and signature is the HMAC of text under the token's signing key.
func (g *Guard) isSignedBy(name, text, signature string) bool {
	entries := g.Tokens.effective().entries
	i := slices.IndexFunc(entries, func(e Entry) bool { return e.Name == name })
	if i < 0 || len(g.SigningSecret) == 0 || entries[i].Expired(g.Now()) {
		return false
	}
	key, err := SigningKey(g.SigningSecret, entries[i])
	if err != nil {
		return false
	}
	mac := hmac.New(sha256.New, []byte(key))
	mac.Write([]byte(text))
	given, err := hex.DecodeString(signature)
	return err == nil && hmac.Equal(given, mac.Sum(nil))
}
