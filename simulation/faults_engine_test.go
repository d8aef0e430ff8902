package simulation_test

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/internal/enginetest"
)

// engineFault is a cluster under load whose report engines work.
type engineFault struct {
	*simulation.Session

	t                *testing.T
	program          string
	primary, standby pgcluster.NodeID // the roles before the fault
}

// runEngineFault runs script under load on a new cluster. The reports of every engine must be right before and after the script.
func runEngineFault(t *testing.T, script func(context.Context, engineFault)) simulation.Report {
	t.Helper()
	slow(t)
	f := engineFault{t: t, program: enginetest.Program(t)}
	c := dedicated(t, &bed{}).use(t)
	r := faulttest.Run(t, c, faulttest.Rules{}, func(ctx context.Context, s *simulation.Session) error {
		primary, standbys, err := s.Roles(ctx)
		testkit.NoError(f.t, err)
		f.Session, f.primary, f.standby = s, primary, standbys[0]
		testkit.NoError(f.t, enginetest.CheckReports(ctx, c))
		return s.Disturb(ctx, t.Name(), func(ctx context.Context) error {
			script(ctx, f)
			return enginetest.CheckReports(ctx, c)
		})
	})
	ctx, cancel := context.WithTimeout(t.Context(), faulttest.Patience)
	defer cancel()
	testkit.NoError(f.t, enginetest.CheckReports(ctx, c)) // Without the load, the check is exact.
	return r
}

func (f engineFault) await(ctx context.Context, description string, ok func() bool) {
	f.t.Helper()
	if err := poll.Until(ctx, 200*time.Millisecond, func(context.Context) (bool, error) { return ok(), nil }); err != nil {
		f.t.Fatalf("wait until %s: %v", description, err)
	}
}

func (f engineFault) readMetric(ctx context.Context, id pgcluster.NodeID, name string) float64 {
	f.t.Helper()
	value, err := enginetest.ReadMetric(ctx, f.Cluster, id, name)
	testkit.NoError(f.t, err)
	return value
}

func TestFaults_reportEngineKilled(t *testing.T) { //nolint:paralleltest // one cluster runs at a time
	testEngineSignal(t, syscall.SIGKILL, "signal: killed")
}

func TestFaults_reportEngineHangs(t *testing.T) { //nolint:paralleltest // one cluster runs at a time
	testEngineSignal(t, syscall.SIGSTOP, "respond")
}

// testEngineSignal sends a signal to each engine that the primary starts, until pgctl doctor names the cause.
func testEngineSignal(t *testing.T, signal syscall.Signal, cause string) {
	t.Helper()
	const engineFails = "XPD-D070"
	r := runEngineFault(t, func(ctx context.Context, f engineFault) {
		var doctor string
		hasFallenBack := false
		f.await(ctx, "a report comes from PostgreSQL and pgctl doctor reports "+engineFails, func() bool {
			if pid, err := enginetest.FindPID(enginetest.Dir(f.Cluster, f.primary)); err == nil {
				_ = syscall.Kill(pid, signal) // The engine may have exited.
			}
			engine, err := enginetest.CheckReport(ctx, f.Cluster, f.primary)
			testkit.NoError(f.t, err)
			hasFallenBack = hasFallenBack || engine == "postgresql"
			doctor, _ = pgctl(ctx, f.Cluster.Env(), "--json", "doctor") // A warning sets the exit code.
			return hasFallenBack && strings.Contains(doctor, engineFails)
		})
		if !strings.Contains(doctor, cause) {
			t.Errorf("pgctl doctor does not name the cause %q:\n%s", cause, doctor)
		}
		f.Repaired()
		testkit.NoError(f.t, enginetest.CheckReports(ctx, f.Cluster))
		if restarts, builds := f.readMetric(ctx, f.primary, "restarts_total"), f.readMetric(ctx, f.primary, "builds_total"); restarts == 0 || builds != 1 {
			t.Errorf("%v restarts and %v builds, want a restart and only the first build", restarts, builds)
		}
	})
	faulttest.ExpectMove(t, r, false)
}

func TestFaults_reportsAfterThePrimaryIsLost(t *testing.T) { //nolint:paralleltest // one cluster runs at a time
	r := runEngineFault(t, func(ctx context.Context, f engineFault) {
		testkit.NoError(f.t, f.Failover(ctx, func() error { return f.Cluster.KillNode(ctx, f.primary) }))
		testkit.NoError(f.t, f.AwaitEnrolment(ctx, time.Now()))
		testkit.NoError(f.t, enginetest.CheckReports(ctx, f.Cluster, f.primary))
		testkit.NoError(f.t, f.Cluster.StartNode(f.primary))
		f.Repaired()
		testkit.NoError(f.t, f.Cluster.WaitReady(ctx))
		testkit.NoError(f.t, enginetest.CheckReports(ctx, f.Cluster))
		for _, m := range f.Cluster.Members() {
			want := 1.0
			if m.ID == f.primary {
				want = 0 // The restart has reset the counter.
			}
			if got := f.readMetric(ctx, m.ID, "builds_total"); got != want {
				t.Errorf("%s has built its copy %v times, want %v", m.ID, got, want)
			}
		}
	})
	faulttest.ExpectMove(t, r, true)
}

func TestFaults_reportCopiesAfterAnErasure(t *testing.T) { //nolint:paralleltest // one cluster runs at a time
	runEngineFault(t, func(ctx context.Context, f engineFault) {
		buyer, err := enginetest.AddBuyer(ctx, f.Cluster, f.program)
		testkit.NoError(f.t, err)
		oldFiles := map[string]os.FileInfo{}
		for _, m := range f.Cluster.Members() {
			file, err := os.Open(filepath.Join(enginetest.Dir(f.Cluster, m.ID), enginetest.CopyFile))
			testkit.NoError(f.t, err)
			defer file.Close() // No new file can get the inode of an open file.
			oldFiles[file.Name()], err = file.Stat()
			testkit.NoError(f.t, err)
		}
		testkit.NoError(f.t, f.Cluster.KillNode(ctx, f.standby))
		testkit.NoError(f.t, buyer.Erase(ctx, f.primary))
		testkit.NoError(f.t, enginetest.CheckReports(ctx, f.Cluster, f.standby))
		testkit.NoError(f.t, f.Cluster.StartNode(f.standby))
		f.Repaired()
		testkit.NoError(f.t, buyer.AwaitAbsence(ctx))

		// Compression can hide a deleted row from a search of the bytes, so each file must also have been replaced.
		for path, old := range oldFiles {
			f.await(ctx, path+" is rewritten without the order ID", func() bool {
				current, err := os.Stat(path)
				return err == nil && !os.SameFile(old, current) && !anyFileContains(filepath.Dir(path), buyer.OrderID)
			})
		}
	})
}

func anyFileContains(dir, text string) (found bool) {
	_ = filepath.WalkDir(dir, func(path string, _ os.DirEntry, _ error) error {
		data, _ := os.ReadFile(path) // Directories and removed files have no data.
		found = found || bytes.Contains(data, []byte(text))
		return nil
	})
	return found
}
