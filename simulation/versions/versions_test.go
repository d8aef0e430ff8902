package versions_test

import (
	"cmp"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// programEnvVar names the environment variable that gives a test in a chroot the path of xpd.
const programEnvVar = "XPD_TEST_PROGRAM"

// TestVersions builds the binaries once, and runs TestInRoot in the chroot of each PostgreSQL version.
func TestVersions(t *testing.T) { //nolint:paralleltest // the test needs the whole machine
	if testing.Short() || os.Geteuid() != 0 || os.Getenv(programEnvVar) != "" {
		t.Skip("only root can enter another Debian")
	}
	dir, err := filepath.Abs("../../bin/versions") // The checkout is visible in the chroots.
	if err != nil {
		t.Fatal(err)
	}
	run := func(t *testing.T, name string, args ...string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), name, args...)
		cmd.Env = append(os.Environ(), "CGO_ENABLED=0", programEnvVar+"="+clustertest.Program(t, "xpd"))
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
		}
	}
	run(t, "go", "test", "-c", "-o", dir+"/test", ".")
	const in = "../../scripts/in-debian.sh"
	for _, major := range []string{"17", "18"} { //nolint:paralleltest // see above
		t.Run(major, func(t *testing.T) { run(t, in, major, dir+"/test", "-test.run=^TestInRoot$") })
	}
	t.Run("15 on Debian 13", func(t *testing.T) { //nolint:paralleltest // see above
		run(t, in, "17", dir+"/test", "-test.run=^TestInRoot_takesTheClustersVersion$")
	})
	t.Run("15 to 17", func(t *testing.T) { run(t, in, "17", dir+"/test", "-test.run=^TestUpgrade$") }) //nolint:paralleltest // see above
}

// startCluster starts a cluster, waits until it is ready, and checks that all nodes run the given major version.
func startCluster(t *testing.T, major string, o localcluster.Options) *localcluster.Cluster {
	t.Helper()
	if o.Binary = cmp.Or(o.Binary, os.Getenv(programEnvVar)); o.Binary == "" {
		t.Skip("TestVersions runs this test in a subprocess")
	}
	var err error
	if o.Dir, err = faulttest.MakeDir(""); err != nil {
		t.Fatal(err)
	}
	o.Nodes, o.PGUser, o.Settings = cmp.Or(o.Nodes, 3), "postgres", append(o.Settings, faulttest.Buffers)
	c, err := localcluster.Open(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		for _, m := range c.Members() {
			if t.Failed() {
				t.Logf("end of the log of %s:\n%s", m.ID, c.Log(m.ID))
			}
		}
		if err := errors.Join(faulttest.KeepLogs(c), c.Stop(context.WithoutCancel(t.Context()))); err != nil {
			t.Error(err)
		}
		_ = os.RemoveAll(o.Dir) // The directory is in the chroot's /tmp.
	})
	ctx, cancel := context.WithTimeout(t.Context(), 2*faulttest.Patience)
	defer cancel()
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	if err := c.WaitReady(ctx); err != nil {
		t.Fatal(err)
	}
	for _, m := range c.Members() {
		if got, err := os.ReadFile(filepath.Join(c.Dir(), string(m.ID), "pg", "data", "PG_VERSION")); string(got) != major+"\n" {
			t.Fatalf("%s has data of %q, %v, want %s", m.ID, got, err, major)
		}
	}
	return c
}

// TestInRoot lets xpd find the newest PostgreSQL, and runs the failover demo under load.
func TestInRoot(t *testing.T) { //nolint:paralleltest // see above
	c := startCluster(t, os.Getenv("XPD_PG"), localcluster.Options{})
	report, err := simulation.Demo(t.Context(), c, simulation.DemoOptions{Options: simulation.Options{Rate: 50, Seed: 1, Progress: t.Output()}})
	if err != nil || report.Err() != nil {
		t.Errorf("Demo() = %v, %v", report.Err(), err)
	}
}

// The first node has PostgreSQL 15. The other two nodes must use 15 too, although their default is 17.
func TestInRoot_takesTheClustersVersion(t *testing.T) { //nolint:paralleltest // see above
	startCluster(t, "15", localcluster.Options{
		PGBin: "/usr/lib/postgresql/15/bin", Flags: map[pgcluster.NodeID][]string{"n2": {"--pg-bin="}, "n3": {"--pg-bin="}},
	})
}
