package speed

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/internal/enginetest"
)

// The parts in this file measure what the reports of a single node cost its requests, and how fresh the results are.

const (
	latencyRounds = 3
	roundTime     = 20 * time.Second // The watchdog restarts an engine that is suspended for 30 s.
)

func (b *reportBench) findEngine() int {
	return testkit.Must(enginetest.FindPID(b.nodes[0].copyDir))(b.t)
}

// measureEngine runs work, and returns the engine's CPU use in percent of a core, and the peak size of its temporary files.
func (b *reportBench) measureEngine(work func()) (percent float64, tempBytes int64) {
	pid := b.findEngine()
	before, err := readTicks(pid)
	testkit.NoError(b.t, err)
	ticks := map[int]float64{} // by process, because xpd restarts a starving engine
	sample := func() {
		n, err := readTicks(pid)
		if err == nil {
			ticks[pid] = n
		} else if next, err := enginetest.FindPID(b.nodes[0].copyDir); err == nil {
			pid = next
		}
	}
	ctx, cancel := context.WithCancel(b.t.Context())
	defer cancel()
	var g errgroup.Group
	g.Go(func() error {
		poll.Every(ctx, 200*time.Millisecond, 0, func(context.Context) {
			sample()
			files, _ := filepath.Glob(filepath.Join(b.nodes[0].copyDir, "*.tmp", "*"))
			for _, file := range files {
				if info, err := os.Stat(file); err == nil {
					tempBytes = max(tempBytes, info.Size())
				}
			}
		})
		return nil
	})
	seconds := measureSeconds(work)
	cancel()
	testkit.NoError(b.t, g.Wait())
	sample()
	total := -before
	for _, n := range ticks {
		total += n
	}
	return total / seconds, tempBytes
}

// readTicks returns the CPU time of a process, in hundredths of a second.
func readTicks(pid int) (float64, error) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, err
	}
	var user, system float64
	_, err = fmt.Sscan(strings.Join(strings.Fields(string(stat))[13:15], " "), &user, &system)
	return user + system, err
}

// measureIdle measures the engine while the guardrails and alerts run, and no data arrives.
func (b *reportBench) measureIdle() {
	b.resumeRefresh()
	b.awaitGuardrails()
	percent, _ := b.measureEngine(func() { <-time.After(min(b.each, 90*time.Second)) })
	b.addLimit("engine's CPU without new data", "%.1f %%", percent, 2)
	var pages float64
	testkit.Must(fmt.Sscan(string(testkit.Must(os.ReadFile(fmt.Sprintf("/proc/%d/statm", b.findEngine())))(b.t)), new(int), &pages))(b.t)
	b.addRow("engine's resident memory after that time", fmt.Sprintf("%.0f MB", pages*float64(os.Getpagesize())/1e6))
}

// latencyRound holds the timings of one round.
type latencyRound struct{ treatments, empty simulation.Latency }

func (b *reportBench) sendRound(name string) (r latencyRound) {
	var g errgroup.Group
	g.Go(func() error {
		samples, err := newCaller("empty", b.cluster.URLs(), nil, "", nil).runOpenLoop(b.t.Context(), load{rate: b.rate, time: roundTime})
		r.empty = summarise(samples)
		return err
	})
	var treatments []sample
	percent, _ := b.measureEngine(func() { treatments = b.sendSessionsFor(roundTime) })
	testkit.NoError(b.t, g.Wait())
	r.treatments = summarise(treatments)
	b.logf("%-9s treatments %v, empty requests %v, engine %.0f %%", name, r.treatments, r.empty, percent)
	return r
}

