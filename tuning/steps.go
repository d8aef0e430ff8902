package tuning

import (
	"slices"
	"strconv"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Change sets a setting to a new value on all nodes.
type Change struct {
	Name  string `json:"name"`
	From  string `json:"from"`
	To    string `json:"to"`
	Takes Takes  `json:"takes,omitempty"` // reload or restart; empty if unknown until PostgreSQL applies the change
}

// Order is the order in which a change is rolled out to the nodes.
type Order struct {
	Canary   pgcluster.NodeID   // the standby that gets the change first; empty in a single-node cluster
	Standbys []pgcluster.NodeID // in rollout order, including the canary
	Primary  pgcluster.NodeID
}

// Step is one stage in the rollout of changed settings.
type Step struct {
	Kind     StepKind           `json:"kind"`
	Nodes    []pgcluster.NodeID `json:"nodes"`
	Settings []string           `json:"settings"`
}

// StepKind is the action that a Step applies to each of its nodes in turn.
type StepKind string

// Kinds of steps.
const (
	StepCanary   StepKind = "canary"   // reload only the canary
	StepWatch    StepKind = "watch"    // observe the canary
	StepReload   StepKind = "reload"   // reload the nodes
	StepRestart  StepKind = "restart"  // restart the nodes
	StepHandover StepKind = "handover" // switch over to a standby, then restart the old primary
	StepInPlace  StepKind = "in place" // restart the primary without a switchover
)

// ChangeOf returns the Change that sets the named setting to a user-chosen value on the nodes.
func ChangeOf(nodes []Facts, name, to string) Change {
	c := Change{Name: name, To: to}
	for _, n := range nodes {
		if s, exists := n.Settings[name]; exists {
			c.From, c.Takes = formatCurrent(s), Reload
			if s.Context == "postmaster" {
				c.Takes = Restart
			}
			break
		}
	}
	return c
}

// Steps returns the rollout plan for changes. Some settings must be at least as high on a standby as on the primary, so
// these are lowered on the primary first.
func Steps(changes []Change, o Order) []Step {
	var names, restart, standbysFirst, primaryFirst []string
	for _, c := range changes {
		names = append(names, c.Name)
		if c.Takes != Restart {
			continue
		}
		restart = append(restart, c.Name)
		if c.lowersStandbyMinimum() {
			primaryFirst = append(primaryFirst, c.Name)
		} else {
			standbysFirst = append(standbysFirst, c.Name)
		}
	}
	var out []Step
	add := func(kind StepKind, settings []string, nodes ...pgcluster.NodeID) {
		if len(nodes) > 0 && len(settings) > 0 {
			out = append(out, Step{kind, nodes, settings})
		}
	}
	others := slices.Clone(o.Standbys)
	if o.Canary != "" {
		others = slices.DeleteFunc(others, func(id pgcluster.NodeID) bool { return id == o.Canary })
		add(StepCanary, names, o.Canary)
		add(StepRestart, standbysFirst, o.Canary)
		add(StepWatch, names, o.Canary)
	}
	add(StepReload, names, append(slices.Clone(others), o.Primary)...)
	switch {
	case len(primaryFirst) > 0:
		if len(standbysFirst) > 0 {
			add(StepRestart, standbysFirst, o.Standbys...)
		}
		add(StepInPlace, restart, o.Primary)
		add(StepRestart, primaryFirst, o.Standbys...)
	case len(o.Standbys) == 0:
		add(StepInPlace, restart, o.Primary)
	default:
		add(StepRestart, restart, others...)
		add(StepHandover, restart, o.Primary)
	}
	return out
}

// lowersStandbyMinimum reports whether c lowers a setting that must be at least as high on a standby as on the primary.
func (c Change) lowersStandbyMinimum() bool {
	from, err1 := strconv.Atoi(c.From)
	to, err2 := strconv.Atoi(c.To)
	return pgcluster.SettingNamed(c.Name).StandbyNeeds != "" && err1 == nil && err2 == nil && to < from
}
