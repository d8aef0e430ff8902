package speed

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/simulation/clustertest"
)

// The load of the scale benchmark. A session consists of a new unit's treatment request, an exposure, a purchase and
// another treatment request.
const (
	scaleRate          = 500 // requests per second
	requestsPerSession = 4
	scaleWarmUp        = 5 * time.Second // the load before each measurement, in which a job notices that the cluster is no longer idle
)

// scalePhase is a condition under which the scale benchmark measures requests.
type scalePhase struct {
	name string
	// start sets up the condition. The function stop ends it, and returns the rows that the background job has processed.
	start func(c scaleCluster) (stop func() float64)
}

// TestScale measures the same load on an empty and on a large cluster, with and without background jobs.
// make bench-scale runs it.
func TestScale(t *testing.T) { //nolint:paralleltest // the test needs the whole machine
	if os.Getenv("XPD_BENCH") != "scale" {
		t.Skip("make bench-scale runs this test")
	}
	assignments, err := strconv.Atoi(cmp.Or(os.Getenv("ASSIGNMENTS"), "20000000"))
	testkit.NoError(t, err)
	each, err := time.ParseDuration(cmp.Or(os.Getenv("EACH"), "60s"))
	testkit.NoError(t, err)
	rounds, err := strconv.Atoi(cmp.Or(os.Getenv("ROUNDS"), "3"))
	testkit.NoError(t, err)
	program := os.Getenv("XPD")
	if program == "" {
		program = clustertest.Program(t, "xpd")
	}
	root := cmp.Or(os.Getenv("DIR"), "/var/tmp/xpd-bench-scale")
	testkit.NoError(t, os.MkdirAll(root, 0o755))
	testkit.NoError(t, os.RemoveAll(filepath.Join(root, "assignments-0")))

	var table strings.Builder
	w := tabwriter.NewWriter(&table, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "assignments\tbackground job\tp50\tp99\tp99.9\tWAL per session\tjob's rows per second\txpd memory")
	for _, size := range []int{0, assignments} { //nolint:paralleltest // see above
		t.Run(strconv.Itoa(size), func(t *testing.T) {
			c := openScaleCluster(t, filepath.Join(root, "assignments-"+strconv.Itoa(size)), program, size)
			c.awaitPartition()
			c.awaitCopies()
			if os.Getenv("ONLY") == "fill" {
				return
			}
			t.Log(c.Machine())
			c.logStorage()
			for _, phase := range selectPhases(os.Getenv("ONLY"), rounds) {
				row := fmt.Sprintf("%s\t%s\t%s", words.Count(size), phase.name, c.measurePhase(phase, each))
				t.Log(row)
				fmt.Fprintln(w, row)
			}
		})
	}
	testkit.NoError(t, w.Flush())
	t.Log("\n" + table.String())
}

// selectPhases returns the baseline phase, and the other phases whose names contain only. The phases without a job
// alternate for several rounds, because one stall of the disk can decide a round's p99. The import runs once and last, because it leaves
// work for vacuum and the checkpointer.
func selectPhases(only string, rounds int) []scalePhase {
	baseline := scalePhase{"none", scaleCluster.startNoJob}
	randomIDs := scalePhase{"none, with random event IDs", func(c scaleCluster) func() float64 {
		c.xpd.population.hasRandomEventIDs = true
		return c.startNoJob()
	}}
	phases := append(slices.Repeat([]scalePhase{baseline, randomIDs}, rounds), scalePhase{"import", scaleCluster.startImport})
	return slices.DeleteFunc(phases, func(p scalePhase) bool { return p.name != baseline.name && !strings.Contains(p.name, only) })
}

