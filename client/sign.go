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

// SignUnit returns a token with which a page asks and reports for u alone, and for more ids
// of the same visitor, each of another type. It expires at the given time, at most 31 days
// ahead. The ids can be read in it.
//
// key is what xpd token signing-key prints. It must stay on the shop's servers.
func SignUnit(key string, expires time.Time, u Unit, more ...Unit) (string, error) {
	key = strings.TrimSpace(key)
	name, _, ok := strings.Cut(key, ":")
	if !ok { // the server's own token, perhaps, which must not get into a page
		return "", errors.New("client: not a signing key: use what xpd token signing-key prints")
	}
	text := fmt.Appendf(nil, "%s:%d", name, expires.Unix())
	for _, u := range append([]Unit{u}, more...) {
		if _, err := experiment.AdmitUnit(u.Type, u.ID); err != nil {
			return "", fmt.Errorf("client: sign a unit: %w", err)
		}
		text = fmt.Appendf(text, ":%s:%x", u.Type, u.ID)
	}
	mac := hmac.New(sha256.New, []byte(key))
	mac.Write(text)
	return fmt.Sprintf("%s:%x", text, mac.Sum(nil)), nil
}
