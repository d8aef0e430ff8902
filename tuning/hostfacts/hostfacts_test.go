package hostfacts

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/xpd-platform/xpd/tuning"
)

// writeFakeRoot returns a temporary root directory with the given files and a /proc/meminfo.
func writeFakeRoot(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	files["proc/meminfo"] = "MemTotal:       16384000 kB\nMemFree:         1024 kB\n"
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestRead_limits(t *testing.T) {
	t.Parallel()
	const whole = 16384000 * tuning.KiB
	for name, c := range map[string]struct {
		files  map[string]string
		memory int64
		cpus   int
	}{
		"a host": {map[string]string{"proc/self/cgroup": "0::/system.slice/xpd.service\n", "sys/fs/cgroup/system.slice/memory.max": "max\n"}, whole, 8},
		"version 2": {map[string]string{
			"proc/self/cgroup": "0::/\n", "sys/fs/cgroup/memory.max": "2147483648\n", "sys/fs/cgroup/cpu.max": "250000 100000\n",
		}, 2 * tuning.GiB, 2},
		"version 2, a group above allows less": {map[string]string{
			"proc/self/cgroup": "0::/a/b\n", "sys/fs/cgroup/a/b/memory.max": "4294967296\n", "sys/fs/cgroup/a/memory.max": "1073741824\n",
		}, tuning.GiB, 8},
		"version 1, with the host's path": {map[string]string{
			"proc/self/cgroup":                           "4:memory:/docker/abc\n3:cpu,cpuacct:/docker/abc\n",
			"sys/fs/cgroup/memory/memory.limit_in_bytes": "3221225472\n", "sys/fs/cgroup/cpu/cpu.cfs_quota_us": "50000\n", "sys/fs/cgroup/cpu/cpu.cfs_period_us": "100000\n",
		}, 3 * tuning.GiB, 1},
		"version 1 without a limit": {map[string]string{
			"proc/self/cgroup":                           "4:memory:/\n3:cpu,cpuacct:/\n",
			"sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n", "sys/fs/cgroup/cpu/cpu.cfs_quota_us": "-1\n", "sys/fs/cgroup/cpu/cpu.cfs_period_us": "100000\n",
		}, whole, 8},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h, err := readHost(writeFakeRoot(t, c.files), 8)
			if err != nil {
				t.Fatal(err)
			}
			if h.Memory != c.memory || h.CPUs != c.cpus {
				t.Errorf("got %d bytes and %d processors, want %d and %d", h.Memory, h.CPUs, c.memory, c.cpus)
			}
		})
	}
}

func TestRead_kernel(t *testing.T) {
	t.Parallel()
	h, err := readHost(writeFakeRoot(t, map[string]string{"proc/sys/vm/swappiness": "60\n", "sys/kernel/mm/transparent_hugepage/enabled": "always [madvise] never\n"}), 1)
	if err != nil {
		t.Fatal(err)
	}
	if h.Kernel["vm.swappiness"] != "60" || h.HugePages != "madvise" || len(h.Kernel) != 1 {
		t.Errorf("got %v and %q", h.Kernel, h.HugePages)
	}
}

func TestFindMount(t *testing.T) {
	t.Parallel()
	const info = `22 1 8:1 / / rw,relatime shared:1 - ext4 /dev/sda1 rw,discard
30 22 8:17 / /var/lib/xpd rw,noatime shared:5 - xfs /dev/sdb1 rw,logbsize=256k
31 22 0:30 / /var/lib/xpd2 rw - tmpfs tmpfs rw
32 22 8:33 / /mnt/two\040words rw - ext4 /dev/sdc1 rw
`
	for dir, want := range map[string]string{
		"/var/lib/xpd/pg/data": "8:17 xfs", "/var/lib/xpd": "8:17 xfs", "/var/lib/xpd22": "8:1 ext4", "/srv": "8:1 ext4", "/mnt/two words/x": "8:33 ext4",
	} {
		if d := findMount(info, dir); d.Device+" "+d.Filesystem != want {
			t.Errorf("%s: got %s %s, want %s", dir, d.Device, d.Filesystem, want)
		}
	}
}

// Read finds memory, CPUs and a disk on the real host.
func TestRead_thisHost(t *testing.T) {
	t.Parallel()
	h, err := Read(t.TempDir(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	if h.Memory < 64*tuning.MiB || h.CPUs < 1 || len(h.Disks) != 1 || h.Disks[0].Size == 0 || h.Disks[0].Filesystem == "" {
		t.Errorf("got %+v", h)
	}
}

func TestRead_containers(t *testing.T) {
	t.Parallel()
	for file, text := range map[string]string{
		".dockerenv": "", "run/.containerenv": "", "run/systemd/container": "lxc\n", "proc/self/environ": "PATH=/bin\x00KUBERNETES_SERVICE_HOST=10.0.0.1\x00",
		"etc/hostname": "a host",
	} {
		if h, err := readHost(writeFakeRoot(t, map[string]string{file: text}), 1); err != nil || h.Container != (text != "a host") {
			t.Errorf("with %s it is a container: %t, %v", file, h.Container, err)
		}
	}
}

// ARM CPUs have no hypervisor flag, so the disk's vendor or the product name must identify a virtual machine.
func TestIsVirtual_withoutHypervisorFlag(t *testing.T) {
	t.Parallel()
	const disk = "sys/block/sda"
	for name, tt := range map[string]struct {
		files map[string]string
		want  bool
	}{
		"by the disk":    {map[string]string{disk + "/device/vendor": "QEMU    \n"}, true},
		"by the machine": {map[string]string{"sys/class/dmi/id/product_name": "Virtual Machine\n"}, true},
		"a real one":     {map[string]string{disk + "/device/vendor": "ATA     \n", "sys/class/dmi/id/product_name": "PowerEdge R640\n"}, false},
	} {
		if dir := writeFakeRoot(t, tt.files); isVirtual(dir, filepath.Join(dir, disk)) != tt.want {
			t.Errorf("%s: isVirtual() = %t", name, !tt.want)
		}
	}
}
