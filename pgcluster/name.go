package pgcluster

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// NodeID names a host of the cluster for good; a name is never used again for
// another host. It is also the node's application_name in PostgreSQL.
type NodeID string

var nodeID = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_-]{0,30}$`)

// ParseNodeID accepts letters, digits, hyphens and underscores, starting with
// a letter, at most 31 characters.
func ParseNodeID(s string) (NodeID, error) {
	if !nodeID.MatchString(s) {
		return "", fmt.Errorf("node name %q: want a letter, then up to 30 letters, digits, hyphens or underscores", s)
	}
	return NodeID(s), nil
}

// Like reports whether PostgreSQL takes both for one standby: it ignores case when it
// counts acknowledgements. No two such names are in one cluster.
func (id NodeID) Like(other NodeID) bool { return strings.EqualFold(string(id), string(other)) }

// Plain reports whether id has neither capitals nor hyphens, so that PostgreSQL takes it
// as it is wherever a name goes.
func (id NodeID) Plain() bool { return id.folded() == string(id) }

func (id NodeID) folded() string { return strings.ReplaceAll(strings.ToLower(string(id)), "-", "_") }

// inSlot returns id in the letters that slots may have. A name that is not plain is folded,
// behind a number with a bit for each place that has changed: DB-1 is 7_db_1. No name begins
// with a digit, so no two nodes get the same.
func (id NodeID) inSlot() string {
	if id.Plain() {
		return string(id)
	}
	folded, changed := id.folded(), uint64(0)
	for i := range min(len(id), len(folded)) {
		if id[i] != folded[i] {
			changed |= 1 << i
		}
	}
	return fmt.Sprintf("%d_%s", changed, folded)
}

// nodeInSlot undoes inSlot.
func nodeInSlot(s string) NodeID {
	number, folded, _ := strings.Cut(s, "_")
	changed, err := strconv.ParseUint(number, 10, 32)
	if err != nil {
		return NodeID(s)
	}
	var id strings.Builder
	for i, c := range folded {
		switch {
		case changed>>i&1 == 0:
			id.WriteRune(c)
		case c == '_':
			id.WriteByte('-')
		default:
			id.WriteString(strings.ToUpper(string(c)))
		}
	}
	return NodeID(id.String())
}
