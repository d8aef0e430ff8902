// Package disk inspects the file systems that a node's PostgreSQL uses.
package disk

import (
	"fmt"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// Free returns the number of available bytes on the file system that contains dir.
func Free(dir string) (uint64, error) {
	free, _, err := Measure(dir)
	return free, err
}

// Measure returns the available and the total bytes of the file system that contains dir.
func Measure(dir string) (free, total uint64, err error) {
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return 0, 0, fmt.Errorf("cannot measure free disk space in %s: %w", dir, err)
	}
	return fs.Bavail * uint64(fs.Bsize), fs.Blocks * uint64(fs.Bsize), nil //nolint:gosec // a block's size is positive
}

// Mounted reports whether dir is a mount point, including a bind mount. A rename cannot replace a mount point.
func Mounted(dir string) (bool, error) {
	var self, parent unix.Statx_t
	for path, to := range map[string]*unix.Statx_t{dir: &self, filepath.Dir(dir): &parent} {
		if err := unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_BASIC_STATS, to); err != nil {
			return false, fmt.Errorf("stat %s: %w", path, err)
		}
	}
	otherDisk := self.Dev_major != parent.Dev_major || self.Dev_minor != parent.Dev_minor
	return otherDisk || self.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0, nil
}
