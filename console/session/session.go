// Package session implements console sessions that are valid on every node of a cluster.
//
// A session is a token and the sign-in time, encrypted with a key that all nodes share. Such sessions need no
// server-side storage. The API does not accept a session as a token, and a session grants only the rights that its
// token currently has.
//
// The session of an OpenID Connect user holds the user's name instead of a token. The user's groups are those of the
// user's latest sign-in, so the cookie's size does not depend on the number of groups.
//
// Only sign-outs and these latest sign-ins are stored. Each node keeps them in a file and exchanges them with its peers. This works
// without PostgreSQL and without a Raft majority, which are unavailable when a DBA needs the console most. Storing
// sign-outs in Raft would also be unsafe, because a Raft leader that runs an older xpd without sign-outs would drop them.
//
// The package's names are for xpd's own use and may change. See docs/reference/compatibility.md.
package session

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Lifetime is how long a session lasts at most.
const Lifetime = 12 * time.Hour

// AttemptLifetime is how long a user may take to sign in at an OpenID Connect provider.
const AttemptLifetime = 15 * time.Minute

// purpose is authenticated with each encrypted value, so that one kind of value is never accepted as another.
type purpose string

const (
	purposeToken   purpose = "" // empty, as in the releases that know only this purpose
	purposeUser    purpose = "user"
	purposeAttempt purpose = "attempt"
)

// Options configures a Store. All fields are required, except that Exchange may be nil if there are no peers.
type Options struct {
	Secret pgcluster.Secret
	File   string                    // the file that stores the sign-outs and sign-ins
	Peers  func() []pgcluster.Member // the other nodes
	// Exchange posts JSON to Path on a peer and returns the response body.
	Exchange func(ctx context.Context, peer pgcluster.Member, body []byte) ([]byte, error)
	Now      func() time.Time
	Logger   *slog.Logger
}

// Store creates, validates and ends sessions. It is safe for concurrent use.
type Store struct {
	o        Options
	aead     cipher.AEAD
	caughtUp chan struct{} // closed after the first exchange with the peers

	mu      sync.Mutex
	ended   signOuts // copied on write
	signIns signIns

	saving       sync.Mutex // separate from mu, so that a hung disk does not block pages
	saved        signOuts
	savedSignIns string // the hash of the sign-ins in the file
}

// Open returns a Store. The caller must call Run, because Token blocks until the first exchange with the peers.
func Open(ctx context.Context, o Options) (*Store, error) {
	key := sha256.Sum256([]byte(o.Secret.Password("console session")))
	block, err := aes.NewCipher(key[:])
	if err != nil {
		return nil, fmt.Errorf("cannot create the cipher for console sessions: %w", err)
	}
	s := &Store{o: o, caughtUp: make(chan struct{}), ended: signOuts{}}
	if s.aead, err = cipher.NewGCMWithRandomNonce(block); err != nil {
		return nil, fmt.Errorf("cannot create the cipher for console sessions: %w", err)
	}
	s.load(ctx)
	return s, nil
}

// Begin returns a new session for a token that the caller has validated.
func (s *Store) Begin(token string) string { return s.seal(purposeToken, token, s.o.Now()) }

// Token returns the token of a session, or "" if the session is invalid, expired or signed out, or has no token.
func (s *Store) Token(ctx context.Context, session string) string {
	token, _ := s.openSession(ctx, purposeToken, session)
	return token
}

// openSession returns a session's content and start time. The content is empty if the session is invalid, expired or
// signed out.
func (s *Store) openSession(ctx context.Context, p purpose, session string) (content string, began int64) {
	content, began = s.decrypt(p, session, Lifetime)
	if content == "" {
		return "", 0
	}
	select {
	case <-s.caughtUp:
	case <-ctx.Done():
		return "", 0
	}
	if s.current().isEnded(content, began) {
		return "", 0
	}
	return content, began
}

// End signs a session out. When End returns, all reachable nodes know of the sign-out. The other nodes learn of it when
// they return.
func (s *Store) End(ctx context.Context, session string) {
	content, began := s.decrypt(purposeToken, session, Lifetime)
	if content == "" {
		content, began = s.decrypt(purposeUser, session, Lifetime)
	}
	if content == "" || s.current().isEnded(content, began) {
		return
	}
	s.add(signOuts{hashToken(content): {began}})
	s.exchange(context.WithoutCancel(ctx)) // continue even if the browser disconnects
}

// seal encrypts content and its creation time.
func (s *Store) seal(p purpose, content string, at time.Time) string {
	plain := binary.AppendVarint(nil, at.UnixNano())
	return base64.RawURLEncoding.EncodeToString(s.aead.Seal(nil, nil, append(plain, content...), []byte(p))) //nolint:gosec // the AEAD generates a random nonce
}

// decrypt returns the content that seal encrypted, and its creation time in Unix nanoseconds. The content is empty if text
// is forged, has another purpose or has reached maxAge.
func (s *Store) decrypt(p purpose, text string, maxAge time.Duration) (content string, created int64) {
	sealed, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil {
		return "", 0
	}
	plain, err := s.aead.Open(nil, nil, sealed, []byte(p))
	created, n := binary.Varint(plain)
	if err != nil || created <= s.o.Now().Add(-maxAge).UnixNano() {
		return "", 0
	}
	return string(plain[n:]), created
}

// expiryCutoff returns the time, in Unix nanoseconds, at or before which a session must have started to be expired now.
func (s *Store) expiryCutoff() int64 { return s.o.Now().Add(-Lifetime).UnixNano() }
