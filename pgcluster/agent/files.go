package agent

import "os"

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// DataDir returns where PostgreSQL's data is.
func (a *Agent) DataDir() string { return a.paths.data }
