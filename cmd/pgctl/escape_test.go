package main

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/failover"
)

func TestOutput_hasNoControlCharacters(t *testing.T) {
	t.Parallel()
	const text = "red\x1b[31m\a\u009b2J\u202e"
	n := newHealthyNode(t)
	n.state.Audit = []failover.AuditEntry{{At: wallTime, Action: "pause", Reason: text}}
	n.state.History = []failover.Event{{At: wallTime, Kind: "settings", Reason: text}}
	n.state.Settings.Postgres = map[string]string{"application_name": text}
	n.overrideChange = func() error { return &failover.RefusedError{Reason: text} }
	url := serveNode(t, n)
	for _, command := range []string{"audit", "history", "settings", "resume", "audit --json"} {
		var out strings.Builder
		exitCode(run(t.Context(), strings.Fields("--server "+url+" "+command), nil, &out, &out), &out)
		if got := out.String(); strings.ContainsAny(got, "\x1b\a\u009b\u202e") || !strings.Contains(got, "[31m") {
			t.Errorf("pgctl %s prints %q", command, got)
		}
		var entries []failover.AuditEntry
		if command == "audit --json" && (json.Unmarshal([]byte(out.String()), &entries) != nil || entries[0].Reason != text) {
			t.Errorf("--json reads back as %+v", entries)
		}
	}
}
