package experiment

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// ValuePair summarizes all groups of units that move from one value of a flag to another.
type ValuePair struct {
	From Value `json:"from,omitzero"` // Absent if the flag did not exist.
	To   Value `json:"to,omitzero"`   // Absent if the flag is deleted.

	Groups  int       `json:"groups"`            // The number of moves with these values, including omitted moves.
	Percent float64   `json:"percent"`           // An upper bound of the share of all units that move.
	At      time.Time `json:"at,omitzero"`       // The scheduled step at which the first group moves. Absent if a group moves at once.
	Dormant bool      `json:"dormant,omitempty"` // All groups move only after a kill switch is toggled or an experiment is resumed.
}

// ListPairs returns f.Pairs. For an impact from release 0.5, it returns the pairs of the listed moves.
func (f FlagImpact) ListPairs() (pairs []ValuePair) {
	if len(f.Pairs) > 0 {
		return f.Pairs
	}
	for _, m := range f.Moves {
		i := slices.IndexFunc(pairs, func(p ValuePair) bool { return p.includes(m) })
		if i < 0 {
			i, pairs = len(pairs), append(pairs, ValuePair{From: m.From, To: m.To, At: m.At, Dormant: true})
		}
		p := &pairs[i]
		p.Groups, p.Percent, p.Dormant = p.Groups+1, min(100, math.Round((p.Percent+m.Percent)*100)/100), p.Dormant && m.Dormant
		if m.At.Before(p.At) {
			p.At = m.At
		}
	}
	return pairs
}

// ListMoves returns the listed moves that have the values of p.
func (f FlagImpact) ListMoves(p ValuePair) []ValueMove {
	return slices.DeleteFunc(slices.Clone(f.Moves), func(m ValueMove) bool { return !p.includes(m) })
}

func (p ValuePair) includes(m ValueMove) bool { return p.From == m.From && p.To == m.To }

// Describe returns the pair in one line, without its time.
func (p ValuePair) Describe() string {
	groups := "1 group"
	if p.Groups != 1 {
		groups = fmt.Sprintf("%d groups", p.Groups)
	}
	text := describeValues(p.From, p.To, "", "") + " for " + groups + " of units"
	if p.Percent < 100 {
		text += fmt.Sprintf(", together up to %g %% of all units", p.Percent)
	}
	if p.Dormant {
		text += dormantNote
	}
	return text
}

const dormantNote = ", once a kill switch is toggled or an experiment resumes"

// describeValues completes "the flag changes". The sources may be empty. Two JSON values are described by their differences.
func describeValues(from, to Value, fromSource, toSource string) string {
	const maxPaths = 5
	if paths := from.ListChangedPaths(to); len(paths) > 0 {
		parts := mapSlice(paths[:min(len(paths), maxPaths)], func(p PathChange) string {
			return PathChange{Path: p.Path, From: abbreviate(p.From), To: abbreviate(p.To)}.Describe()
		})
		if more := len(paths) - maxPaths; more > 0 {
			parts = append(parts, fmt.Sprintf("and %d more", more))
		}
		if fromSource != "" {
			return fmt.Sprintf("from %s to %s (%s)", fromSource, toSource, strings.Join(parts, ", "))
		}
		return "its JSON value (" + strings.Join(parts, ", ") + ")"
	}
	describe := func(v Value, source string) string {
		switch {
		case v == Value{}:
			return "no flag"
		case source == "":
			return v.Abbreviate()
		}
		return v.Abbreviate() + " (" + source + ")"
	}
	return "from " + describe(from, fromSource) + " to " + describe(to, toSource)
}
