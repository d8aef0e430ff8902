package agent_test

import (
	"bytes"
	"context"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

// logBuffer collects log output, and is safe for concurrent use.
type logBuffer struct {
	mu  sync.Mutex
	all bytes.Buffer
}

func (j *logBuffer) Write(p []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.all.Write(p)
}

func (j *logBuffer) contains(text string) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return strings.Contains(j.all.String(), text)
}

// The agent reports an application that uses up the connections, a manual edit of postgresql.conf, and a shutdown
// outside xpd.
func TestAgent_reportsManualChanges(t *testing.T) {
	t.Parallel()
	var log logBuffer
	n := newNodesWith(t, 1, func(o *agent.Options) {
		o.Settings["max_connections"] = "24"
		o.Logger = slog.New(slog.NewTextHandler(&log, nil))
	})[0]
	initCluster([]*node{n}, false)
	admin := n.connectAdmin()
	if got := query[string](t, admin, "SELECT lower('Ä') || datcollate FROM pg_database WHERE datname = 'postgres'"); got != "äC" {
		t.Errorf("a database for applications: %q", got)
	}

	exec(t, admin, "CREATE ROLE shop LOGIN PASSWORD 'swordfish'")
	if _, err := pgx.Connect(t.Context(), n.dsn("shop", "swordfish", agent.Database)); err == nil || !strings.Contains(err.Error(), "permission denied") {
		t.Errorf("an application can connect to xpd's database: %v", err)
	}
	n.awaitReport("the crowd", func(r pgcluster.Report) bool {
		for { // Refill on every poll, because the agent may have held a connection slot briefly.
			conn, err := pgx.Connect(t.Context(), n.dsn("shop", "swordfish", "postgres"))
			if err != nil {
				break
			}
			t.Cleanup(func() { _ = conn.Close(context.Background()) })
		}
		return len(r.Crowd) > 0 && strings.Contains(r.Crowd[0], " by shop in postgres (")
	})

	appendTo(t, filepath.Join(n.opts.Dir, "pg", "conf", "postgresql.conf"), "work_mem = '1GB'\n")
	n.awaitReport("advice", func(pgcluster.Report) bool {
		return log.contains("work_mem = '1GB'") && log.contains("pgctl settings set")
	})

	runAsPostgres(t, "pg_ctl", "-D", filepath.Join(n.opts.Dir, "pg", "data"), "-w", "-m", "fast", "stop")
	r := n.awaitReport("the end", func(r pgcluster.Report) bool { return r.Down() })
	if !r.ByOthers || !strings.Contains(r.LastError, "shut down outside xpd") {
		t.Errorf("a manual stop is reported as %s, stopped by others %v: %s", r.Process, r.ByOthers, r.LastError)
	}
}
