package agent_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"os"
	osexec "os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

// readArchiveKey returns the value of ARCHIVE_KEY in the environment of a command that PostgreSQL runs.
func (n *node) readArchiveKey() string {
	n.t.Helper()
	found := filepath.Join(n.opts.Dir, "pg", "found")
	exec(n.t, n.connectAdmin(), "COPY (SELECT 1) TO PROGRAM 'printenv ARCHIVE_KEY > "+found+"'")
	b, err := os.ReadFile(found)
	if err != nil {
		n.t.Fatal(err)
	}
	return strings.TrimSpace(string(b))
}

// The server to adopt is unusual in three ways. A DBA is repairing the server in single-user mode, the database
// postgres does not exist, and archive_command gets a key from the environment file of Debian's pg_ctlcluster.
func TestAgent_adoptsUnusualInstallation(t *testing.T) {
	t.Parallel()
	n := newNodes(t, 1)[0]
	s := startExistingCluster(t, []int{n.member.PGPort})
	dba := s.connect(t, s.socketDSN("user=dba dbname=template1", n.member.PGPort))
	exec(t, dba, "DROP DATABASE postgres WITH (FORCE)")
	runAsPostgres(t, "pg_ctl", "-D", s.data[0], "-w", "-m", "fast", "stop")
	environment := filepath.Join(s.data[0], "environment")
	if err := os.WriteFile(environment, []byte("# of pg_ctlcluster\nARCHIVE_KEY = 'it''s secret'\nPGSSLMODE = verify-full\n"), 0o644); err != nil {
		t.Fatal(err)
	}

	repair := osexec.CommandContext(t.Context(), filepath.Join(pgtest.BinDir(t), "postgres"), "--single", "-D", s.data[0], "template1")
	cred, err := pgtest.Credential()
	if err != nil {
		t.Fatal(err)
	}
	repair.Dir, repair.SysProcAttr = os.TempDir(), &syscall.SysProcAttr{Credential: cred}
	in, err := repair.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := repair.Start(); err != nil {
		t.Fatal(err)
	}
	n.awaitReport("file of the single-user mode", func(pgcluster.Report) bool {
		_, err := os.Stat(filepath.Join(s.data[0], "postmaster.pid"))
		return err == nil
	})
	restartToAdopt([]*node{n}, s)
	n.awaitReport("data", func(r pgcluster.Report) bool { return r.Process != pgcluster.ProcessStarting && r.SystemID != "" })
	lead := pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(1, 1), Barrier: true, Open: true}
	n.submitOrder(lead)
	n.awaitReport("refusal", func(r pgcluster.Report) bool { return strings.Contains(r.Order.Error, "stop the process first") })
	if err := in.Close(); err != nil { // Closing stdin ends the single-user session.
		t.Fatal(err)
	}
	if err := repair.Wait(); err != nil {
		t.Fatalf("the single-user session ended: %v", err)
	}

	n.awaitReport("the lead", func(r pgcluster.Report) bool { return r.Order.Stamp == lead.Stamp && r.Order.Done })
	if got := n.readArchiveKey(); got != "it's secret" {
		t.Errorf("an archive_command finds the key %q", got)
	}
	// The agent does not depend on the database postgres, and connects to another database instead.
	exec(t, n.connect("xpd_admin", n.opts.Secrets.Admin, "xpd"), "DROP DATABASE postgres WITH (FORCE)")
	n.runOrder(pgcluster.Order{Kind: pgcluster.OrderCheckpoint, Stamp: stamp(1, 2)})
	n.runOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(1, 3), Barrier: true, Open: true})
}

// The agent rejects a data directory with a nonstandard WAL block size before it changes anything.
func TestAgent_refusesOtherWALBlockSize(t *testing.T) {
	t.Parallel()
	data := filepath.Join(pgtest.Dir(t), "data")
	n := newNodes(t, 1)[0]
	n.runOrder(pgcluster.Order{Kind: pgcluster.OrderInit, Stamp: stamp(1, 1)})
	n.runOrder(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(1, 2)})
	if err := os.Rename(filepath.Join(n.opts.Dir, "pg", "data"), data); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(data, "global", "pg_control")
	control, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	sizes := func(block uint32) []byte { // pg_control stores relseg_size, followed by xlog_blcksz.
		return binary.NativeEndian.AppendUint32(binary.NativeEndian.AppendUint32(nil, 131072), block)
	}
	if err := os.WriteFile(path, bytes.Replace(control, sizes(8192), sizes(32768), 1), 0o600); err != nil {
		t.Fatal(err)
	}
	o := n.opts
	o.Dir, o.DataDir, o.Adopt, o.Registry = pgtest.Dir(t), data, true, prometheus.NewRegistry()
	a, err := agent.New(o)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	if err := a.Run(ctx); err == nil || !strings.Contains(err.Error(), "blocks of 32768 bytes") {
		t.Errorf("Run() = %v, want the data refused", err)
	}
}
