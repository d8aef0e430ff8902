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

// maxSignedLife bounds what a leaked signed id is worth, and catches times in milliseconds.
const maxSignedLife = 31 * 24 * time.Hour

// SigningKey returns the key with which the holder of a token signs unit ids for its pages.
// It is derived, so nodes store nothing and it ends with the token. The secret is needed
// because everybody may read the token's hash.
func SigningKey(secret pgcluster.Secret, e Entry) (string, error) {
	if !slices.Contains(e.Roles, RoleAssign) || !slices.Contains(e.Roles, RoleIngest) {
		return "", fmt.Errorf("the token %s cannot sign for pages: use one with the roles assign and ingest", e.Name)
	}
	return e.Name + ":" + secret.Password("signing key "+e.Hash), nil
}

// isSigned reports whether a token has the form of a signed id. IDs are in hexadecimal, so
// that none can hold a colon, and the HMAC-SHA256 covers all before it:
//
//	NAME:EXPIRES:TYPE:ID[:TYPE:ID…]:HMAC
func isSigned(token string) bool { return strings.Count(token, ":") >= 4 }

// asSignedPage returns the page that shows a signed id.
func (g *Guard) asSignedPage(token string, from netip.Addr) (Principal, *refusal) {
	end := strings.LastIndexByte(token, ':')
	name, claims, _ := strings.Cut(token[:end], ":")
	if !g.signedBy(name, token[:end], token[end+1:]) {
		return Principal{}, g.wrong(from, "the signature is wrong, or the token that signed has ended: sign with what xpd token signing-key prints")
	}
	fields := strings.Split(claims, ":")
	expires, err := strconv.ParseInt(fields[0], 10, 64)
	switch now := g.Now(); {
	case err != nil || expires > now.Add(maxSignedLife).Unix():
		return Principal{}, unauthorized(resultUnknown, "a signed id must expire within 31 days, given in seconds since 1970")
	case expires <= now.Unix():
		return Principal{}, unauthorized(resultExpired, "the signed id has expired: get a new one from the shop's server")
	}
	page := &Page{units: map[string]string{}, visitor: fields[1] + ":" + fields[2]}
	for unit := range slices.Chunk(fields[1:], 2) {
		id, err := hex.DecodeString(unit[len(unit)-1])
		if len(unit) < 2 || err != nil || len(id) == 0 || page.units[unit[0]] != "" {
			return Principal{}, unauthorized(resultUnknown, "sign each unit as TYPE:ID with the id in hexadecimal, and each type once")
		}
		page.units[unit[0]] = string(id)
	}
	// No token has such a name, so nothing can take the page for its signer.
	return Principal{Name: "signed by " + name, Roles: []Role{RolePage}, Page: page}, nil
}

// signedBy reports whether the token called name is valid and its key made signature.
func (g *Guard) signedBy(name, text, signature string) bool {
	entries := g.Tokens.all().entries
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
