package nodecmd

import (
	"io"
	"log/slog"

	"github.com/xpd-platform/xpd/pgcluster"
)

// NewDaemonLogger returns a JSON logger that redacts credentials in commands such as archive_command.
func NewDaemonLogger(w io.Writer, level slog.Level) *slog.Logger {
	return slog.New(slog.NewJSONHandler(w, &slog.HandlerOptions{Level: level, ReplaceAttr: redactCredentials}))
}

func redactCredentials(_ []string, a slog.Attr) slog.Attr {
	switch a.Value.Any().(type) {
	case string, []string, error:
		if text := a.Value.String(); pgcluster.NamesCommand(text) {
			a.Value = slog.StringValue(pgcluster.HideKeys(text))
		}
	}
	return a
}
