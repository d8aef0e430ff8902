package main

import (
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/cmd/xpd/internal/nodecmd"
)

func TestDaemonLogger_hidesKeys(t *testing.T) {
	t.Parallel()
	const text = `archive_command "KEY=hush push", was by default`
	var out strings.Builder
	nodecmd.NewDaemonLogger(&out, slog.LevelInfo).InfoContext(t.Context(), "changed", "reason", text, "error", errors.New(text), "lines", []string{text})
	if got := out.String(); strings.Count(got, "KEY=(hidden) push") != 3 {
		t.Errorf("logged %s", got)
	}
}
