package tuning

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Recommendation proposes a new value for one setting.
type Recommendation struct {
	Name     string `json:"name"`
	Group    Group  `json:"group"`
	Current  string `json:"current"`
	Proposed string `json:"proposed"`

	Takes      Takes      `json:"takes"`      // the action that makes the new value take effect, such as a reload
	Percentile string     `json:"percentile"` // the latency percentile that should improve, such as p99
	Reason     string     `json:"reason"`
	Source     string     `json:"source"`
	Confidence Confidence `json:"confidence"`
	Experiment string     `json:"experiment,omitempty"` // the experiment of make bench-tuning that measures the effect
}

// Group is the category of a recommendation.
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

// Takes is the action that is required for a new value to take effect.
type Takes string

// Required actions, from least to most disruptive.
const (
	Reload  Takes = "reload"  // reload PostgreSQL's configuration
	Restart Takes = "restart" // restart PostgreSQL
	Sysctl  Takes = "sysctl"  // change a kernel setting
	Remount Takes = "remount" // remount the filesystem
	Udev    Takes = "udev"    // add a udev rule, so that the value survives a reboot
	Service Takes = "service" // edit the systemd unit and restart xpd
)

// Confidence is the strength of the evidence for a recommendation.
type Confidence string

// Confidence levels, from strongest to weakest.
const (
	Measured   Confidence = "measured here" // xpd's own benchmark, make bench-tuning, showed an improvement
	Documented Confidence = "documented"    // the cited source documents the effect
	Heuristic  Confidence = "heuristic"     // a rule of thumb
)

// proposal is the value that a rule wants, regardless of the current value.
type proposal struct {
	name       string
	value      value
	percentile string // the latency percentile that should improve, such as p99; empty if none
	reason     string
	source     string
	confidence Confidence
}

// Recommend returns the recommended changes to a cluster's PostgreSQL settings, sorted by group and name. It omits
// settings that users should not change, and values that are already close to the recommendation. Current values come
// from the first node, and sizes from the smallest host. A setting is also omitted if each node's value already suits that
// node's own host.
func Recommend(nodes []Facts, w Workload) []Recommendation {
	if len(nodes) == 0 {
		return nil
	}
	s := ruleInput{Host: smallestHost(nodes), workload: w, connections: maxConnectionsOf(nodes[0].Settings), walSpace: largestWALSize(nodes...)}
	var out []Recommendation
	measured, mistuned := parseBenchmarkResults(recordedReport), findMistunedSettings(nodes, w)
	for _, rule := range ruleGroups() {
		var found []Recommendation
		for _, p := range rule.rules(s) {
			if r, differs := p.toRecommendation(nodes[0].Settings); differs && mistuned[p.name] {
				r.Group = rule.group
				r.citeBenchmark(measured)
				found = append(found, r)
			}
		}
		slices.SortFunc(found, func(a, b Recommendation) int { return cmp.Compare(a.Name, b.Name) })
		out = append(out, found...)
	}
	return out
}

// ruleGroup holds the rules of one Group.
type ruleGroup struct {
	group Group
	rules func(ruleInput) []proposal
}

func ruleGroups() []ruleGroup {
	return []ruleGroup{
		{Memory, memoryRules},
		{WAL, walRules},
		{Planner, plannerRules},
		{Vacuum, vacuumRules},
		{Connections, connectionRules},
		{Replication, replicationRules},
	}
}

// findMistunedSettings returns the names of the settings that do not suit the host of at least one node.
func findMistunedSettings(nodes []Facts, w Workload) map[string]bool {
	out := map[string]bool{}
	for _, n := range nodes {
		s := ruleInput{Host: n.Host, workload: w, connections: maxConnectionsOf(n.Settings), walSpace: largestWALSize(n)}
		for _, rule := range ruleGroups() {
			for _, p := range rule.rules(s) {
				if _, differs := p.toRecommendation(n.Settings); differs {
					out[p.name] = true
				}
			}
		}
	}
	return out
}

// Settings returns the names of all settings that may be recommended or that the rules read.
func Settings() []string {
	names := []string{"max_connections"}
	large := Host{CPUs: 2 * defaultWorkers, Disks: []Disk{{Kind: DiskFlash}}} // Every rule has a proposal for this host.
	for _, rule := range ruleGroups() {
		for _, p := range rule.rules(ruleInput{Host: large, workload: Mixed, connections: 1, walSpace: 64 * GiB}) {
			names = append(names, p.name)
		}
	}
	return names
}

// maxConnectionsOf returns max_connections, or a default if the setting is missing or invalid.
func maxConnectionsOf(settings map[string]Setting) int {
	const fallback = 200
	n, err := strconv.Atoi(settings["max_connections"].Value)
	if err != nil || n < 1 {
		return fallback
	}
	return n
}

// smallestHost returns a copy of the first node's host in which Memory and CPUs are the minimums over all nodes. If another node has
// a rotating disk, the result has that node's disks. The memory that the report engine leaves is also the minimum over all nodes.
func smallestHost(nodes []Facts) Host {
	h := nodes[0].Host
	for _, n := range nodes[1:] {
		spare := min(h.Memory-h.ReportEngineMemory, n.Host.Memory-n.Host.ReportEngineMemory)
		h.Memory = min(h.Memory, n.Host.Memory)
		h.ReportEngineMemory = h.Memory - spare
		h.CPUs = min(h.CPUs, n.Host.CPUs)
		if n.Host.hasRotatingDisk() {
			h.Disks = n.Host.Disks
		}
	}
	return h
}

func (h Host) hasRotatingDisk() bool {
	return slices.ContainsFunc(h.Disks, func(d Disk) bool { return d.Kind == DiskRotating })
}

// toRecommendation compares p with the current settings. It returns false if no change is needed, if the server lacks the
// setting, or if xpd manages the setting or users should not change it (pgcluster.Setting.Guarded).
func (p proposal) toRecommendation(settings map[string]Setting) (Recommendation, bool) {
	s, exists := settings[p.name]
	if !exists || pgcluster.OwnedSetting(p.name) || pgcluster.SettingNamed(p.name).Guarded {
		return Recommendation{}, false
	}
	proposed := p.value.clampTo(s)
	if proposed.isSatisfiedBy(s) {
		return Recommendation{}, false
	}
	takes := Reload
	if s.Context == "postmaster" {
		takes = Restart
	}
	return Recommendation{
		Name: p.name, Current: formatCurrent(s), Proposed: proposed.text(),
		Takes: takes, Percentile: p.percentile, Reason: p.reason, Source: p.source, Confidence: p.confidence,
	}, true
}
