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

// readDisk describes the filesystem that contains dir. root is the directory that contains proc and sys, "/" except in tests.
func readDisk(root, dir string) (tuning.Disk, error) {
	dir, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return tuning.Disk{}, err
	}
	var size syscall.Statfs_t
	if err := syscall.Statfs(dir, &size); err != nil {
		return tuning.Disk{}, fmt.Errorf("read the size of the filesystem (statfs): %w", err)
	}
	d := findMount(readText(root, "proc/self/mountinfo"), dir)
	d.Size = int64(size.Blocks) * size.Bsize //nolint:gosec // no disk has 8 EiB
	device, err := filepath.EvalSymlinks(filepath.Join(root, "sys/dev/block", d.Device))
	if err != nil {
		return d, nil //nolint:nilerr // a network or overlay filesystem has no known block device
	}
	if _, err := os.Stat(filepath.Join(device, "queue")); err != nil {
		device = filepath.Dir(device) // For a partition, use the whole disk.
	}
	switch readText(device, "queue/rotational") {
	case "0":
		d.Kind = tuning.DiskFlash
	case "1":
		if !isVirtual(root, device) { // Virtual disks claim to rotate regardless of the real storage.
			d.Kind = tuning.DiskRotating
		}
	}
	d.Scheduler = selectedOption(readText(device, "queue/scheduler"))
	d.ReadAhead, _ = strconv.Atoi(readText(device, "queue/read_ahead_kb")) // 0: unknown
	return d, nil
}

// isVirtual reports whether a disk belongs to a virtual machine. Only x86 CPUs have a hypervisor flag, so it also
// checks the names of the disk and the machine.
func isVirtual(root, device string) bool {
	name := filepath.Base(device)
	if strings.HasPrefix(name, "vd") || strings.HasPrefix(name, "xvd") || strings.Contains(device, "/virtio") ||
		strings.Contains(readText(root, "proc/cpuinfo"), " hypervisor") {
		return true
	}
	names := strings.ToLower(strings.Join([]string{
		readText(device, "device/vendor"), readText(device, "device/model"),
		readText(root, "sys/class/dmi/id/sys_vendor"), readText(root, "sys/class/dmi/id/product_name"),
	}, " "))
	signs := []string{"qemu", "kvm", "vmware", "vbox", "virtual machine", "openstack", "compute engine", "msft"}
	return slices.ContainsFunc(signs, func(sign string) bool { return strings.Contains(names, sign) })
}

// findMount returns the mountinfo entry of the filesystem that contains dir. That is the deepest mount point above dir
// and, among equals, the last, which hides the earlier mounts.
func findMount(mountinfo, dir string) tuning.Disk {
	var found tuning.Disk
	deepest := -1
	for line := range strings.Lines(mountinfo) {
		left, right, ok := strings.Cut(line, " - ")
		mountFields, fsFields := strings.Fields(left), strings.Fields(right)
		const device, point, options = 2, 4, 5
		if !ok || len(mountFields) <= options || len(fsFields) == 0 {
			continue
		}
		mount := unescape(mountFields[point])
		if !isWithin(dir, mount) || len(mount) < deepest {
			continue
		}
		deepest = len(mount)
		found = tuning.Disk{Device: mountFields[device], Filesystem: fsFields[0], Options: strings.Split(mountFields[options], ",")}
		if len(fsFields) > 2 { //nolint:mnd // the fields are type, source and superblock options
			found.Options = append(found.Options, strings.Split(fsFields[2], ",")...)
		}
	}
	return found
}

func isWithin(dir, mount string) bool {
	return dir == mount || mount == "/" || strings.HasPrefix(dir, mount+"/")
}

// unescape decodes mountinfo's octal escapes for whitespace and backslashes.
func unescape(s string) string {
	return strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`).Replace(s)
}
