// Package reporttest provides the report engine to xpd's tests. Its API may change.
package reporttest

import (
	"crypto/rand"
	"testing"

	"github.com/xpd-platform/xpd/internal/engine/enginetest"
	"github.com/xpd-platform/xpd/report"
)

// Engine returns options with which every report waits for the engine, and fails if the engine fails.
func Engine(tb testing.TB) report.EngineOptions {
	tb.Helper()
	return report.EngineOptions{Program: enginetest.Program(tb), Dir: tb.TempDir(), Node: rand.Text(), Required: true}
}