// compareLatencies alternates between rounds in which the engine is suspended, and rounds in which it computes reports.
func (b *reportBench) compareLatencies(condition string) {
	var suspended, computing, tails, emptyTails []float64
	milliseconds := func(d simulation.Millis) float64 { return time.Duration(d).Seconds() * 1000 }
	b.suspendRefresh()
	for i := range latencyRounds {
		b.sendSessionsFor(3 * time.Second)
		testkit.NoError(b.t, syscall.Kill(b.findEngine(), syscall.SIGSTOP))
		r := b.sendRound("suspended")
		testkit.NoError(b.t, syscall.Kill(b.findEngine(), syscall.SIGCONT))
		suspended = append(suspended, milliseconds(r.treatments.P99))

		var reports errgroup.Group
		isOver := make(chan struct{})
		b.sendSessionsFor(3 * time.Second)
		reports.Go(func() error { return b.computeUntil(reportKeys[i], isOver) })
		r = b.sendRound("computing")
		close(isOver)
		testkit.NoError(b.t, reports.Wait())
		b.pinResults()
		computing = append(computing, milliseconds(r.treatments.P99))
		tails, emptyTails = append(tails, milliseconds(r.treatments.P999)), append(emptyTails, milliseconds(r.empty.P999))
	}
	b.addRatio("p99 of treatments during reports"+condition+", against a suspended engine", "%.1f ms", median(computing), median(suspended), 1.3)
	b.addRow("p99.9 of treatments during reports"+condition+", against empty requests", fmt.Sprintf("%.1f ms", median(tails)),
		fmt.Sprintf("%.1f ms", median(emptyTails)), "", describeGoal("≤ 10 ms more", median(tails) <= median(emptyTails)+10))
}

func (b *reportBench) computeUntil(key string, isOver <-chan struct{}) error {
	for {
		if _, err := b.fetchReport(b.t.Context(), key, "?afresh=1"); err != nil {
			return err
		}
		select {
		case <-isOver:
			return nil
		default:
		}
	}
}

// measureUnderQuota compares the latencies at half the load, with the node in a cgroup like that of docker run --cpus 1.
func (b *reportBench) measureUnderQuota() {
	const name = "xpd-bench"
	tops, limits := []string{"/sys/fs/cgroup"}, [2]string{"cpu.max", "100000 100000"}
	if _, err := os.Stat("/sys/fs/cgroup/cpu/cpu.cfs_quota_us"); err == nil {
		tops, limits = []string{"/sys/fs/cgroup/cpu", "/sys/fs/cgroup/cpuacct"}, [2]string{"cpu.cfs_quota_us", "100000"}
	}
	for _, top := range tops {
		dir := filepath.Join(top, name)
		testkit.NoError(b.t, os.MkdirAll(dir, 0o755))
		defer func() {
			for range 2 { // A process may have started another one in the meantime.
				b.moveNode(top)
			}
			_ = os.Remove(dir) // Both paths can name one directory.
		}()
		b.moveNode(dir)
	}
	testkit.NoError(b.t, os.WriteFile(filepath.Join(tops[0], name, limits[0]), []byte(limits[1]), 0))
	b.rate /= 2
	defer func() { b.rate *= 2 }()
	b.compareLatencies(" with one CPU")
}

// moveNode moves the node's processes to a cgroup. They have the node's directory as their working directory or in their arguments.
func (b *reportBench) moveNode(group string) {
	processes, _ := filepath.Glob("/proc/[0-9]*")
	for _, process := range processes {
		cwd, _ := os.Readlink(process + "/cwd")
		arguments, _ := os.ReadFile(process + "/cmdline")
		if strings.Contains(cwd+string(arguments), b.cluster.Dir()) {
			_ = os.WriteFile(filepath.Join(group, "cgroup.procs"), []byte(filepath.Base(process)), 0) // The process may have ended.
		}
	}
}

// measureSteady runs the load while nobody views a result. It reads the results' ages in the table, because a request would count as a view.
func (b *reportBench) measureSteady() {
	const oldestSQL = `SELECT extract(epoch FROM now() - min(computed_at)) FROM report_result WHERE result IS NOT NULL AND ` + isGuardrailSQL
	b.resumeRefresh()
	b.awaitGuardrails()
	// In a steady state, the refreshes are spread over their intervals of ten minutes and of an hour.
	b.exec(`UPDATE report_result SET viewed_at = DEFAULT,
	computed_at = now() - (run_id % 10 + 0.5) * CASE WHEN ` + isGuardrailSQL + ` THEN interval '1 minute' ELSE interval '6 minutes' END`)
	var oldest float64
	percent, tempBytes := b.measureEngine(func() {
		b.sendSessionsDuring(b.each, func() {
			for end := time.Now().Add(b.each); time.Now().Before(end); <-time.After(time.Second) {
				oldest = max(oldest, b.queryNumber(oldestSQL))
			}
		})
	})
	b.addLimit(fmt.Sprintf("engine's CPU in %s of load without viewers", b.each), "%.0f %%", percent, 25)
	b.addLimit("engine's temporary files in that time", "%.0f MB", float64(tempBytes)/1e6, 0)
	b.addLimit("oldest result of a guardrail in that time", "%.0f s", oldest, 15*60-guardrailPause.Seconds())
}

