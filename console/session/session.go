// Package session implements console sessions that are valid on every node of a cluster.
//
// A session is a token and the sign-in time, encrypted with a key that all nodes share. Sessions therefore need no
// server-side storage. The API does not accept a session as a token, and a session grants only the rights that its
// token currently has.
//
// Only sign-outs are stored. Each node keeps all sign-outs in a file and exchanges them with its peers. This works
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

// Options configures a Store. All fields are required, except that Exchange may be nil if there are no peers.
type Options struct {
	Secret pgcluster.Secret
	File   string                    // the file that stores the sign-outs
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

	mu    sync.Mutex
	ended signOuts // copied on write

	saving sync.Mutex // separate from mu, so that a hung disk does not block pages
	saved  signOuts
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
func (s *Store) Begin(token string) string {
	plain := binary.AppendVarint(nil, s.o.Now().UnixNano())
	return base64.RawURLEncoding.EncodeToString(s.aead.Seal(nil, nil, append(plain, token...), nil)) //nolint:gosec // the AEAD generates a random nonce
}

// Token returns the token of a session, or "" if the session is invalid, expired or signed out.
func (s *Store) Token(ctx context.Context, session string) string {
	token, began := s.decrypt(session)
	if token == "" {
		return ""
	}
	select {
	case <-s.caughtUp:
	case <-ctx.Done():
		return ""
	}
	if s.current().isEnded(token, began) {
		return ""
	}
	return token
}

// End signs a session out. When End returns, all reachable nodes know of the sign-out. The other nodes learn of it when
// they return.
func (s *Store) End(ctx context.Context, session string) {
	token, began := s.decrypt(session)
	if token == "" || s.current().isEnded(token, began) {
		return
	}
	s.add(signOuts{hashToken(token): {began}})
	s.exchange(context.WithoutCancel(ctx)) // continue even if the browser disconnects
}

// decrypt returns a session's token and start time. The token is empty if the session is forged or expired.
func (s *Store) decrypt(session string) (token string, began int64) {
	sealed, err := base64.RawURLEncoding.DecodeString(session)
	if err != nil {
		return "", 0
	}
	plain, err := s.aead.Open(nil, nil, sealed, nil)
	began, n := binary.Varint(plain)
	if err != nil || began <= s.expiryCutoff() {
		return "", 0
	}
	return string(plain[n:]), began
}

// expiryCutoff returns the time, in Unix nanoseconds, at or before which a session must have started to be expired now.
func (s *Store) expiryCutoff() int64 { return s.o.Now().Add(-Lifetime).UnixNano() }
