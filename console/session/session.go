// Package session keeps people signed in to the console, on every node of a cluster.
//
// A session is a token and the time of the sign-in, encrypted with a key that all nodes have. So it
// is stored nowhere, the API does not take it, and it is worth no more than its token is at the moment.
//
// Only sign-outs are stored: each node has all of them in a file, and nodes exchange what they
// have. That needs neither PostgreSQL nor a majority in Raft, which are down when a DBA needs the
// console most, and nodes of an older version can lose nothing of it.
//
// Its names are for xpd's own use and may change: see docs/compatibility.md.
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

// Options is what a Store is made of. All are required, but Exchange only where there are peers.
type Options struct {
	Secret pgcluster.Secret
	File   string                    // of the sign-outs
	Peers  func() []pgcluster.Member // the other nodes
	// Exchange posts JSON to Path at a peer, and returns its answer.
	Exchange func(ctx context.Context, peer pgcluster.Member, body []byte) ([]byte, error)
	Now      func() time.Time
	Logger   *slog.Logger
}

// Store begins, checks and ends sessions. It is safe for concurrent use.
type Store struct {
	o        Options
	aead     cipher.AEAD
	caughtUp chan struct{} // closed once the peers were asked what this node has missed

	mu    sync.Mutex
	ended signOuts // replaced, never changed in place

	saving sync.Mutex // apart from mu: a disk that hangs must not hold up pages
	saved  signOuts
}

// Open returns a Store, which needs Run to run.
func Open(ctx context.Context, o Options) (*Store, error) {
	key := sha256.Sum256([]byte(o.Secret.Password("console session")))
	block, err := aes.NewCipher(key[:])
	if err != nil {
		return nil, fmt.Errorf("key of sessions: %w", err)
	}
	s := &Store{o: o, caughtUp: make(chan struct{}), ended: signOuts{}}
	if s.aead, err = cipher.NewGCMWithRandomNonce(block); err != nil {
		return nil, fmt.Errorf("key of sessions: %w", err)
	}
	s.load(ctx)
	return s, nil
}

// Begin returns a new session for a token, which the caller has found in the token file.
func (s *Store) Begin(token string) string {
	plain := binary.AppendVarint(nil, s.o.Now().UnixNano())
	return base64.RawURLEncoding.EncodeToString(s.aead.Seal(nil, nil, append(plain, token...), nil)) //nolint:gosec // it draws the nonce itself
}

// Token returns the token of a session, or "" if that is none or has ended.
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
	if s.current().has(token, began) {
		return ""
	}
	return token
}

// End ends a session. When it returns, all nodes that answer know; the others will when they are back.
func (s *Store) End(ctx context.Context, session string) {
	token, began := s.decrypt(session)
	if token == "" || s.current().has(token, began) {
		return
	}
	s.add(signOuts{idOf(token): {began}})
	s.exchange(context.WithoutCancel(ctx)) // also if the browser does not wait
}

// decrypt returns no token for what is forged or has expired.
func (s *Store) decrypt(session string) (token string, began int64) {
	sealed, err := base64.RawURLEncoding.DecodeString(session)
	if err != nil {
		return "", 0
	}
	plain, err := s.aead.Open(nil, nil, sealed, nil)
	began, n := binary.Varint(plain)
	if err != nil || began <= s.expired() {
		return "", 0
	}
	return string(plain[n:]), began
}

// expired is the latest beginning of a session that has expired.
func (s *Store) expired() int64 { return s.o.Now().Add(-Lifetime).UnixNano() }
