// Package scram creates and checks the SCRAM-SHA-256 verifiers that PostgreSQL stores instead of passwords.
package scram

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode"
)

// NewVerifier returns a verifier with a random salt. The password must be ASCII, because drivers differ in how they
// normalize other characters.
func NewVerifier(password string) (string, error) {
	if strings.ContainsFunc(password, func(c rune) bool { return c > unicode.MaxASCII }) {
		return "", errors.New("the password has characters outside ASCII: choose another password")
	}
	const iterations = 4096 // PostgreSQL's default
	salt := make([]byte, 16)
	_, _ = rand.Read(salt) // Read never fails.
	salted, err := pbkdf2.Key(sha256.New, password, salt, iterations, sha256.Size)
	if err != nil {
		return "", err
	}
	stored, encode := sha256.Sum256(deriveKey(salted, "Client Key")), base64.StdEncoding.EncodeToString
	return fmt.Sprintf("SCRAM-SHA-256$%d:%s$%s:%s", iterations, encode(salt), encode(stored[:]), encode(deriveKey(salted, "Server Key"))), nil
}

func deriveKey(salted []byte, name string) []byte {
	mac := hmac.New(sha256.New, salted)
	mac.Write([]byte(name))
	return mac.Sum(nil)
}

// Matches reports whether an ASCII password matches a SCRAM verifier in the format of RFC 5803:
// SCRAM-SHA-256$ITERATIONS:SALT$STORED:SERVER.
func Matches(verifier, password string) bool {
	rest, ok := strings.CutPrefix(verifier, "SCRAM-SHA-256$")
	params, keys, found := strings.Cut(rest, "$")
	rounds, salt64, _ := strings.Cut(params, ":")
	stored64, _, _ := strings.Cut(keys, ":")
	iterations, err := strconv.Atoi(rounds)
	salt, saltErr := base64.StdEncoding.DecodeString(salt64)
	stored, storedErr := base64.StdEncoding.DecodeString(stored64)
	wellFormed := ok && found && err == nil && saltErr == nil && storedErr == nil
	if !wellFormed || iterations < 1 || iterations > 1<<20 { // the upper limit bounds the CPU time of the check
		return false
	}
	salted, err := pbkdf2.Key(sha256.New, password, salt, iterations, sha256.Size)
	if err != nil {
		return false
	}
	key := sha256.Sum256(deriveKey(salted, "Client Key"))
	return hmac.Equal(key[:], stored)
}
