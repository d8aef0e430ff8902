package access

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"
	"unicode/utf8"
)

// Limits of a token file. The size limit leaves space for MaxTokens lines and for comments.
const (
	MaxTokens = 10_000
	maxFile   = 4 << 20 // bytes
)

const (
	tokenPrefix = "xpd_" // lets secret scanners recognize a leaked token
	hashPrefix  = "sha256:"
)

var tokenName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9@._-]{0,63}$`)

// Entry is one line of a token file:
//
//	NAME ROLE[,ROLE…] sha256:HEX [expires=RFC3339]
type Entry struct {
	Name    string
	Roles   []Role
	Hash    string    // "sha256:" and the token's hash in 64 hexadecimal digits
	Expires time.Time // zero if the token never expires
	Person  string    // the user who owns the token; set only for tokens that are stored in the cluster
}

// Expired reports whether the token has expired at now.
func (e Entry) Expired(now time.Time) bool { return !e.Expires.IsZero() && !now.Before(e.Expires) }

// String formats e as a line of a token file.
func (e Entry) String() string {
	line := e.Name + " " + joinRoles(e.Roles, ",") + " " + e.Hash
	if !e.Expires.IsZero() {
		line += " expires=" + e.Expires.UTC().Format(time.RFC3339)
	}
	return line
}

// NewToken generates a token and the hash that represents it in a token file. Callers show the token once and must not
// store it.
func NewToken() (token, hash string, err error) {
	var secret [32]byte
	if _, err := rand.Read(secret[:]); err != nil {
		return "", "", fmt.Errorf("generate a token: %w", err)
	}
	token = tokenPrefix + base64.RawURLEncoding.EncodeToString(secret[:])
	sum := sha256.Sum256([]byte(token))
	return token, hashPrefix + hex.EncodeToString(sum[:]), nil
}

// Parse parses a token file. It ignores empty lines and lines that start with #. Errors in a line include the line
// number.
func Parse(data []byte) ([]Entry, error) {
	switch {
	case len(data) > maxFile:
		return nil, fmt.Errorf("the file is larger than the limit of %d bytes", maxFile)
	case !utf8.Valid(data):
		return nil, errors.New("the file is not valid UTF-8")
	}
	var entries []Entry
	names, hashes := map[string]int{}, map[string]int{}
	lineNumber := 0
	for line := range bytes.Lines(data) {
		lineNumber++
		e, ok, err := parseLine(string(line))
		switch {
		case err != nil:
			return nil, fmt.Errorf("line %d: %w", lineNumber, err)
		case !ok:
			continue
		case names[e.Name] > 0:
			return nil, fmt.Errorf("line %d: the name %s is already used in line %d: token names identify callers in logs and must be unique", lineNumber, e.Name, names[e.Name])
		case hashes[e.Hash] > 0:
			return nil, fmt.Errorf("line %d: the hash of %s is already used in line %d: a token can have only one name", lineNumber, e.Name, hashes[e.Hash])
		case len(entries) == MaxTokens:
			return nil, fmt.Errorf("line %d: the file has more than %d tokens", lineNumber, MaxTokens)
		}
		names[e.Name], hashes[e.Hash] = lineNumber, lineNumber
		entries = append(entries, e)
	}
	return entries, nil
}

// parseLine parses one line of a token file. It returns ok == false for an empty line or a comment.
func parseLine(line string) (e Entry, ok bool, err error) {
	fields := strings.Fields(line)
	if len(fields) == 0 || strings.HasPrefix(fields[0], "#") {
		return Entry{}, false, nil
	}
	if len(fields) < 3 || len(fields) > 4 {
		return Entry{}, false, errors.New("expected NAME ROLE[,ROLE…] sha256:HEX [expires=TIME]")
	}
	if e.Name, err = ParseName(fields[0]); err != nil {
		return Entry{}, false, err
	}
	if e.Roles, err = ParseRoles(strings.Split(fields[1], ",")); err != nil {
		return Entry{}, false, err
	}
	if e.Hash, err = parseHash(fields[2]); err != nil {
		return Entry{}, false, err
	}
	if len(fields) == 4 {
		if e.Expires, err = parseExpiry(fields[3]); err != nil {
			return Entry{}, false, err
		}
	}
	return e, true, nil
}

// ParseName returns s if it is a valid token name.
func ParseName(s string) (string, error) {
	if !tokenName.MatchString(s) {
		return "", errors.New("a token name must consist of 1 to 64 letters, digits, dots, dashes, underscores or @, and begin with a letter or digit")
	}
	return s, nil
}

// parseHash validates a hash and returns it in lower case. The error omits s, which could be a token that was pasted by
// mistake.
func parseHash(s string) (string, error) {
	digits, ok := strings.CutPrefix(s, hashPrefix)
	if _, err := hex.DecodeString(digits); !ok || err != nil || len(digits) != hex.EncodedLen(sha256.Size) {
		return "", fmt.Errorf("expected the token's hash: %s and %d hexadecimal digits", hashPrefix, hex.EncodedLen(sha256.Size))
	}
	return strings.ToLower(s), nil
}

func parseExpiry(s string) (time.Time, error) {
	text, ok := strings.CutPrefix(s, "expires=")
	if !ok {
		return time.Time{}, errors.New("only expires=TIME may follow the hash")
	}
	at, err := time.Parse(time.RFC3339, text)
	at = at.UTC().Truncate(time.Second)
	// RFC 3339 cannot represent later years, and the zero time means that the token never expires.
	if err != nil || at.Year() < 1970 || at.Year() > 9999 {
		return time.Time{}, errors.New("invalid time after expires=: use the format 2027-01-31T12:00:00Z")
	}
	return at, nil
}
