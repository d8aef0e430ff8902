package session

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/internal/access"
)

// A user's latest sign-in is kept for signInRetention. Beyond maxUsers, the oldest sign-ins are dropped.
const (
	signInRetention = 30 * 24 * time.Hour
	maxUsers        = 10_000
)

// signIns holds the latest sign-in of each OpenID Connect user. It is never modified in place.
type signIns struct {
	byName map[string]access.SignIn // by access.NameKey
	oldest time.Time
	hash   string // equal on nodes that know the same sign-ins; empty if there are none
}

// merge adds sign-ins, and drops those at or before cutoff. The result does not depend on the order in which nodes learn
// of sign-ins.
func (s signIns) merge(more []access.SignIn, cutoff time.Time) signIns {
	if len(more) == 0 && (len(s.byName) == 0 || s.oldest.After(cutoff)) {
		return s
	}
	all := slices.AppendSeq(slices.Clone(more), maps.Values(s.byName))
	slices.SortFunc(all, func(a, b access.SignIn) int { // newest first
		if order := b.At.Compare(a.At); order != 0 {
			return order
		}
		return strings.Compare(a.Name, b.Name)
	})
	merged, hash := signIns{byName: map[string]access.SignIn{}}, sha256.New()
	for _, signIn := range all {
		key := access.NameKey(signIn.Name)
		if _, known := merged.byName[key]; !known && signIn.At.After(cutoff) && len(merged.byName) < maxUsers {
			merged.byName[key], merged.oldest = signIn, signIn.At
			fmt.Fprintln(hash, signIn.Name, signIn.At.UnixNano())
		}
	}
	if len(merged.byName) > 0 {
		merged.hash = fmt.Sprintf("%x", hash.Sum(nil)[:16])
	}
	return merged
}

// list returns the sign-ins, sorted by name.
func (s signIns) list() []access.SignIn {
	var list []access.SignIn
	for _, key := range slices.Sorted(maps.Keys(s.byName)) {
		list = append(list, s.byName[key])
	}
	return list
}

func (s *Store) currentSignIns() signIns {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.signIns
}

func (s *Store) addSignIns(more ...access.SignIn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.signIns = s.signIns.merge(more, s.o.Now().Add(-signInRetention))
}

// LatestSignIn implements [access.SignInLog].
func (s *Store) LatestSignIn(name string) (access.SignIn, bool) {
	signIn, ok := s.currentSignIns().byName[access.NameKey(name)]
	return signIn, ok
}

// LatestSignIns implements [access.SignInLog].
func (s *Store) LatestSignIns() []access.SignIn { return s.currentSignIns().list() }

// BeginUser records a sign-in that the caller has verified, sends it to all reachable nodes, and returns a new session
// for the user. It sets the sign-in's time. The sign-in's groups also apply to the user's earlier sessions.
func (s *Store) BeginUser(ctx context.Context, signIn access.SignIn) string {
	began := s.o.Now()
	signIn.At = began.UTC()
	if previous, ok := s.LatestSignIn(signIn.Name); ok && !signIn.At.After(previous.At) { // another node's clock is ahead
		signIn.At = previous.At.Add(time.Nanosecond)
	}
	s.addSignIns(signIn)
	s.exchange(context.WithoutCancel(ctx), signIn)
	return s.seal(purposeUser, signIn.Account+"\n"+signIn.Name, began)
}

// User returns the latest sign-in of a session's user. The result ok is false if the session is invalid, expired or
// signed out, if it is a token's session, or if another account has since signed in under the same name.
func (s *Store) User(ctx context.Context, session string) (latest access.SignIn, ok bool) {
	content, began := s.openSession(ctx, purposeUser, session)
	account, name, ok := strings.Cut(content, "\n")
	if !ok {
		return access.SignIn{}, false
	}
	if latest, _ = s.LatestSignIn(name); latest.At.Before(time.Unix(0, began)) { // this node has missed the sign-in
		s.exchange(ctx)
		latest, _ = s.LatestSignIn(name)
	}
	if latest.At.Before(time.Unix(0, began)) || latest.Account != account {
		return access.SignIn{}, false
	}
	return latest, true
}

// SealAttempt encrypts the state of an unfinished sign-in, so that the browser can store it and any node can finish the
// sign-in.
func (s *Store) SealAttempt(state string) string { return s.seal(purposeAttempt, state, s.o.Now()) }

// OpenAttempt returns the state that SealAttempt encrypted, or "" if sealed is forged or older than AttemptLifetime.
func (s *Store) OpenAttempt(sealed string) string {
	state, _ := s.decrypt(purposeAttempt, sealed, AttemptLifetime)
	return state
}
