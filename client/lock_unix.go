//go:build unix && !aix && !solaris

package client

import (
	"os"
	"syscall"
)

// canLock is true on systems with flock, where several Recorders can share a directory by locking their queue files.
const canLock = true

// lockFile takes an exclusive lock on f, and fails if the file is already locked. The lock is released when the file is
// closed or the process exits.
func lockFile(f *os.File) error { return syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) }
