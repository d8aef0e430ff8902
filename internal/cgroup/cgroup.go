// Package cgroup reads the resource limits of this process from cgroup v1 or v2. Every ancestor group can impose a stricter limit.
package cgroup

import (
	"math"
	"os"
	"path"
	"strconv"
	"strings"
	"time"
)

// Groups holds the directories of this process's cgroups and their ancestors.
type Groups struct{ memory, cpu []string }

// Find returns the groups of this process. root is the directory that contains /proc and /sys, which tests replace.
func Find(root string) (g Groups) {
	top := path.Join(root, "sys/fs/cgroup")
	for line := range strings.Lines(readText(root, "proc/self/cgroup")) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":") // The fields are the hierarchy's ID, the controllers and the path.
		controllers, group, ok := strings.Cut(rest, ":")
		if !ok {
			continue
		}
		for c := range strings.SplitSeq(controllers, ",") {
			switch c {
			case "":
				g.memory, g.cpu = append(g.memory, listAncestors(top, group)...), append(g.cpu, listAncestors(top, group)...)
			case "memory":
				g.memory = append(g.memory, listAncestors(top+"/memory", group)...)
			case "cpu":
				g.cpu = append(g.cpu, listAncestors(top+"/cpu", group)...)
			}
		}
	}
	return g
}

// listAncestors returns the directory of a cgroup and those of its ancestors. In a container, the path may be the
// host's, and then only the top directory exists.
func listAncestors(top, group string) (dirs []string) {
	for dir := path.Join(top, group); len(dir) > len(top); dir = path.Dir(dir) {
		dirs = append(dirs, dir)
	}
	return append(dirs, top)
}

// readText returns the trimmed content of a file, or "" if the file is unreadable.
func readText(dir, name string) string {
	content, _ := os.ReadFile(path.Join(dir, name))
	return strings.TrimSpace(string(content))
}

// MemoryLimit returns the strictest memory limit in bytes, or math.MaxInt64 if there is none.
func (g Groups) MemoryLimit() int64 {
	limit := int64(math.MaxInt64)
	for _, dir := range g.memory {
		for _, name := range []string{"memory.max", "memory.limit_in_bytes"} {
			if n, err := strconv.ParseInt(readText(dir, name), 10, 64); err == nil && n > 0 {
				limit = min(limit, n)
			}
		}
	}
	return limit
}

// Quota is a limit on CPU time. Once a group has used its quota, the kernel stops all of its processes until the next period.
type Quota struct {
	CPUs float64 // 0 means that there is no quota
	dir  string
}

// CPUQuota returns the strictest quota.
func (g Groups) CPUQuota() (strictest Quota) {
	for _, dir := range g.cpu {
		quota, period, _ := strings.Cut(readText(dir, "cpu.max"), " ")
		if quota == "" {
			quota, period = readText(dir, "cpu.cfs_quota_us"), readText(dir, "cpu.cfs_period_us")
		}
		q, _ := strconv.ParseFloat(quota, 64) // "max" yields 0.
		p, _ := strconv.ParseFloat(period, 64)
		if q > 0 && p > 0 && (strictest.CPUs == 0 || q/p < strictest.CPUs) {
			strictest = Quota{q / p, dir}
		}
	}
	return strictest
}

// Usage returns the CPU time that the quota's group has used so far, or 0 if that time is unknown.
func (q Quota) Usage() time.Duration {
	if rest, ok := strings.CutPrefix(readText(q.dir, "cpu.stat"), "usage_usec "); ok {
		microseconds, _, _ := strings.Cut(rest, "\n")
		n, _ := strconv.ParseInt(microseconds, 10, 64)
		return time.Duration(n) * time.Microsecond
	}
	// Version 1 counts the time in another controller, which usually shares the directory through a link.
	n, _ := strconv.ParseInt(readText(strings.Replace(q.dir, "/cgroup/cpu", "/cgroup/cpuacct", 1), "cpuacct.usage"), 10, 64)
	return time.Duration(n)
}
