package access

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// merged is the tokens that count, and what they were worked out from.
type merged struct {
	set

	file   *set
	roster *pgcluster.Roster
}

// Follow has the tokens of a roster count beside those of the file. Call it before t is used.
// roster is asked at every request, and may return nil.
func (t *Tokens) Follow(roster func() *pgcluster.Roster) { t.roster = roster }

func (t *Tokens) agreed() *pgcluster.Roster {
	if t.roster == nil {
		return nil
	}
	return t.roster()
}

// all returns the tokens that count.
func (t *Tokens) all() *set {
	file, roster := t.cur.Load(), t.agreed()
	if roster == nil {
		return file
	}
	m := t.merged.Load()
	if m == nil || m.file != file || m.roster != roster {
		m = &merged{t.merge(file, *roster), file, roster}
		t.merged.Store(m)
	}
	return &m.set
}

// merge leaves out what the roster revokes of the file, and what the file replaces of the roster.
func (t *Tokens) merge(file *set, roster pgcluster.Roster) set {
	var s set
	taken := map[string]bool{} // hashes
	for _, g := range roster.Revoked {
		taken[g.Hash] = true
	}
	for i, e := range file.entries {
		if !taken[e.Hash] {
			s.entries, s.digests = append(s.entries, e), append(s.digests, file.digests[i])
		}
		taken[e.Hash] = true
	}
	replaced := t.replaced(file, roster)
	for _, g := range roster.Tokens {
		sum, err := hex.DecodeString(strings.TrimPrefix(g.Hash, hashPrefix))
		if err == nil && len(sum) == sha256.Size && !taken[g.Hash] && !replaced[g.Hash] {
			taken[g.Hash] = true
			s.entries = append(s.entries, Entry{Name: g.Name, Roles: rolesIn(g.Roles), Hash: g.Hash, Expires: g.Expires, Person: g.Person})
			s.digests = append(s.digests, words([sha256.Size]byte(sum)))
		}
	}
	return s
}

// replaced returns the hashes of the roster's tokens whose name the file has, or has had: to
// take a name out of the file must not let another token of that name in again.
func (t *Tokens) replaced(file *set, roster pgcluster.Roster) map[string]bool {
	names := make(map[string]bool, len(file.entries))
	for _, e := range file.entries {
		names[e.Name] = true
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	now := map[string]bool{}
	for _, g := range roster.Tokens {
		if names[g.Name] || t.shadowed[g.Hash] {
			now[g.Hash] = true
		}
	}
	t.shadowed = now
	return now
}

// WithoutReplaced returns a roster without the tokens whose names the file has taken, and those names.
func (t *Tokens) WithoutReplaced(roster pgcluster.Roster) (pgcluster.Roster, []string) {
	var names []string
	replaced := t.replaced(t.cur.Load(), roster)
	roster.Tokens = slices.DeleteFunc(slices.Clone(roster.Tokens), func(g pgcluster.Admission) bool {
		if replaced[g.Hash] {
			names = append(names, g.Name)
		}
		return replaced[g.Hash]
	})
	return roster, names
}

// Holder returns whose a token is; nobody's, without roles, if it is unknown or has expired.
func (t *Tokens) Holder(token string, now time.Time) Principal {
	if e, ok := t.all().find(digestOf(token)); ok && !e.Expired(now) {
		return Principal{Name: e.Name, Person: e.Person, Roles: e.Roles}
	}
	return Principal{}
}

// PersonRoles returns those of somebody whom p has named. What a node's options say of that name
// goes first, as its token file does.
func (t *Tokens) PersonRoles(p *Proxy, name string) []Role {
	if t == nil {
		return p.rolesOf(name)
	}
	return p.rolesBy(t.agreed(), name)
}

func (p *Proxy) rolesBy(roster *pgcluster.Roster, name string) []Role {
	if roster != nil && !p.names(name) {
		if i := indexOf(roster.People, name); i >= 0 {
			return rolesIn(roster.People[i].Roles)
		}
	}
	if p == nil {
		return nil
	}
	return p.rolesOf(name)
}

// names reports whether the options say apart what somebody may do.
func (p *Proxy) names(name string) bool {
	if p == nil {
		return false
	}
	for other := range p.people {
		if SameName(other, name) {
			return true
		}
	}
	return false
}

func indexOf(grants []pgcluster.Admission, name string) int {
	return slices.IndexFunc(grants, func(g pgcluster.Admission) bool { return SameName(g.Name, name) })
}

// rolesIn takes roles as they are: one that only a later version knows allows nothing here.
func rolesIn(names []string) []Role {
	roles := make([]Role, len(names))
	for i, name := range names {
		roles[i] = Role(name)
	}
	return roles
}

func namesOf(roles []Role) []string {
	names := make([]string, len(roles))
	for i, r := range roles {
		names[i] = string(r)
	}
	return names
}

// Who returns the person behind p, as far as that is known.
func (p Principal) Who() string { return cmp.Or(p.Person, p.Name) }
