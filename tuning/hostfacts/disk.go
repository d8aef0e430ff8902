package hostfacts

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/xpd-platform/xpd/tuning"
)

// diskOf describes the filesystem that dir is on.
func diskOf(root, dir string) (tuning.Disk, error) {
	dir, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return tuning.Disk{}, err
	}
	var size syscall.Statfs_t
	if err := syscall.Statfs(dir, &size); err != nil {
		return tuning.Disk{}, fmt.Errorf("statfs: %w", err)
	}
	d := mounted(text(root, "proc/self/mountinfo"), dir)
	d.Size = int64(size.Blocks) * size.Bsize //nolint:gosec // no disk has 8 EiB
	device, err := filepath.EvalSymlinks(filepath.Join(root, "sys/dev/block", d.Device))
	if err != nil {
		return d, nil //nolint:nilerr // of a network or an overlay: nobody knows what is below
	}
	if _, err := os.Stat(filepath.Join(device, "queue")); err != nil {
		device = filepath.Dir(device) // a partition's disk
	}
	switch text(device, "queue/rotational") {
	case "0":
		d.Kind = tuning.DiskFlash
	case "1":
		if !isVirtual(root, device) { // those say so whatever is below them
			d.Kind = tuning.DiskRotating
		}
	}
	d.Scheduler = chosen(text(device, "queue/scheduler"))
	d.ReadAhead, _ = strconv.Atoi(text(device, "queue/read_ahead_kb")) // 0: unknown
	return d, nil
}

// isVirtual reports whether a disk is one of a virtual machine. Only x86 processors say that there
// is a hypervisor: elsewhere the names that disk and machine are given tell.
func isVirtual(root, device string) bool {
	name := filepath.Base(device)
	if strings.HasPrefix(name, "vd") || strings.HasPrefix(name, "xvd") || strings.Contains(device, "/virtio") ||
		strings.Contains(text(root, "proc/cpuinfo"), " hypervisor") {
		return true
	}
	names := strings.ToLower(strings.Join([]string{
		text(device, "device/vendor"), text(device, "device/model"), text(root, "sys/class/dmi/id/sys_vendor"), text(root, "sys/class/dmi/id/product_name"),
	}, " "))
	signs := []string{"qemu", "kvm", "vmware", "vbox", "virtual machine", "openstack", "compute engine", "msft"}
	return slices.ContainsFunc(signs, func(sign string) bool { return strings.Contains(names, sign) })
}

// mounted returns what mountinfo says of the filesystem of dir: the last of the deepest
// mount points above it, which hides all before.
func mounted(mountinfo, dir string) tuning.Disk {
	var found tuning.Disk
	deepest := -1
	for line := range strings.Lines(mountinfo) {
		left, right, ok := strings.Cut(line, " - ")
		at, what := strings.Fields(left), strings.Fields(right)
		const device, point, options = 2, 4, 5
		if !ok || len(at) <= options || len(what) == 0 {
			continue
		}
		mount := unescape(at[point])
		if !within(dir, mount) || len(mount) < deepest {
			continue
		}
		deepest = len(mount)
		found = tuning.Disk{Device: at[device], Filesystem: what[0], Options: strings.Split(at[options], ",")}
		if len(what) > 2 { //nolint:mnd // type, source, options of the filesystem itself
			found.Options = append(found.Options, strings.Split(what[2], ",")...)
		}
	}
	return found
}

func within(dir, mount string) bool {
	return dir == mount || mount == "/" || strings.HasPrefix(dir, mount+"/")
}

// unescape reads the octal numbers that stand for blanks in mountinfo.
func unescape(s string) string {
	return strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`).Replace(s)
}
