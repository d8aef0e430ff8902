package agent_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// A server that is suspended with SIGSTOP is reported as running but unresponsive.
func TestAgent_hang(t *testing.T) {
	t.Parallel()
	n1 := startCluster(t, 1, false)[0]
	n1.awaitReport("an answer of a moment ago", func(r pgcluster.Report) bool { return r.AnsweredAgo < time.Second })
	pid, ok := n1.postmasterPID()
	if !ok {
		t.Fatal("no postmaster")
	}
	resume := suspendServer(t, pid)
	defer resume()
	r := n1.awaitReport("silence", func(r pgcluster.Report) bool { return r.AnsweredAgo >= time.Second })
	if !r.Running() || r.Role != pgcluster.RolePrimary {
		t.Errorf("a server that hangs is reported as %s, %s", r.Process, r.Role)
	}
	resume()
	n1.awaitReport("an answer", func(r pgcluster.Report) bool { return r.AnsweredAgo < time.Second })
}

// suspendServer sends SIGSTOP to a postmaster and then to its children, so that no new child can start in between. It
// returns a function that resumes the processes.
func suspendServer(t *testing.T, postmaster int) func() {
	t.Helper()
	if err := syscall.Kill(postmaster, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	pids := []int{postmaster}
	children, err := os.ReadFile(fmt.Sprintf("/proc/%[1]d/task/%[1]d/children", postmaster))
	if err != nil {
		t.Error(err)
	}
	for field := range strings.FieldsSeq(string(children)) {
		if pid, err := strconv.Atoi(field); err == nil && syscall.Kill(pid, syscall.SIGSTOP) == nil {
			pids = append(pids, pid)
		}
	}
	return func() {
		for _, pid := range pids {
			_ = syscall.Kill(pid, syscall.SIGCONT) // The process may have exited.
		}
	}
}

// The startup process hangs during a promotion. A fast or an immediate shutdown would wait for that process, so the
// agent must kill the server.
func TestAgent_cancelsHungPromotion(t *testing.T) {
	t.Parallel()
	n2 := startCluster(t, 2, true)[1]
	n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderRecruit, Stamp: stamp(2, 20)})
	startup := query[int](t, n2.connectAdmin(), "SELECT pid FROM pg_stat_activity WHERE backend_type = 'startup'")
	if err := syscall.Kill(startup, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Kill(startup, syscall.SIGCONT) }) // The process may have exited.
	n2.submitOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(2, 21), Sync: anyOf(1, "n1")})
	n2.awaitReport("promotion", func(r pgcluster.Report) bool { return r.Order.Step == "promoting" })
	n2.submitOrder(pgcluster.Order{Kind: pgcluster.OrderRecruit, Stamp: stamp(3, 22)})
	n2.awaitReport("a stop", func(r pgcluster.Report) bool { return r.Order.Step == "aborting the promotion" })
	n2.submitOrder(pgcluster.Order{Kind: pgcluster.OrderRecruit, Stamp: stamp(4, 23)}) // The new order continues the stop.
	n2.awaitReport("recruited", func(r pgcluster.Report) bool { return r.Recruited == 4 })
	log, err := os.ReadFile(filepath.Join(n2.opts.Dir, "pg", "log", "postgres.log"))
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(log), "received immediate shutdown request") {
		t.Error("PostgreSQL was left to wait for a process that hangs")
	}
}
