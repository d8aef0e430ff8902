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
)

func TestModelTrain_stopsWaitingAtTheTimeout(t *testing.T) {
	t.Parallel()
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(client.Model{Name: "als", State: "training", Asked: 1})
	}))
	defer node.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	var out bytes.Buffer
	err := run(ctx, []string{"model", "train", "als", "--timeout", "2s", "--server", node.URL}, streams{out: &out, err: &out})
	if !errors.Is(err, exitError{1}) || !strings.Contains(out.String(), "did not finish within --timeout") {
		t.Errorf("got %v and the output %q, want exit code 1 and the timeout", err, &out)
	}
}
