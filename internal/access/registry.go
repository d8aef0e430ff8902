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

// merged caches the effective token set, together with its two sources: the token file, and the token registry
// (pgcluster.Roster), which holds the tokens and users that are stored in the cluster.
type merged struct {
	tokenSet

	file     *tokenSet
	registry *pgcluster.Roster
}

// UseRegistry makes t accept the tokens of the cluster's token registry in addition to those of the file. Call it before t
// is used. The function registry is called for every request and may return nil.
func (t *Tokens) UseRegistry(registry func() *pgcluster.Roster) { t.registry = registry }

func (t *Tokens) currentRegistry() *pgcluster.Roster {
	if t.registry == nil {
		return nil
	}
	return t.registry()
}

// effective returns the tokens of the file merged with those of the registry.
func (t *Tokens) effective() *tokenSet {
	file, registry := t.cur.Load(), t.currentRegistry()
	if registry == nil {
		return file
	}
	m := t.merged.Load()
	if m == nil || m.file != file || m.registry != registry {
		m = &merged{t.merge(file, *registry), file, registry}
		t.merged.Store(m)
	}
	return &m.tokenSet
}

// merge combines the file and the registry. It excludes file tokens that the registry has revoked, and registry tokens
// that the file has replaced.
func (t *Tokens) merge(file *tokenSet, registry pgcluster.Roster) tokenSet {
	var s tokenSet
	taken := map[string]bool{} // by hash
	for _, g := range registry.Revoked {
		taken[g.Hash] = true
	}
	for i, e := range file.entries {
		if !taken[e.Hash] {
			s.entries, s.digests = append(s.entries, e), append(s.digests, file.digests[i])
		}
		taken[e.Hash] = true
	}
	replaced := t.findReplaced(file, registry)
	for _, g := range registry.Tokens {
		sum, err := hex.DecodeString(strings.TrimPrefix(g.Hash, hashPrefix))
		if err == nil && len(sum) == sha256.Size && !taken[g.Hash] && !replaced[g.Hash] {
			taken[g.Hash] = true
			s.entries = append(s.entries, Entry{Name: g.Name, Roles: toRoles(g.Roles), Hash: g.Hash, Expires: g.Expires, Person: g.Person})
			s.digests = append(s.digests, toDigest([sha256.Size]byte(sum)))
		}
	}
	return s
}

// findReplaced returns the hashes of the registry tokens whose name is or has been in the file. Replacement is
// remembered, so that removing a name from the file does not reactivate a registry token with that name.
func (t *Tokens) findReplaced(file *tokenSet, registry pgcluster.Roster) map[string]bool {
	names := make(map[string]bool, len(file.entries))
	for _, e := range file.entries {
		names[e.Name] = true
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	replaced := map[string]bool{}
	for _, g := range registry.Tokens {
		if names[g.Name] || t.shadowed[g.Hash] {
			replaced[g.Hash] = true
		}
	}
	t.shadowed = replaced
	return replaced
}

// WithoutReplaced returns a copy of the registry without the tokens that a file token of the same name has replaced. It
// also returns their names.
func (t *Tokens) WithoutReplaced(registry pgcluster.Roster) (pgcluster.Roster, []string) {
	var names []string
	replaced := t.findReplaced(t.cur.Load(), registry)
	registry.Tokens = slices.DeleteFunc(slices.Clone(registry.Tokens), func(g pgcluster.Admission) bool {
		if replaced[g.Hash] {
			names = append(names, g.Name)
		}
		return replaced[g.Hash]
	})
	return registry, names
}

// Lookup returns the caller that a token identifies, or the zero Principal if the token is unknown or has expired.
func (t *Tokens) Lookup(token string, now time.Time) Principal {
	if e, ok := t.effective().find(digestOf(token)); ok && !e.Expired(now) {
		return Principal{Name: e.Name, Person: e.Person, Roles: e.Roles}
	}
	return Principal{}
}

// UserRoles returns the roles of a user who has signed in through p. Roles that the node's flags give to that name
// take precedence over the registry, as the token file does.
func (t *Tokens) UserRoles(p *Proxy, name string) []Role {
	if t == nil {
		return p.rolesOf(name)
	}
	return p.effectiveRoles(t.currentRegistry(), name)
}

// effectiveRoles returns a user's roles from the first source that has them: the flags for that user, the registry, or
// the default roles. Both p and registry may be nil.
func (p *Proxy) effectiveRoles(registry *pgcluster.Roster, name string) []Role {
	if roles, ok := registeredRoles(registry, name); ok && !p.configuresUser(name) {
		return roles
	}
	if p == nil {
		return nil
	}
	return p.rolesOf(name)
}

// registeredRoles returns the roles that the registry, which may be nil, stores for a user.
func registeredRoles(registry *pgcluster.Roster, name string) (roles []Role, ok bool) {
	if registry != nil {
		if i := indexOf(registry.People, name); i >= 0 {
			return toRoles(registry.People[i].Roles), true
		}
	}
	return nil, false
}

// configuresUser reports whether the node's flags give individual roles to the user.
func (p *Proxy) configuresUser(name string) bool {
	if p == nil {
		return false
	}
	for other := range p.userRoles {
		if SameName(other, name) {
			return true
		}
	}
	return false
}

// indexOf returns the index of the token or user with the given name, ignoring case, or -1.
func indexOf(grants []pgcluster.Admission, name string) int {
	return slices.IndexFunc(grants, func(g pgcluster.Admission) bool { return SameName(g.Name, name) })
}

// toRoles converts names without validating them. A role that only a later version knows grants nothing.
func toRoles(names []string) []Role {
	roles := make([]Role, len(names))
	for i, name := range names {
		roles[i] = Role(name)
	}
	return roles
}

func roleNames(roles []Role) []string {
	names := make([]string, len(roles))
	for i, r := range roles {
		names[i] = string(r)
	}
	return names
}

// UserName returns the name of the user behind p if it is known, and otherwise p.Name.
func (p Principal) UserName() string { return cmp.Or(p.Person, p.Name) }
