package agent

import (
	"fmt"
	"os"
)

// removeAll deletes a folder that a former attempt left behind.
func removeAll(path string) error {
	if err := os.RemoveAll(path); err != nil {
		return fmt.Errorf("remove leftovers: %w", err)
	}
	return nil
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// DataDir returns where PostgreSQL's data is.
func (a *Agent) DataDir() string { return a.paths.data }
