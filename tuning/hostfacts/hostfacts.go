// Package hostfacts collects the facts about the local host that package tuning needs.
//
// The package's API is internal to xpd and may change: see docs/reference/compatibility.md.
package hostfacts

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/internal/cgroup"
	"github.com/xpd-platform/xpd/tuning"
)

// Read returns the facts of this host. The arguments are PostgreSQL's data directory and its WAL directory, which may
// be a link to another disk.
func Read(data, wal string) (tuning.Host, error) {
	const root = "/"
	h, err := readHost(root, runtime.NumCPU())
	if err != nil {
		return tuning.Host{}, err
	}
	for _, use := range []struct{ name, dir string }{{"data", data}, {"wal", wal}} {
		d, err := readDisk(root, use.dir)
		if err != nil {
			return tuning.Host{}, fmt.Errorf("cannot inspect the disk of directory %s: %w", use.dir, err)
		}
		if len(h.Disks) == 0 || h.Disks[0].Device != d.Device {
			d.Use = use.name
			h.Disks = append(h.Disks, d)
		}
	}
	return h, nil
}

// readHost returns the facts of the host, except its disks. root is the directory that contains /proc and /sys, which
// tests replace.
func readHost(root string, cpus int) (tuning.Host, error) {
	memory, err := readMemTotal(root)
	if err != nil {
		return tuning.Host{}, err
	}
	groups := cgroup.Find(root)
	if quota := groups.CPUQuota(); quota.CPUs > 0 {
		cpus = min(cpus, int(quota.CPUs))
	}
	h := tuning.Host{
		Memory: min(memory, groups.MemoryLimit()), CPUs: max(1, cpus),
		Container: isContainer(root), Kernel: map[string]string{}, HugePages: selectedOption(readText(root, "sys/kernel/mm/transparent_hugepage/enabled")),
	}
	for _, name := range tuning.Sysctls() {
		if value := readText(root, "proc/sys/"+strings.ReplaceAll(name, ".", "/")); value != "" {
			h.Kernel[name] = value
		}
	}
	h.OpenFiles = readOpenFileLimit(root)
	return h, nil
}

// readOpenFileLimit returns this process's limit on open files, or 0 if the limit is unknown.
func readOpenFileLimit(root string) int64 {
	for line := range strings.Lines(readText(root, "proc/self/limits")) {
		if rest, ok := strings.CutPrefix(line, "Max open files"); ok {
			if fields := strings.Fields(rest); len(fields) > 0 {
				n, _ := strconv.ParseInt(fields[0], 10, 64) // "unlimited" yields 0, which needs no recommendation.
				return n
			}
		}
	}
	return 0
}

func readMemTotal(root string) (int64, error) {
	for line := range strings.Lines(readText(root, "proc/meminfo")) {
		if rest, ok := strings.CutPrefix(line, "MemTotal:"); ok {
			kb, err := strconv.ParseInt(strings.TrimSpace(strings.TrimSuffix(strings.TrimSpace(rest), "kB")), 10, 64)
			return kb * tuning.KiB, err
		}
	}
	return 0, fmt.Errorf("cannot determine the host's memory size: /proc/meminfo has no MemTotal line")
}

// readText returns the trimmed content of a file, or "" if the file is unreadable.
func readText(root string, name string) string {
	b, err := os.ReadFile(filepath.Join(root, name))
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(b))
}

// selectedOption returns the bracketed word in a sysfs list of options.
func selectedOption(list string) string {
	_, rest, _ := strings.Cut(list, "[")
	word, _, _ := strings.Cut(rest, "]")
	return word
}

// isContainer looks for the markers that systemd, Docker, Podman and Kubernetes leave in a container.
func isContainer(root string) bool {
	for _, sign := range []string{"run/systemd/container", ".dockerenv", "run/.containerenv", "run/secrets/kubernetes.io"} {
		if _, err := os.Stat(filepath.Join(root, sign)); err == nil {
			return true
		}
	}
	return strings.Contains("\x00"+readText(root, "proc/self/environ"), "\x00KUBERNETES_SERVICE_HOST=")
}
