//go:build unix && !aix && !solaris

package client

import (
	"os"
	"syscall"
)

const canLock = true

// lock fails if another has locked the file. The lock ends with the process.
func lock(f *os.File) error { return syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) }