// guardrailPause is the time between two checks of the guardrails.
const guardrailPause = 5 * time.Second

// measureView opens stored reports under load, and waits until each includes the data up to its opening.
func (b *reportBench) measureView() {
	b.requestAllReports()
	b.exec(`UPDATE report_result SET claimed_until = DEFAULT, viewed_at = DEFAULT, computed_at = now() - interval '5 minutes'`)
	var opening, waits []float64
	b.sendSessionsDuring(time.Hour, func() {
		<-time.After(5 * time.Second)
		for _, key := range reportKeys[:latencyRounds] {
			opened := time.Now()
			opening = append(opening, b.timePage("/v1/experiments/"+key+"/report", 1))
			b.await("the report is current", func() bool {
				const sql = `SELECT count(*) FROM report_result WHERE request ->> 'experiment' = $1 AND request -> 'report' IS NOT NULL
AND (result ->> 'watermark')::timestamptz >= $2`
				return b.queryNumber(sql, key, opened) > 0
			})
			waits = append(waits, time.Since(opened).Seconds())
		}
	})
	b.logf("The reports were current after %.0f s", waits)
	b.addLimit("opening a stored report under load", "%.0f ms", median(opening), 200)
	b.addLimit("time until that report is current", "%.0f s", median(waits), 120)
}

// measureGuardrail starts an experiment under load and beside a large report, and then sends events that show harm.
func (b *reportBench) measureGuardrail() {
	ctx, key := b.t.Context(), fmt.Sprint("young", time.Now().Unix())
	api := testkit.Must(b.cluster.Client())(b.t)
	d := defineReportExperiment(key)
	d.Metrics = append(d.Metrics, client.Metric{Key: "errors", Kind: "conversion", Event: key, LowerIsBetter: true, Guardrail: true, OnHarm: "pause"})
	testkit.NoError(b.t, simulation.Install(ctx, api, []client.Definition{d}))
	defer func() {
		testkit.Must(api.MoveExperiment(ctx, key, client.Stop, 0))(b.t)
		testkit.Must(api.MoveExperiment(ctx, key, client.Archive, 0))(b.t)
	}()
	var seconds float64
	var reports errgroup.Group
	isOver := make(chan struct{})
	percent, _ := b.measureEngine(func() {
		b.sendSessionsDuring(time.Hour, func() {
			<-time.After(20 * time.Second)
			reports.Go(func() error { return b.computeUntil(reportKeys[0], isOver) })
			b.exec(fmt.Sprintf(harmSQL, key))
			seconds = measureSeconds(func() {
				b.await("the guardrail has acted", func() bool {
					return b.queryNumber(`SELECT count(*) FROM experiment WHERE key = $1 AND state = $2`, key, string(experiment.StatePaused)) > 0
				})
			})
		})
	})
	close(isOver)
	testkit.NoError(b.t, reports.Wait())
	b.logf("The engine used %.0f %% of a core", percent)
	b.addLimit("from harmful events to the pause of a new experiment", "%.0f s", seconds, 60)
}

// harmSQL gives an error to every unit of the second treatment of an experiment, among the units of the last minute.
const harmSQL = `
INSERT INTO event_intake (id, unit_key, occurred_at, received_at, type)
SELECT gen_random_uuid(), a.unit_key, now(), now(), '%[1]s'
FROM assignment a JOIN experiment e ON e.run_id = a.run_id AND e.key = '%[1]s' JOIN treatment t ON t.experiment_id = e.id AND t.no = a.treatment AND t.key = 'b'
WHERE a.ctid > ('(' || pg_relation_size('assignment') / 8192 - 1000 || ',0)')::tid`
