package pgcluster

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// NodeID is the permanent name of a node, and is never reused for another host. It is also the node's application_name
// in PostgreSQL.
type NodeID string

var nodeID = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_-]{0,30}$`)

// ParseNodeID accepts letters, digits, hyphens and underscores, starting with
// a letter, at most 31 characters.
func ParseNodeID(s string) (NodeID, error) {
	if !nodeID.MatchString(s) {
		return "", fmt.Errorf("invalid node name %q: expected a letter, followed by up to 30 letters, digits, hyphens or underscores", s)
	}
	return NodeID(s), nil
}

// Like reports whether PostgreSQL treats both names as the same standby, because it ignores case when it counts
// acknowledgements. A cluster never has two such names.
func (id NodeID) Like(other NodeID) bool { return strings.EqualFold(string(id), string(other)) }

// Plain reports whether id has neither capitals nor hyphens, so that PostgreSQL accepts it everywhere without quoting
// or encoding.
func (id NodeID) Plain() bool { return id.folded() == string(id) }

// folded returns id in lower case, with underscores in place of hyphens.
func (id NodeID) folded() string { return strings.ReplaceAll(strings.ToLower(string(id)), "-", "_") }

// encodeForSlot encodes id with the characters that replication slot names allow. A name that is not plain is folded,
// and prefixed with a bit mask of the changed positions: DB-1 becomes 7_db_1. No node name begins with a digit, so the
// encoding is unique.
func (id NodeID) encodeForSlot() string {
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

// decodeSlotNode is the inverse of encodeForSlot.
func decodeSlotNode(s string) NodeID {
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
