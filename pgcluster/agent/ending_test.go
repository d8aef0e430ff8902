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

// TestAgent_attemptsNothingWhileItsServerEnds looks at an order that was done when PostgreSQL
// died, whose backends have not ended yet: an attempt would wait for them only to fail, and
// its error would stay for people to read.
func TestAgent_attemptsNothingWhileItsServerEnds(t *testing.T) {
	t.Parallel()
	a, err := New(idleNodeOptions(t))
	if err != nil {
		t.Fatal(err)
	}
	s := a.pretend(t)
	a.orders.order, a.orders.accepted = pgcluster.Order{Kind: pgcluster.OrderLead, Node: "n1"}, 1
	a.publisher.report.Process, a.publisher.report.Order = pgcluster.ProcessRunning, pgcluster.OrderStatus{Kind: pgcluster.OrderLead, Done: true}
	a.server.publishCrash(s)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	if pause := a.attemptOrder(ctx); pause != reviewInterval {
		t.Errorf("attempt() = %v, want %v, as when there is nothing to do", pause, reviewInterval)
	}
}

// pretend gives the agent a server that is none, until the test ends.
func (a *Agent) pretend(t *testing.T) *postmaster.Server {
	t.Helper()
	players, err := filepath.Abs("../internal/postmaster/testdata")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	a.postmaster = postmaster.New(postmaster.Options{BinDir: players, WorkDir: dir, Data: dir, Log: filepath.Join(dir, "log")}, slog.New(slog.DiscardHandler))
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