// measurePhase sends the load for the duration each, and returns the results as tab-separated text.
func (c scaleCluster) measurePhase(phase scalePhase, each time.Duration) string {
	c.t.Helper()
	const walSQL = `pg_current_wal_lsn() - '0/0'`
	c.Seed++
	c.xpd.population = newPopulation(c.Seed)
	c.xpd.population.prefix += strconv.FormatInt(time.Now().UnixNano(), 36) + "-" // Units of earlier runs must not return.
	const share = 1.0 / requestsPerSession
	mix := Mix{New: share, Exposures: share, Events: share}
	stop := phase.start(c)
	began := time.Now()
	_, err := c.xpd.runOpenLoop(c.t.Context(), load{mix: mix, rate: scaleRate, time: scaleWarmUp})
	testkit.NoError(c.t, err)
	walBefore, sessionsBefore := c.queryNumber(walSQL), c.xpd.population.next
	var samples []sample
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		samples, err = c.xpd.runOpenLoop(c.t.Context(), load{mix: mix, rate: scaleRate, time: each})
	}()
	profile, profileErr := recordProfile(c.t.Context(), c.admin, ended)
	<-ended
	jobTime := time.Since(began)
	wal := c.queryNumber(walSQL) - walBefore
	var memory int64
	for _, m := range c.Cluster.Members() {
		memory = max(memory, c.readUsage(m.ID).memory)
	}
	rows := stop()
	testkit.NoError(c.t, cmp.Or(err, profileErr))
	c.t.Log(describeProfile(profile, samples))
	l := summarise(samples)
	ms := func(d time.Duration) float64 { return d.Seconds() * 1000 }
	return fmt.Sprintf("%.1f ms\t%.1f ms\t%.0f ms\t%.1f kB\t%.0f\t%s",
		ms(time.Duration(l.P50)), ms(time.Duration(l.P99)), ms(time.Duration(l.P999)),
		wal/1000/float64(c.xpd.population.next-sessionsBefore), rows/jobTime.Seconds(), words.Size(memory))
}

// logStorage logs the size of the tables that grow with traffic, including their indexes.
func (c scaleCluster) logStorage() {
	c.t.Helper()
	sessions := c.queryNumber(`SELECT reltuples FROM pg_class WHERE relname = 'exposure'`)
	if sessions < 10_000 {
		return
	}
	size := c.queryNumber(`SELECT sum(pg_total_relation_size(t)) FROM unnest('{unit,assignment,exposure,event}'::regclass[]) t`)
	c.t.Logf("Bytes per session: %.0f", size/sessions)
}

func (scaleCluster) startNoJob() (stop func() float64) { return func() float64 { return 0 } }

// startImport runs xpd import on a file with more events than the import can store during the phase.
func (c scaleCluster) startImport() (stop func() float64) {
	path := filepath.Join(c.t.TempDir(), "events.csv")
	file, err := os.Create(path)
	testkit.NoError(c.t, err)
	w := bufio.NewWriter(file)
	fmt.Fprintln(w, "user,event,time")
	now := time.Now().UTC().Format(time.RFC3339)
	for i := range 3_000_000 {
		fmt.Fprintf(w, "import-%s-%d,imported,%s\n", now, i/2, now[:len(now)-2]+strconv.Itoa(i%2)+"Z")
	}
	testkit.NoError(c.t, cmp.Or(w.Flush(), file.Close()))
	// PostgreSQL's statistics are cheaper than counting, but they include the purchases of the load.
	const insertedSQL = `SELECT sum(pg_stat_get_tuples_inserted(rel)) FROM event_partition`
	before := c.queryNumber(insertedSQL)
	ctx, cancel := context.WithCancel(c.t.Context())
	cmd := exec.CommandContext(ctx, c.program, "import", "events", path, "--unit-column=user", "--type-column=event", "--occurred-at-column=time")
	var output strings.Builder
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), "XPD_SERVER="+c.Cluster.URLs()[0]), &output, &output
	testkit.NoError(c.t, cmd.Start())
	ended := make(chan bool, 1)
	go func() {
		_ = cmd.Wait() // The import is expected to be killed.
		ended <- ctx.Err() == nil
	}()
	return func() float64 {
		inserted := c.queryNumber(insertedSQL) - before - float64(c.xpd.population.next)
		cancel()
		endedEarly := <-ended
		if endedEarly || inserted < 1000 {
			c.t.Errorf("the import did not run throughout the phase: %s", &output)
		}
		return inserted
	}
}
