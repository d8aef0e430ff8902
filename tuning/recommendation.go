package tuning

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Recommendation is one value that should be another.
type Recommendation struct {
	Name     string `json:"name"`
	Group    Group  `json:"group"`
	Current  string `json:"current"`
	Proposed string `json:"proposed"`

	Takes      Takes      `json:"takes"`
	Percentile string     `json:"percentile"` // of response times that it should move, such as p99
	Reason     string     `json:"reason"`
	Source     string     `json:"source"`
	Confidence Confidence `json:"confidence"`
	Experiment string     `json:"experiment,omitempty"` // of make bench-tuning, that measures its effect
}

// Group is what a recommendation is about.
type Group string

// Groups, in the order in which they are shown.
const (
	Memory      Group = "memory"
	WAL         Group = "wal"
	Planner     Group = "planner"
	Vacuum      Group = "vacuum"
	Connections Group = "connections"
	Replication Group = "replication"
	Kernel      Group = "kernel"
	Disks       Group = "disks"
	Limits      Group = "limits"
)

// Takes is what has to happen before a value counts.
type Takes string

// What it takes, from little to much.
const (
	Reload  Takes = "reload"
	Restart Takes = "restart" // of PostgreSQL
	Sysctl  Takes = "sysctl"
	Remount Takes = "remount"
	Udev    Takes = "udev"    // a rule, so that it outlives a restart of the host
	Service Takes = "service" // a line in its unit, and a restart of xpd
)

// Confidence is how much is known of an effect.
type Confidence string

// Confidences, from much to little.
const (
	Measured   Confidence = "measured here"
	Documented Confidence = "documented"
	Heuristic  Confidence = "heuristic"
)

// proposal is what a rule wants, whatever there is.
type proposal struct {
	name       string
	value      value
	percentile string
	reason     string
	source     string
	confidence Confidence
}

// Recommend returns what PostgreSQL's settings of a cluster should be instead of what they
// are, by group and name. What people had better not change, or what is nearly right, is
// not in it. The settings are those of the first node; the sizes those of the smallest.
func Recommend(nodes []Facts, w Workload) []Recommendation {
	if len(nodes) == 0 {
		return nil
	}
	s := subject{Host: smallest(nodes), load: w, connections: connectionsOf(nodes[0].Settings), walRoom: walRoom(nodes...)}
	var out []Recommendation
	measured, unsuited := findings(recorded), unsuitedOn(nodes, w)
	for _, rule := range groups() {
		var found []Recommendation
		for _, p := range rule.rules(s) {
			if r, differs := p.against(nodes[0].Settings); differs && unsuited[p.name] {
				r.Group = rule.group
				r.cite(measured)
				found = append(found, r)
			}
		}
		slices.SortFunc(found, func(a, b Recommendation) int { return cmp.Compare(a.Name, b.Name) })
		out = append(out, found...)
	}
	return out
}

// group is the rules of a Group.
type group struct {
	group Group
	rules func(subject) []proposal
}

func groups() []group {
	return []group{{Memory, memory}, {WAL, wal}, {Planner, planner}, {Vacuum, vacuum}, {Connections, connections}, {Replication, replication}}
}

// unsuitedOn returns the names of the settings that do not suit the host of some node.
func unsuitedOn(nodes []Facts, w Workload) map[string]bool {
	out := map[string]bool{}
	for _, n := range nodes {
		s := subject{Host: n.Host, load: w, connections: connectionsOf(n.Settings), walRoom: walRoom(n)}
		for _, rule := range groups() {
			for _, p := range rule.rules(s) {
				if _, differs := p.against(n.Settings); differs {
					out[p.name] = true
				}
			}
		}
	}
	return out
}

// Settings returns the names of all settings that may be recommended, and of those that
// recommendations rest on.
func Settings() []string {
	names := []string{"max_connections"}
	large := Host{CPUs: 2 * usualWorkers, Disks: []Disk{{Kind: DiskFlash}}} // every rule has a word for it
	for _, rule := range groups() {
		for _, p := range rule.rules(subject{Host: large, load: Mixed, connections: 1, walRoom: 64 * GiB}) {
			names = append(names, p.name)
		}
	}
	return names
}

// connectionsOf returns how many sessions there may be at one time.
func connectionsOf(settings map[string]Setting) int {
	const usual = 200
	n, err := strconv.Atoi(settings["max_connections"].Value)
	if err != nil || n < 1 {
		return usual
	}
	return n
}

// smallest returns a host that has as little of everything as any of them.
func smallest(nodes []Facts) Host {
	h := nodes[0].Host
	for _, n := range nodes[1:] {
		h.Memory = min(h.Memory, n.Host.Memory)
		h.CPUs = min(h.CPUs, n.Host.CPUs)
		if n.Host.rotates() {
			h.Disks = n.Host.Disks
		}
	}
	return h
}

func (h Host) rotates() bool {
	return slices.ContainsFunc(h.Disks, func(d Disk) bool { return d.Kind == DiskRotating })
}

// against compares a proposal with what there is.
func (p proposal) against(settings map[string]Setting) (Recommendation, bool) {
	s, there := settings[p.name]
	if !there || pgcluster.OwnedSetting(p.name) || pgcluster.SettingNamed(p.name).Guarded {
		return Recommendation{}, false
	}
	proposed := p.value.within(s)
	if proposed.near(s) {
		return Recommendation{}, false
	}
	takes := Reload
	if s.Context == "postmaster" {
		takes = Restart
	}
	return Recommendation{
		Name: p.name, Current: current(s), Proposed: proposed.text(),
		Takes: takes, Percentile: p.percentile, Reason: p.reason, Source: p.source, Confidence: p.confidence,
	}, true
}
