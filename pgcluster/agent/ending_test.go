package agent

import (
	"context"
	"log/slog"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/postmaster"
)

// The postmaster has crashed after an order was done, but its backends have not exited yet. The agent must not retry
// the order. A retry would wait for the backends, fail, and leave a misleading error in the report.
func TestAgent_attemptsNothingWhileItsServerEnds(t *testing.T) {
	t.Parallel()
	a, err := New(idleNodeOptions(t))
	if err != nil {
		t.Fatal(err)
	}
	s := a.startFakeServer(t)
	a.orders.order, a.orders.accepted = pgcluster.Order{Kind: pgcluster.OrderLead, Node: "n1"}, 1
	a.publisher.report.Process, a.publisher.report.Order = pgcluster.ProcessRunning, pgcluster.OrderStatus{Kind: pgcluster.OrderLead, Done: true}
	a.server.publishCrash(s)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	if pause := a.attemptOrder(ctx); pause != reviewInterval {
		t.Errorf("attemptOrder() = %v, want %v, as when there is nothing to do", pause, reviewInterval)
	}
}

// startFakeServer gives the agent a fake postmaster process, which runs until the test ends.
func (a *Agent) startFakeServer(t *testing.T) *postmaster.Server {
	t.Helper()
	fakeBinDir, err := filepath.Abs("../internal/postmaster/testdata")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	a.postmaster = postmaster.New(postmaster.Options{BinDir: fakeBinDir, WorkDir: dir, Data: dir, Log: filepath.Join(dir, "log")}, slog.New(slog.DiscardHandler))
	a.server.postmaster = a.postmaster
	s, err := a.postmaster.Start([]string{"PLAY=exec sleep 600"})
	if err != nil {
		t.Fatal(err)
	}
	a.postmaster.Watch(s, func() {})
	t.Cleanup(func() {
		if err := s.Signal(syscall.SIGKILL); err != nil {
			t.Error(err)
		}
		<-s.Exited()
	})
	return s
}
