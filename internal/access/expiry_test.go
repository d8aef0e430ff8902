package access_test

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/internal/access"
)

func TestGuard_exportsNextServiceTokenExpiry(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "tokens")
	if err := os.WriteFile(file, fmt.Appendf(nil, `
later assign sha256:%064d expires=2203-01-01T00:00:00Z
next ingest,dba sha256:%064d expires=2202-01-01T00:00:00Z
person dba sha256:%064d expires=2201-01-01T00:00:00Z
past assign sha256:%064d expires=2001-01-01T00:00:00Z
endless page sha256:%064d`, 1, 2, 3, 4, 5), 0o600); err != nil {
		t.Fatal(err)
	}
	logger, registry := slog.New(slog.DiscardHandler), prometheus.NewRegistry()
	tokens, err := access.Open(file, logger)
	if err != nil {
		t.Fatal(err)
	}
	access.New(access.Options{Tokens: tokens, Logger: logger, Registry: registry})
	families, err := registry.Gather()
	var got time.Time
	for _, f := range families {
		if f.GetName() == "xpd_access_token_expiry_timestamp_seconds" {
			got = time.Unix(int64(f.GetMetric()[0].GetGauge().GetValue()), 0).UTC()
		}
	}
	if err != nil || got.Year() != 2202 {
		t.Errorf("the next expiry is %v, %v, want that in 2202", got, err)
	}
}
