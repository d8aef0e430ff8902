package agent

import "os"

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// DataDir returns the path of PostgreSQL's data directory.
func (a *Agent) DataDir() string { return a.paths.data }
