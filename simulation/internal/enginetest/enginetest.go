// Package enginetest inspects the report engines of a running cluster, and checks their reports against PostgreSQL.
// Only tests import this package.
package enginetest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/engine"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// Program returns the path of the engine that the nodes of a test cluster find. It skips the test if there is no engine.
func Program(tb testing.TB) string {
	tb.Helper()
	for _, name := range []string{clustertest.Program(tb, engine.Program), engine.Program} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	tb.Skip("the report engine is missing: run make build")
	return ""
}

// Dir returns the directory of a node's columnar copy.
func Dir(c *localcluster.Cluster, id pgcluster.NodeID) string {
	return filepath.Join(c.Dir(), string(id), "columnar")
}

// FindPID returns the process ID of the engine that serves the copy in dir.
func FindPID(dir string) (int, error) {
	processes, _ := filepath.Glob("/proc/[0-9]*") // The pattern is valid.
	for _, p := range processes {
		cwd, _ := os.Readlink(p + "/cwd") // The process may have exited.
		program, _ := os.Readlink(p + "/exe")
		if cwd == dir && strings.HasPrefix(filepath.Base(program), engine.Program) {
			return strconv.Atoi(filepath.Base(p))
		}
	}
	return 0, fmt.Errorf("no engine runs in %s", dir)
}

// Signal waits until a node's engine runs, and sends the engine a signal.
func Signal(ctx context.Context, c *localcluster.Cluster, id pgcluster.NodeID, signal syscall.Signal) error {
	return retry(ctx, func() error {
		pid, err := FindPID(Dir(c, id))
		if err != nil {
			return err
		}
		return syscall.Kill(pid, signal)
	})
}

// ParseMetric returns the value of xpd_report_engine_NAME in a node's Prometheus metrics.
func ParseMetric(metrics, name string) (float64, error) {
	_, rest, found := strings.Cut(metrics, "\nxpd_report_engine_"+name+" ")
	if !found {
		return 0, fmt.Errorf("the metric xpd_report_engine_%s is missing in %.100q", name, metrics)
	}
	value, _, _ := strings.Cut(rest, "\n")
	return strconv.ParseFloat(value, 64)
}

// ReadMetric waits until a node responds, and returns the value of xpd_report_engine_NAME.
func ReadMetric(ctx context.Context, c *localcluster.Cluster, id pgcluster.NodeID, name string) (value float64, err error) {
	err = retry(ctx, func() (err error) {
		_, metrics := c.Get(ctx, id, "/metrics")
		value, err = ParseMetric(metrics, name)
		return err
	})
	return value, err
}

// retry calls try until it succeeds. If ctx ends first, the result includes the last error.
func retry(ctx context.Context, try func() error) error {
	var last error
	err := poll.Until(ctx, 200*time.Millisecond, func(ctx context.Context) (bool, error) {
		err := try()
		if err == nil || ctx.Err() == nil {
			last = err
		}
		return err == nil, nil
	})
	return errors.Join(err, last)
}
