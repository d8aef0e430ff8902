package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
)

func TestWaitLimit_stopsWaitingAtTheTimeout(t *testing.T) {
	t.Parallel()
	for commandLine, unfinished := range map[string]any{
		"feed run orders": client.Feed{Name: "orders", State: "running", Asked: 1, Running: &client.FeedRun{}},
		"model train als": client.Model{Name: "als", State: "training", Asked: 1},
	} {
		t.Run(commandLine, func(t *testing.T) {
			t.Parallel()
			node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Content-Type", "application/json")
				_ = json.NewEncoder(w).Encode(unfinished)
			}))
			defer node.Close()
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			defer cancel()
			var out bytes.Buffer
			err := run(ctx, append(strings.Fields(commandLine), "--timeout", "2s", "--server", node.URL), command.Streams{Out: &out, Err: &out})
			if !errors.Is(err, command.ExitError{Code: 1}) || !strings.Contains(out.String(), "did not finish within --timeout") {
				t.Errorf("got %v and the output %q, want exit code 1 and the timeout", err, &out)
			}
			if ctx.Err() != nil {
				t.Error("the command waited until its context ended")
			}
		})
	}
}
