package session

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"slices"

	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/atomicfile"
)

// maxPerToken limits the number of sign-outs that are kept for one token.
const maxPerToken = 64

// signOuts maps a token's hash to the start times of its ended sessions, in Unix nanoseconds and ascending order. Once a
// list has maxPerToken entries, all sessions of that token that started before the first entry count as ended too. Dropping
// the oldest entry therefore revives no session, and no user can evict another user's sign-outs. For an
// OpenID Connect user, the account and name take the place of the token.
type signOuts map[string][]int64

// hashToken returns an identifier for a token that does not reveal the token.
func hashToken(token string) string {
	sum := sha256.Sum256([]byte(token))
	return hex.EncodeToString(sum[:16])
}

// isEnded reports whether the session of token that started at began, in Unix nanoseconds, was signed out.
func (s signOuts) isEnded(token string, began int64) bool {
	list := s[hashToken(token)]
	return slices.Contains(list, began) || len(list) == maxPerToken && began < list[0]
}

// union merges two sets of sign-outs and drops the sessions that started at or before cutoff. The result does not depend
// on the order in which nodes learn of sign-outs.
func union(a, b signOuts, cutoff int64) signOuts {
	merged := signOuts{}
	for _, from := range []signOuts{a, b} {
		for id, more := range from {
			list := slices.DeleteFunc(slices.Concat(merged[id], more), func(began int64) bool { return began <= cutoff })
			slices.Sort(list)
			if list = slices.Compact(list); len(list) > 0 {
				merged[id] = list[max(0, len(list)-maxPerToken):]
			}
		}
	}
	return merged
}

func (s *Store) current() signOuts {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.ended
}

func (s *Store) add(more signOuts) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended = union(s.ended, more, s.expiryCutoff())
}

// record is the JSON format of sign-outs and sign-ins, on disk and between nodes.
type record struct {
	Ended signOuts `json:"ended"` // The start times of ended sessions in Unix nanoseconds, by token hash.
	// The latest sign-ins of OpenID Connect users. A request has only a new sign-in. A response has all sign-ins if the
	// request's hash differs from the responding node's hash.
	SignIns     []access.SignIn `json:"sign_ins,omitempty"`
	SignInsHash string          `json:"sign_ins_hash,omitempty"` // In a request, the hash of all sign-ins that the sender knows.
}

func (r record) encode() []byte {
	text, _ := json.Marshal(r) // strings and numbers can always be encoded
	return text
}

// addEncoded merges text, a record in JSON, into the store, and returns the record. It does not write the file.
func (s *Store) addEncoded(text []byte) (record, error) {
	var r record
	if err := json.Unmarshal(text, &r); err != nil {
		return r, err
	}
	s.add(r.Ended)
	s.addSignIns(r.SignIns...)
	return r, nil
}

// load reads the file of sign-outs. It only logs errors, because the console must not prevent a node from starting.
func (s *Store) load(ctx context.Context) {
	text, err := os.ReadFile(s.o.File)
	if err == nil {
		_, err = s.addEncoded(text)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.o.Logger.WarnContext(ctx, "failed to read the file of console sign-outs, will fetch them from the other nodes", "file", s.o.File, "error", err)
	}
	s.saved, s.savedSignIns = s.ended, s.signIns.hash
}

// save writes the file if it is out of date.
func (s *Store) save(ctx context.Context) {
	s.saving.Lock()
	defer s.saving.Unlock()
	ended, signIns := s.current(), s.currentSignIns()
	if maps.EqualFunc(ended, s.saved, slices.Equal) && signIns.hash == s.savedSignIns {
		return
	}
	if err := atomicfile.Replace(s.o.File, record{Ended: ended, SignIns: signIns.list()}.encode(), 0o600); err != nil {
		s.o.Logger.WarnContext(ctx, "failed to save console sign-outs, will retry", "error", err)
		return
	}
	s.saved, s.savedSignIns = ended, signIns.hash
}
