//go:build !unix || aix || solaris

package client

import "os"

// Without locks a Recorder takes over files only when it is opened, and each needs its own folder.
const canLock = false

func lock(*os.File) error { return nil }
