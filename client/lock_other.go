//go:build !unix || aix || solaris

package client

import "os"

// canLock is false on systems without flock. There, a Recorder adopts leftover files only when it is opened, and each
// Recorder needs its own directory.
const canLock = false

func lockFile(*os.File) error { return nil }
