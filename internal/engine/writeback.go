package engine

import (
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

const (
	maxUnpacedBytes   = 128 << 20 // Smaller temporary files stay in the page cache, and usually never reach the disk.
	writebackInterval = 50 * time.Millisecond
	spillPollInterval = time.Second // while the temporary files are small
)

// PaceWriteback writes the large temporary files of a DuckDB database to the disk while they grow, and never returns. The kernel would
// otherwise collect gigabytes of dirty pages and write them at once, and PostgreSQL's commits on the same disk would wait.
// The writes have the I/O priority of the calling process. Errors are ignored, because the writes are only a hint.
func PaceWriteback(database string) {
	for {
		delay := spillPollInterval
		for _, path := range listLargeSpill(database) {
			if f, err := os.Open(path); err == nil {
				_ = unix.SyncFileRange(int(f.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE)
				_ = f.Close()
			}
			delay = writebackInterval
		}
		time.Sleep(delay) //nolint:forbidigo // The loop ends with the engine's process, which has no context.
	}
}

// listLargeSpill returns the temporary files of a database if their total size exceeds maxUnpacedBytes. The list must not include the
// database itself, because closing any descriptor of that file would release DuckDB's lock.
func listLargeSpill(database string) (paths []string) {
	dir := database + ".tmp"
	entries, _ := os.ReadDir(dir) // DuckDB creates the directory on demand.
	var total int64
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil {
			paths, total = append(paths, filepath.Join(dir, entry.Name())), total+info.Size()
		}
	}
	if total <= maxUnpacedBytes {
		return nil
	}
	return paths
}
