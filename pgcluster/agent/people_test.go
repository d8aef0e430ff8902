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

// journal is a log that a test reads.
type journal struct {
	mu  sync.Mutex
	all bytes.Buffer
}

func (j *journal) Write(p []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.all.Write(p)
}

func (j *journal) says(text string) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return strings.Contains(j.all.String(), text)
}

// What people do to a server that is not theirs alone, and what they are told.
func TestAgent_reportsManualChanges(t *testing.T) {
	t.Parallel()
	var log journal
	n := newNodesWith(t, 1, func(o *agent.Options) {
		o.Settings["max_connections"] = "24"
		o.Logger = slog.New(slog.NewTextHandler(&log, nil))
	})[0]
	initialize([]*node{n}, false)
	admin := n.admin()
	if got := query[string](t, admin, "SELECT lower('Ä') || datcollate FROM pg_database WHERE datname = 'postgres'"); got != "äC" {
		t.Errorf("a database for applications: %q", got)
	}

	exec(t, admin, "CREATE ROLE shop LOGIN PASSWORD 'swordfish'")
	if _, err := pgx.Connect(t.Context(), n.dsn("shop", "swordfish", agent.Database)); err == nil || !strings.Contains(err.Error(), "permission denied") {
		t.Errorf("an application gets into xpd's database: %v", err)
	}
	n.await("the crowd", func(r pgcluster.Report) bool {
		for { // again and again: a place may have been the agent's for a moment
			conn, err := pgx.Connect(t.Context(), n.dsn("shop", "swordfish", "postgres"))
			if err != nil {
				break
			}
			t.Cleanup(func() { _ = conn.Close(context.Background()) })
		}
		return len(r.Crowd) > 0 && strings.Contains(r.Crowd[0], " by shop in postgres (")
	})

	appendTo(t, filepath.Join(n.o.Dir, "pg", "conf", "postgresql.conf"), "work_mem = '1GB'\n")
	n.await("advice", func(pgcluster.Report) bool { return log.says("work_mem = '1GB'") && log.says("pgctl settings set") })

	asPostgres(t, "pg_ctl", "-D", filepath.Join(n.o.Dir, "pg", "data"), "-w", "-m", "fast", "stop")
	r := n.await("the end", func(r pgcluster.Report) bool { return r.Down() })
	if !r.ByOthers || !strings.Contains(r.LastError, "shut down outside xpd") {
		t.Errorf("a stop by hand is reported as %s, by others %v: %s", r.Process, r.ByOthers, r.LastError)
	}
}
