package tuning

import (
	"cmp"
	"slices"
	"strconv"
)

// RecommendHost returns the changes that need root on a host: kernel settings, disk settings and the resource limits of
// xpd's service. It returns nil for a container, which inherits these from its host.
func RecommendHost(h Host) []Recommendation {
	if h.Container {
		return nil
	}
	return slices.Concat(recommendKernel(h), recommendDisks(h), recommendLimits(h))
}

// sysctl is a recommended kernel setting. If atLeast is set, higher values are accepted too.
type sysctl struct {
	name       string
	value      int64
	atLeast    bool
	percentile string // the latency percentile that should improve, such as p99
	reason     string
}

var sysctls = []sysctl{ //nolint:gochecknoglobals // a constant table
	{"vm.dirty_background_bytes", 64 * MiB, false, "p99.9", "the kernel starts writeback early, so that a commit does not wait behind gigabytes of dirty pages"},
	{
		"vm.dirty_bytes", 512 * MiB, false, "p99.9",
		"the kernel throttles a process that writes heavily before all other processes slow down; the default, 20 % of memory, causes stalls of several seconds",
	},
	{"vm.swappiness", 1, false, "p99.9", "keeps PostgreSQL's shared buffers from being swapped out"},
	{"net.core.somaxconn", 4096, true, "p99.9", "the listen queue must be long enough for all clients to reconnect at once after a failover"},
	{"net.ipv4.tcp_retries2", 8, false, "p99.9", "TCP detects an unreachable host within 2 minutes instead of 15"},
	{"net.ipv4.tcp_slow_start_after_idle", 0, false, "p99", "large responses are not slowed down by TCP slow start after a connection was idle"},
}

// Sysctls returns the names of the kernel settings that RecommendHost checks.
func Sysctls() []string {
	names := make([]string, len(sysctls))
	for i, s := range sysctls {
		names[i] = s.name
	}
	return names
}

func recommendKernel(h Host) []Recommendation {
	var out []Recommendation
	for _, s := range sysctls {
		current, err := strconv.ParseInt(h.Kernel[s.name], 10, 64)
		if err != nil || current == s.value || (s.atLeast && current > s.value) {
			continue // The kernel lacks the setting, or the value is fine.
		}
		out = append(out, Recommendation{
			Name: s.name, Group: Kernel, Current: h.Kernel[s.name], Proposed: strconv.FormatInt(s.value, 10),
			Takes: Sysctl, Percentile: s.percentile, Reason: s.reason, Source: "Red Hat's tuned profiles, autobase", Confidence: Heuristic,
		})
	}
	if h.HugePages == "always" {
		out = append(out, Recommendation{
			Name: "transparent_hugepage", Group: Kernel, Current: h.HugePages, Proposed: "madvise",
			Takes: Sysctl, Percentile: "p99.9", Reason: "the kernel stalls PostgreSQL while it compacts memory for transparent huge pages",
			Source: "Red Hat's tuned profiles", Confidence: Documented,
		})
	}
	slices.SortFunc(out, func(a, b Recommendation) int { return cmp.Compare(a.Name, b.Name) })
	return out
}
