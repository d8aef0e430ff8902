package main

import (
	"context"
	"encoding/json"
	"io"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
	"github.com/xpd-platform/xpd/pgcluster"
)

type writerFunc func([]byte) (int, error)

func (w writerFunc) Write(p []byte) (int, error) { return w(p) }

// If the polled node dies, watch mode continues with the other members that the node had listed.
func TestWatch_survivesLossOfPolledNode(t *testing.T) {
	t.Parallel()
	servers := startServers(t, nil)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var seenBy []pgcluster.NodeID
	out := writerFunc(func(p []byte) (int, error) {
		var l struct {
			SeenBy pgcluster.NodeID `json:"seen_by"`
		}
		if err := json.Unmarshal(p, &l); err != nil {
			t.Errorf("%v in %s", err, p)
		}
		seenBy = append(seenBy, l.SeenBy)
		switch {
		case len(seenBy) == 1:
			servers["n2"].Close()
		case l.SeenBy != "n2" || len(seenBy) == 20:
			cancel()
		}
		return len(p), nil
	})
	err := run(ctx, []string{"--server", servers["n2"].URL, "status", "-w", "--json", "--every", "100ms"}, nil, out, io.Discard)
	if last := seenBy[len(seenBy)-1]; exitCode(err, io.Discard) != exitcode.OK || seenBy[0] != "n2" || (last != "n1" && last != "n3") {
		t.Errorf("run() = %v, seen by %q, want first n2 and then another one", err, seenBy)
	}
}

func TestWatch_everyTooShort(t *testing.T) {
	t.Parallel()
	got := pgctl(t.Context(), "127.0.0.1:1", nil, "status", "-w", "--every", "5ms")
	if got.code != exitcode.Failed || !strings.Contains(got.err, "--every 5ms is too short: the minimum is 100ms") {
		t.Errorf("exit code %d, stderr %q", got.code, got.err)
	}
}

// The exit code reflects the last status, or is exitcode.Unknown if no node responded.
func TestWatch_exitCode(t *testing.T) {
	t.Parallel()
	lost := newHealthyNode(t)
	situations["standby_lost"].change(lost)
	for url, want := range map[string]int{serveNode(t, lost): exitcode.Degraded, "127.0.0.1:1": exitcode.Unknown} {
		got := pgctl(t.Context(), url, nil, "status", "-w", "--timeout", "3s")
		if got.code != want {
			t.Errorf("%s: exit code %d, want %d; stdout %s, stderr %s", url, got.code, want, got.out, got.err)
		}
	}
}
