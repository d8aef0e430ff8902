// Package hostfacts finds out what package tuning wants to know of the host that it runs on.
//
// Its names are for xpd's own use and may change: see docs/compatibility.md.
package hostfacts

import (
	"fmt"
	"math"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/tuning"
)

// Read returns the facts of this host. PostgreSQL's data are in the folder data, and its
// WAL in wal, which may be a link to another disk.
func Read(data, wal string) (tuning.Host, error) {
	const root = "/"
	h, err := read(root, runtime.NumCPU())
	if err != nil {
		return tuning.Host{}, err
	}
	for _, use := range []struct{ name, dir string }{{"data", data}, {"wal", wal}} {
		d, err := diskOf(root, use.dir)
		if err != nil {
			return tuning.Host{}, fmt.Errorf("disk of %s: %w", use.dir, err)
		}
		if len(h.Disks) == 0 || h.Disks[0].Device != d.Device {
			d.Use = use.name
			h.Disks = append(h.Disks, d)
		}
	}
	return h, nil
}

func read(root string, cpus int) (tuning.Host, error) {
	memory, err := memTotal(root)
	if err != nil {
		return tuning.Host{}, err
	}
	group := groupOf(root)
	h := tuning.Host{
		Memory: min(memory, group.memory()), CPUs: max(1, min(cpus, group.cpus())),
		Container: isContainer(root), Kernel: map[string]string{}, HugePages: chosen(text(root, "sys/kernel/mm/transparent_hugepage/enabled")),
	}
	for _, name := range tuning.Sysctls() {
		if value := text(root, "proc/sys/"+strings.ReplaceAll(name, ".", "/")); value != "" {
			h.Kernel[name] = value
		}
	}
	h.OpenFiles = openFiles(root)
	return h, nil
}

// openFiles returns how many files this process may open, 0 if nobody says so.
func openFiles(root string) int64 {
	for line := range strings.Lines(text(root, "proc/self/limits")) {
		if rest, ok := strings.CutPrefix(line, "Max open files"); ok {
			if fields := strings.Fields(rest); len(fields) > 0 {
				n, _ := strconv.ParseInt(fields[0], 10, 64) // unlimited is no number, and no trouble
				return n
			}
		}
	}
	return 0
}

func memTotal(root string) (int64, error) {
	for line := range strings.Lines(text(root, "proc/meminfo")) {
		if rest, ok := strings.CutPrefix(line, "MemTotal:"); ok {
			kb, err := strconv.ParseInt(strings.TrimSpace(strings.TrimSuffix(strings.TrimSpace(rest), "kB")), 10, 64)
			return kb * tuning.KiB, err
		}
	}
	return 0, fmt.Errorf("/proc/meminfo has no MemTotal")
}

// text returns what a file says, or "" if it is not there.
func text(root string, name string) string {
	b, err := os.ReadFile(filepath.Join(root, name))
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(b))
}

// chosen returns the word in brackets of a list of choices.
func chosen(list string) string {
	_, rest, _ := strings.Cut(list, "[")
	word, _, _ := strings.Cut(rest, "]")
	return word
}

// isContainer looks for what systemd, Docker, Podman and Kubernetes leave in theirs.
func isContainer(root string) bool {
	for _, sign := range []string{"run/systemd/container", ".dockerenv", "run/.containerenv", "run/secrets/kubernetes.io"} {
		if _, err := os.Stat(filepath.Join(root, sign)); err == nil {
			return true
		}
	}
	return strings.Contains("\x00"+text(root, "proc/self/environ"), "\x00KUBERNETES_SERVICE_HOST=")
}

// limits are what control groups allow, of either version. Each group on the way up may
// allow less than the ones below it.
type limits struct {
	root                    string
	memoryGroups, cpuGroups []string
}

func groupOf(root string) limits {
	l := limits{root: root}
	for line := range strings.Lines(text(root, "proc/self/cgroup")) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3) //nolint:mnd // number, controllers, path
		if len(fields) != 3 {                                     //nolint:mnd // see above
			continue
		}
		controllers := strings.SplitSeq(fields[1], ",")
		for c := range controllers {
			switch c {
			case "":
				l.memoryGroups = append(l.memoryGroups, upwards("sys/fs/cgroup", fields[2])...)
				l.cpuGroups = append(l.cpuGroups, upwards("sys/fs/cgroup", fields[2])...)
			case "memory":
				l.memoryGroups = append(l.memoryGroups, upwards("sys/fs/cgroup/memory", fields[2])...)
			case "cpu":
				l.cpuGroups = append(l.cpuGroups, upwards("sys/fs/cgroup/cpu", fields[2])...)
			}
		}
	}
	return l
}

// upwards returns a group's folder and those above it. In a container the path may be the
// host's, of which only the top is here.
func upwards(top, group string) []string {
	all := []string{}
	for dir := path.Join(top, group); len(dir) > len(top); dir = path.Dir(dir) {
		all = append(all, dir)
	}
	return append(all, top)
}

func (l limits) memory() int64 {
	least := int64(math.MaxInt64)
	for _, dir := range l.memoryGroups {
		for _, name := range []string{"memory.max", "memory.limit_in_bytes"} {
			if n, err := strconv.ParseInt(text(l.root, path.Join(dir, name)), 10, 64); err == nil && n > 0 {
				least = min(least, n)
			}
		}
	}
	return least
}

func (l limits) cpus() int {
	least := math.MaxInt
	for _, dir := range l.cpuGroups {
		quota, period, _ := strings.Cut(text(l.root, path.Join(dir, "cpu.max")), " ")
		if quota == "" {
			quota, period = text(l.root, path.Join(dir, "cpu.cfs_quota_us")), text(l.root, path.Join(dir, "cpu.cfs_period_us"))
		}
		q, err := strconv.Atoi(quota)
		p, err2 := strconv.Atoi(period)
		if err == nil && err2 == nil && q > 0 && p > 0 {
			least = min(least, q/p)
		}
	}
	return least
}
