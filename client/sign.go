package client

import (
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// SignUnit returns a signed user token, which lets a browser request treatments and send events for u only. The
// optional units in otherIDs are other IDs of the same user, each of a different type. The token expires at the given time,
// at most 31 days ahead. The IDs in the token are not encrypted.
//
// The key is the output of "xpd token signing-key". It must never leave the application's servers.
func SignUnit(key string, expires time.Time, u Unit, otherIDs ...Unit) (string, error) {
	key = strings.TrimSpace(key)
	name, _, ok := strings.Cut(key, ":")
	if !ok { // possibly the server's own token, which must not reach a browser
		return "", errors.New("client: invalid signing key: use the output of xpd token signing-key")
	}
	text := fmt.Appendf(nil, "%s:%d", name, expires.Unix())
	for _, u := range append([]Unit{u}, otherIDs...) {
		if _, err := experiment.AdmitUnit(u.Type, u.ID); err != nil {
			return "", fmt.Errorf("client: sign a user token: %w", err)
		}
		text = fmt.Appendf(text, ":%s:%x", u.Type, u.ID)
	}
	mac := hmac.New(sha256.New, []byte(key))
	mac.Write(text)
	return fmt.Sprintf("%s:%x", text, mac.Sum(nil)), nil
}
