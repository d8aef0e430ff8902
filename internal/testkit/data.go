package testkit

import (
	"os"
	"path/filepath"
	"testing"
)

// dataVariable is the environment variable with the directory of the public data sets, which docs/internals/testing.md lists.
const dataVariable = "XPD_TEST_DATA"

// PublicData returns the path of a public data set. It skips the test unless XPD_TEST_DATA is set.
func PublicData(tb testing.TB, name string) string {
	tb.Helper()
	dir := os.Getenv(dataVariable)
	if dir == "" {
		tb.Skipf("this test needs a public data set: set %s to a directory with the file %s", dataVariable, name)
	}
	path := filepath.Join(dir, name)
	if _, err := os.Stat(path); err != nil { //nolint:gosec // The person who runs the tests chooses the directory.
		tb.Fatalf("%s must be the absolute path of a directory with the file %s: %v", dataVariable, name, err)
	}
	return path
}
