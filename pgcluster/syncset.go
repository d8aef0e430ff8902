package pgcluster

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// SyncSet is a synchronous replication rule: a commit is acknowledged once K of Members have flushed it. With K = 0,
// the primary waits for no standby.
//
//openapi:name SyncRule
type SyncSet struct {
	Members []NodeID `json:"members"` // The candidate standbys, sorted and distinct. The primary is never a member.
	K       int      `json:"k"`       // The number of members that must flush a commit.
}

// Names returns the value of synchronous_standby_names: ANY k (a, b), or empty
// for K = 0.
func (s SyncSet) Names() string {
	if s.K == 0 {
		return ""
	}
	names := make([]string, len(s.Members))
	for i, m := range s.Members {
		names[i] = string(m)
		if !m.Plain() || m == "any" || m == "first" { // both words are keywords in this setting
			names[i] = `"` + names[i] + `"`
		}
	}
	return fmt.Sprintf("ANY %d (%s)", s.K, strings.Join(names, ", "))
}

// ParseSyncSet is the inverse of Names. It returns false for a value that Names would not produce.
func ParseSyncSet(names string) (SyncSet, bool) {
	if names == "" {
		return SyncSet{}, true
	}
	var s SyncSet
	rest, found := strings.CutPrefix(names, "ANY ")
	number, list, hasList := strings.Cut(rest, " (")
	list, closed := strings.CutSuffix(list, ")")
	k, err := strconv.Atoi(number)
	if !found || !hasList || !closed || err != nil {
		return SyncSet{}, false
	}
	s.K = k
	for name := range strings.SplitSeq(list, ", ") {
		s.Members = append(s.Members, NodeID(strings.Trim(name, `"`)))
	}
	return s, s.Names() == names
}

// Quorum returns n - k + 1, the number of members that a failover must detach from the old primary. That many members
// include one that has every acknowledged commit, and leave fewer than K members to acknowledge new commits. For K = 0
// the result exceeds the number of members, so only the primary itself qualifies.
func (s SyncSet) Quorum() int {
	return len(s.Members) - s.K + 1
}

// Has reports whether id is a member.
func (s SyncSet) Has(id NodeID) bool { return slices.Contains(s.Members, id) }

// With returns the set with id added.
func (s SyncSet) With(id NodeID) SyncSet {
	if s.Has(id) {
		return s
	}
	m := append(slices.Clone(s.Members), id)
	slices.Sort(m)
	return SyncSet{Members: m, K: s.K}
}

// Without returns the set with id removed.
func (s SyncSet) Without(id NodeID) SyncSet {
	m := slices.DeleteFunc(slices.Clone(s.Members), func(o NodeID) bool { return o == id })
	return SyncSet{Members: m, K: s.K}
}

// Equal reports whether both rules are the same.
func (s SyncSet) Equal(o SyncSet) bool { return s.K == o.K && slices.Equal(s.Members, o.Members) }

// Contains reports whether every member of o is a member of s.
func (s SyncSet) Contains(o SyncSet) bool {
	return !slices.ContainsFunc(o.Members, func(id NodeID) bool { return !s.Has(id) })
}

// String returns the names, or "none".
func (s SyncSet) String() string {
	if s.K == 0 {
		return "none"
	}
	return s.Names()
}
