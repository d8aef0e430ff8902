package pgcluster

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
)

// Secret is the shared secret of a cluster's nodes. All passwords are derived from it, so the nodes never store or
// transmit a password to agree on it.
type Secret []byte

// minSecret is the minimum length of a secret, in bytes.
const minSecret = 32

// ParseSecret trims surrounding white space and requires at least 32 bytes.
func ParseSecret(b []byte) (Secret, error) {
	s := bytes.TrimSpace(b)
	if len(s) < minSecret {
		return nil, fmt.Errorf("the secret has %d bytes, but needs at least %d: generate a secret with openssl rand -base64 48", len(s), minSecret)
	}
	return Secret(s), nil
}

// The purposes for which Secret.Password derives a password.
const (
	PasswordAdmin       = "admin"       // the PostgreSQL superuser
	PasswordReplication = "replication" // the replication role that standbys use
	PasswordService     = "service"     // the role that xpd and its DSN connect as
	PasswordNode        = "node"        // between the nodes' HTTP listeners
)

// Password derives the password of one purpose: HMAC-SHA256, in hexadecimal.
func (s Secret) Password(purpose string) string {
	mac := hmac.New(sha256.New, s)
	mac.Write([]byte("xpd " + purpose))
	return hex.EncodeToString(mac.Sum(nil))
}
