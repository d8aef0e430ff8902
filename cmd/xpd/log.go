package main

import (
	"io"
	"log/slog"

	"github.com/xpd-platform/xpd/pgcluster"
)

// daemonLogger writes JSON, without the keys in commands such as archive_command.
func daemonLogger(w io.Writer, level slog.Level) *slog.Logger {
	return slog.New(slog.NewJSONHandler(w, &slog.HandlerOptions{Level: level, ReplaceAttr: hideKeys}))
}

func hideKeys(_ []string, a slog.Attr) slog.Attr {
	switch a.Value.Any().(type) {
	case string, []string, error:
		if text := a.Value.String(); pgcluster.NamesCommand(text) {
			a.Value = slog.StringValue(pgcluster.HideKeys(text))
		}
	}
	return a
}
