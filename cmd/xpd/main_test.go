package main

import (
	"testing"

	"github.com/xpd-platform/xpd/cmd/internal/clitest"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
)

func TestMain(m *testing.M) {
	clitest.ClearSettings(newTestParser, command.TokenEnv)
	m.Run()
}

func TestEnvironment_callerSettingsAreIgnored(t *testing.T) {
	t.Parallel()
	clitest.CheckIgnoresSettings(t, "TestEdge_packagedConfiguration", "XPD_SERVER=127.0.0.1:1", "XPD_EDGE_DIR=elsewhere")
}
