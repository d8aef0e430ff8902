package soak_test

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/internal/testkit"
)

const (
	megabyte   = 1 << 20
	minSamples = 3
	// unlimited is the allowance of a resource that grows with the stored data or with the number of faults.
	unlimited = math.MaxFloat64
)

// series holds one sample of a resource for each round.
type series struct {
	allowance float64 // the growth that does not count as a leak
	values    []float64
}

// growth returns how far the lowest sample of the last third is above the median of the first third. A leak raises every later
// sample, whereas a running job or the primary role raises only some samples.
func (s series) growth() float64 {
	third := len(s.values) / 3
	return slices.Min(s.values[len(s.values)-third:]) - slices.Sorted(slices.Values(s.values[:third]))[third/2]
}

func TestSeries_growth(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		values []float64
		want   float64
	}{
		"leak":                     {[]float64{10, 20, 30, 40, 50, 60, 70, 80, 90}, 50},
		"leak after an early peak": {[]float64{10, 99, 30, 40, 50, 60, 70, 80, 90}, 40},
		"warm-up":                  {[]float64{1, 10, 10, 10, 10, 10, 10, 10, 10}, 0},
		"late peaks":               {[]float64{10, 10, 10, 10, 10, 10, 99, 10, 99}, 0},
	} {
		if got := (series{values: c.values}).growth(); got != c.want {
			t.Errorf("%s: the growth is %v, want %v", name, got, c.want)
		}
	}
}

// resourceUsage holds the series by name.
type resourceUsage map[string]series

func (u resourceUsage) add(name string, value, allowance float64) {
	u[name] = series{allowance, append(u[name].values, value)}
}

func (u resourceUsage) sample(ctx context.Context, t *testing.T, c *cluster, edge *edgeUsers) {
	t.Helper()
	connections := 0 // of all servers together, because many connections follow the primary
	for _, m := range c.Members() {
		var metrics string
		var sessions map[string]string
		eventually(ctx, t, func(ctx context.Context) (err error) {
			var status int
			if status, metrics = c.Get(ctx, m.ID, "/metrics"); status != http.StatusOK {
				return fmt.Errorf("read the metrics of %s: %s", m.ID, metrics)
			}
			sessions, err = c.queryNode(ctx, m.ID, "xpd", `SELECT pid::text, '' FROM pg_stat_activity WHERE backend_type = 'client backend'`)
			return err
		})
		node := string(m.ID)
		u.addProcess(t, node, metrics)
		connections += len(sessions)
		u.addNodeDisk(node, filepath.Join(c.Dir(), node))
	}
	u.add("PostgreSQL connections", float64(connections), 15)

	for i, process := range edge.edges {
		response, err := process.HTTP.Get(process.URL + "/metrics")
		testkit.NoError(t, err)
		metrics, err := io.ReadAll(response.Body)
		testkit.NoError(t, err)
		testkit.NoError(t, response.Body.Close())
		u.addProcess(t, edgeName(i), string(metrics))
		u.add(edgeName(i)+" spool (MB)", diskUse(c.sharedPath(edgeName(i))), 4)
	}
	u.add("backup repository (MB)", diskUse(c.sharedPath(repositoryName)), unlimited)

	// These tables are the queues of the sink, of the columnar copies and of the exposures that wait for their assignments.
	const sizesSQL = `SELECT name, pg_total_relation_size('public.' || name)::text FROM unnest('{outbox,change_log,early_exposure}'::text[]) name`
	for table, size := range c.queryPrimary(ctx, t, "xpd", sizesSQL) {
		u.add("table "+table+" (MB)", parseNumber(t, size)/megabyte, 16)
	}
}

// addProcess samples an xpd process from its Prometheus metrics.
func (u resourceUsage) addProcess(t *testing.T, process, metrics string) {
	t.Helper()
	gauge := func(name string) float64 {
		_, rest, _ := strings.Cut(metrics, "\n"+name+" ")
		value, _, _ := strings.Cut(rest, "\n")
		return parseNumber(t, value)
	}
	u.add(process+" goroutines", gauge("go_goroutines"), 30)
	u.add(process+" open files and sockets", gauge("process_open_fds"), 30)
	u.add(process+" heap target (MB)", gauge("go_memstats_next_gc_bytes")/megabyte, 24) // follows the live heap, without the garbage
	u.add(process+" resident memory (MB)", gauge("process_resident_memory_bytes")/megabyte, 64)
}

func (u resourceUsage) addNodeDisk(node, dir string) {
	use := func(path string) float64 { return diskUse(filepath.Join(dir, path)) }
	wal, tables, diverged, logs := use("pg/data/pg_wal"), use("pg/data/base"), use("pg/diverged"), use("pg/log")+use("xpd.log")
	u.add(node+" WAL (MB)", wal, 128)
	u.add(node+" tables (MB)", tables, unlimited)
	u.add(node+" diverged WAL (MB)", diverged, unlimited)
	u.add(node+" logs (MB)", logs, unlimited) // the standbys log each write of history.Ledger that they refuse
	columnar := use("columnar")
	u.add(node+" columnar copy (MB)", columnar, unlimited)
	u.add(node+" other files (MB)", use(".")-columnar-wal-tables-diverged-logs, 16)
}

// diskUse returns the size of a file or directory in megabytes. Files that vanish during the walk do not count.
func diskUse(path string) (size float64) {
	_ = filepath.Walk(path, func(_ string, info fs.FileInfo, err error) error {
		if err == nil {
			size += float64(info.Size()) / megabyte
		}
		return nil
	})
	return size
}

func parseNumber(t *testing.T, text string) float64 {
	t.Helper()
	number, err := strconv.ParseFloat(text, 64)
	testkit.NoError(t, err)
	return number
}

func (u resourceUsage) print(t *testing.T) {
	t.Helper()
	t.Log("resource use before each fault:")
	for _, name := range slices.Sorted(maps.Keys(u)) {
		fmt.Fprintf(t.Output(), "%-28s %3.0f\n", name, u[name].values)
	}
}

func (u resourceUsage) verify(t *testing.T) {
	t.Helper()
	for name, s := range u {
		if growth := s.growth(); growth > s.allowance {
			t.Errorf("%s grew by %.0f, and the allowance is %.0f", name, growth, s.allowance)
		}
	}
}
