package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Lineage reads the history file of a timeline, and returns the timeline switches that lead to that timeline. If the file
// does not exist yet, the lineage is empty, as for timeline 1.
func (d Dir) Lineage(t pgcluster.Timeline) (pgcluster.Lineage, error) {
	if t <= 1 {
		return nil, nil
	}
	b, err := d.Owner.ReadFile(d.file(fmt.Sprintf("%08X.history", t)))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read timeline history: %w", err)
	}
	return parseHistory(t, string(b))
}

// parseHistory reads lines of "parent, tab, LSN, tab, reason".
func parseHistory(t pgcluster.Timeline, content string) (pgcluster.Lineage, error) {
	var l pgcluster.Lineage
	for line := range strings.Lines(content) {
		fields := strings.Fields(line)
		if len(fields) == 0 || strings.HasPrefix(fields[0], "#") {
			continue
		}
		if len(fields) < 2 {
			return nil, fmt.Errorf("timeline history %d: invalid line %q", t, line)
		}
		parent, err := ParseTimeline(fields[0], 10)
		if err != nil {
			return nil, fmt.Errorf("timeline history %d: %w", t, err)
		}
		at, err := pgcluster.ParseLSN(fields[1])
		if err != nil {
			return nil, fmt.Errorf("timeline history %d: %w", t, err)
		}
		if len(l) > 0 {
			l[len(l)-1].Child = parent
		}
		l = append(l, pgcluster.Switch{Parent: parent, At: at, Child: t})
	}
	return l, nil
}

// RejoinMethod says how a data directory gets onto an upstream's timeline history (lineage): by streaming, by pg_rewind,
// or by a new base backup.
type RejoinMethod int

// Rejoin methods.
const (
	Follow RejoinMethod = iota + 1 // the local WAL is a prefix of the upstream's WAL
	Rewind                         // the local WAL diverged after a common prefix
	Clone                          // the same timeline number has different histories on the two nodes
)

// ChooseRejoinMethod chooses the rejoin method by comparing the local lineage and end of WAL with the upstream's lineage. An unknown
// local lineage is assumed to match, because streaming verifies the lineage again.
func ChooseRejoinMethod(upstream, local pgcluster.Lineage, end pgcluster.Position) RejoinMethod {
	_, branchedOff := upstream.Left(end.Timeline)
	inUpstreamLineage := branchedOff || end.Timeline == upstream.Current()
	known := end.Timeline <= 1 || len(local) > 0
	switch {
	case inUpstreamLineage && known && !slices.Equal(local, lineageUpTo(upstream, end.Timeline)):
		return Clone
	case upstream.Holds(end):
		return Follow
	default:
		return Rewind
	}
}

// lineageUpTo returns the prefix of l that leads to timeline t.
func lineageUpTo(l pgcluster.Lineage, t pgcluster.Timeline) pgcluster.Lineage {
	for i, s := range l {
		if s.Parent == t {
			return l[:i]
		}
	}
	return l
}

// findDivergence returns the last common timeline of two lineages and the LSN at which they diverge. For equal
// lineages, it returns the current timeline and false.
func findDivergence(upstream, local pgcluster.Lineage) (pgcluster.Position, bool) {
	i := 0
	for i < len(upstream) && i < len(local) && upstream[i] == local[i] {
		i++
	}
	switch {
	case i < len(upstream) && i < len(local):
		return pgcluster.Position{Timeline: upstream[i].Parent, LSN: min(upstream[i].At, local[i].At)}, true
	case i < len(upstream):
		return pgcluster.Position{Timeline: upstream[i].Parent, LSN: upstream[i].At}, true
	case i < len(local):
		return pgcluster.Position{Timeline: local[i].Parent, LSN: local[i].At}, true
	default:
		return pgcluster.Position{Timeline: upstream.Current()}, false
	}
}

// FindFork returns the position at which a node's history leaves the upstream's history. Equal lineages diverge only if
// mayCollide is true, which means that two promotions at one position may have chosen the same timeline number.
func FindFork(upstream, local pgcluster.Lineage, mayCollide bool) (fork pgcluster.Position, diverges bool) {
	if fork, diverges = findDivergence(upstream, local); !diverges && mayCollide && len(local) > 0 {
		last := local[len(local)-1]
		return pgcluster.Position{Timeline: last.Parent, LSN: last.At}, true
	}
	return fork, diverges
}
