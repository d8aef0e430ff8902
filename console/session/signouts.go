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

	"github.com/xpd-platform/xpd/internal/atomicfile"
)

// maxPerToken bounds the sign-outs that are kept of one token.
const maxPerToken = 64

// signOuts lists, by token, when the sessions began that were ended: in Unix nanoseconds, ascending.
// A full list also ends all sessions of its token that began earlier. So dropping the oldest entry
// revives no session, and nobody can crowd out the sign-outs of others.
type signOuts map[string][]int64

// idOf names a token without giving it away.
func idOf(token string) string {
	sum := sha256.Sum256([]byte(token))
	return hex.EncodeToString(sum[:16])
}

func (s signOuts) has(token string, began int64) bool {
	list := s[idOf(token)]
	return slices.Contains(list, began) || len(list) == maxPerToken && began < list[0]
}

// union leaves out sessions that have expired. Its result is the same in whatever order nodes
// hear of sign-outs.
func union(a, b signOuts, expired int64) signOuts {
	all := signOuts{}
	for _, from := range []signOuts{a, b} {
		for id, more := range from {
			list := slices.DeleteFunc(slices.Concat(all[id], more), func(began int64) bool { return began <= expired })
			slices.Sort(list)
			if list = slices.Compact(list); len(list) > 0 {
				all[id] = list[max(0, len(list)-maxPerToken):]
			}
		}
	}
	return all
}

func (s *Store) current() signOuts {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.ended
}

func (s *Store) add(more signOuts) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended = union(s.ended, more, s.expired())
}

// record is the form of sign-outs in the file and between nodes.
type record struct {
	Ended signOuts `json:"ended"`
}

func (s signOuts) encode() []byte {
	text, _ := json.Marshal(record{s}) // texts and numbers: cannot fail
	return text
}

func (s *Store) addEncoded(text []byte) error {
	var r record
	if err := json.Unmarshal(text, &r); err != nil {
		return err
	}
	s.add(r.Ended)
	return nil
}

// load does not fail: the console is no reason to keep a node from starting.
func (s *Store) load(ctx context.Context) {
	text, err := os.ReadFile(s.o.File)
	if err == nil {
		err = s.addEncoded(text)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.o.Logger.WarnContext(ctx, "sign-outs of the console not read, will get them from the other nodes", "file", s.o.File, "error", err)
	}
	s.saved = s.ended
}

// save writes the file if it is out of date.
func (s *Store) save(ctx context.Context) {
	s.saving.Lock()
	defer s.saving.Unlock()
	ended := s.current()
	if maps.EqualFunc(ended, s.saved, slices.Equal) {
		return
	}
	if err := atomicfile.Replace(s.o.File, ended.encode(), 0o600); err != nil {
		s.o.Logger.WarnContext(ctx, "sign-outs of the console not saved, will retry", "error", err)
		return
	}
	s.saved = ended
}
