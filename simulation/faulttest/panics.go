package faulttest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/xpd-platform/xpd/internal/panics"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// CheckNoPanics returns an error if a node has logged a panic. The daemon survives the panics of its background workers, so
// a test would not notice them otherwise.
func CheckNoPanics(c *localcluster.Cluster) error {
	for _, m := range c.Members() {
		log, _ := os.ReadFile(filepath.Join(c.Dir(), string(m.ID), "xpd.log")) // A node that never started has no log.
		for line := range strings.Lines(string(log)) {
			if strings.Contains(line, `"msg":"`+panics.LogMessage) {
				return fmt.Errorf("the xpd of %s has panicked: %s", m.ID, line)
			}
		}
	}
	return nil
}
