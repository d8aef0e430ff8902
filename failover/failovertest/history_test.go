package failovertest_test

import (
	"bytes"
	"flag"
	"fmt"
	"maps"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/failovertest"
)

// -seed alone replays one history and prints its trace.
var (
	seed  = flag.Int64("seed", -1, "replay only this history, and print everything that happens in it")
	seeds = flag.Uint64("seeds", 0, "play this many histories from -first on, instead of as many as fit -for")
	first = flag.Uint64("first", 0, "seed of the first history")
	limit = flag.Duration("for", 10*time.Second, "play histories for so long, on one core for each test")
)

func TestHistories(t *testing.T) {
	t.Parallel()
	r := playHistories(t, newRun(false))
	if r.played >= 100 && (r.Retries == 0 || r.Shrinks == 0 || r.Operations[failover.KindSwitchover] == 0) {
		t.Error("no retry, no shrink or no switchover in any history: the injected faults do not exercise the rules")
	}
}

// milestoneSeeds is how many histories, from seed 0 on, are enough to reach all expected milestones.
const milestoneSeeds = 200

func TestRestoresAndUpgrades(t *testing.T) {
	t.Parallel()
	r := playHistories(t, newRun(true))
	for _, name := range slices.Sorted(maps.Keys(r.Milestones)) {
		t.Logf("%7d  %s", r.Milestones[name], name)
	}
	if r.played < milestoneSeeds || t.Failed() {
		return
	}
	for _, name := range listMilestones(r.played >= 25*milestoneSeeds) {
		if r.Milestones[name] == 0 {
			t.Errorf("none of %d histories reached %q", r.played, name)
		}
	}
}

func TestSingleNode(t *testing.T) {
	t.Parallel()
	r := newRun(false)
	r.singleNode, r.limit = true, r.limit/3
	playHistories(t, r)
	for _, name := range []string{
		"single-node mode ended", "single-node mode chosen", "Raft demote", "Raft leave",
		"single-node failover", "single-node switchover", "single-node restart", "single-node restore", "single-node upgrade",
	} {
		if t.Logf("%7d  %s", r.Milestones[name], name); r.played >= milestoneSeeds && r.Milestones[name] == 0 {
			t.Errorf("none of %d histories reached %q", r.played, name)
		}
	}
}

func TestTwoSites(t *testing.T) {
	t.Parallel()
	r := newRun(false)
	r.twoSites = true
	playHistories(t, r)
	for _, name := range slices.Sorted(maps.Keys(r.Milestones)) {
		t.Logf("%7d  %s", r.Milestones[name], name)
	}
	for _, name := range []string{
		"site handed over", "site switchover abandoned in phase checkpoint", "site switchover abandoned in phase stop", "planned takeover opened",
		"forced takeover opened", "takeover retried", "site deposed", "site fenced", "relay replaced", "archived WAL replayed",
	} {
		if r.played >= milestoneSeeds && r.Milestones[name] == 0 {
			t.Errorf("none of %d histories reached %q", r.played, name)
		}
	}
}

// listMilestones returns what a run must reach. Only a long run must reach the rare milestones.
func listMilestones(rare bool) []string {
	names := []string{
		"stage upgraded", "stage given up", "stage undone", "stage finished",
		"upgrade failed over after its commit", "undo failed over after its commit",
		"restore abandoned in phase close", "restore restarted its primary", "restore to an abandoned timeline",
		"restore after restore", "restore after upgrade", "upgrade after restore", "upgrade after undo", "upgrade after upgrade",
	}
	for kind, phases := range map[string]string{
		"restore": "close restore adopt barrier",
		"upgrade": "prepare checkpoint stop convert link promote barrier",
		"undo":    "seal drain link promote barrier",
	} {
		names = append(names, kind+" opened")
		for phase := range strings.FieldsSeq(phases) {
			names = append(names, kind+" in phase "+phase)
			if rare && kind != "restore" && phase != "promote" && phase != "barrier" {
				names = append(names, kind+" abandoned in phase "+phase)
			}
		}
	}
	if rare {
		names = append(names, "restore after undo", "a node missed an upgrade and its undo")
	}
	return names
}

// playHistories plays the histories that the flags choose, and prints the trace of the first failure.
func playHistories(t *testing.T, r *run) *run {
	t.Helper()
	if *seed >= 0 {
		replayHistory(t, r.options(uint64(*seed)))
		return r
	}
	r.play()
	if r.failed != nil {
		t.Errorf("%s; to replay the history, run\n\tgo test ./failover/failovertest -run %s -seed=%d", r.failed.err, t.Name(), r.failed.seed)
		replayHistory(t, r.options(r.failed.seed))
	}
	t.Log(r)
	return r
}

// run plays simulated histories, either a fixed number on all cores (-seeds) or for a fixed time on one core. A timed
// run stops at the first failure, and a run with -seeds after maxFailures.
type run struct {
	replaceData  bool
	singleNode   bool
	twoSites     bool
	limit        time.Duration
	minHistories uint64 // These histories are played even if the time is up.
	began        time.Time
	stop         atomic.Bool

	mu       sync.Mutex
	next     uint64 // The next seed.
	underway map[uint64]struct{}
	played   uint64
	failed   *failure
	failures int
	failovertest.Result
}

const maxFailures = 20

type failure struct {
	seed uint64
	err  error
}

func newRun(replaceData bool) *run {
	r := &run{replaceData: replaceData, limit: *limit, began: time.Now(), next: *first, underway: make(map[uint64]struct{})}
	if testing.Short() {
		r.limit /= 10
	} else if replaceData {
		r.minHistories = milestoneSeeds
	}
	r.Operations, r.Milestones = make(map[failover.Kind]int), make(map[string]int)
	return r
}

func (r *run) options(seed uint64) failovertest.Options {
	if r.twoSites {
		sizes := []int{3, 1, 3, 5}
		return failovertest.Options{Seed: seed, Nodes: sizes[seed%4], StandbyNodes: sizes[seed/4%4]}
	}
	if r.singleNode {
		return failovertest.Options{Seed: seed, Nodes: countNodes(seed), SingleNode: true, ReplaceData: seed%3 == 0}
	}
	return failovertest.Options{Seed: seed, Nodes: countNodes(seed), ReplaceData: r.replaceData}
}

func (r *run) play() {
	ended := make(chan struct{})
	var progress sync.WaitGroup
	if *seeds > 0 {
		progress.Go(func() { r.printProgress(ended) })
	}
	var workers sync.WaitGroup
	workers.Go(r.runWorker)
	for i := 1; *seeds > 0 && i < runtime.GOMAXPROCS(0); i++ {
		workers.Go(r.runWorker)
	}
	workers.Wait()
	close(ended)
	progress.Wait()
}

func (r *run) runWorker() {
	for !r.stop.Load() {
		s := r.takeSeed()
		if (*seeds > 0 && s-*first >= *seeds) || (*seeds == 0 && s-*first >= r.minHistories && time.Since(r.began) > r.limit) {
			return
		}
		result, err := failovertest.Run(r.options(s))
		r.recordResult(s, result, err)
	}
}

// takeSeed returns the next seed and marks it as in progress.
func (r *run) takeSeed() uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.next
	r.next++
	r.underway[s] = struct{}{}
	return s
}

// recordResult adds the result of a history to the totals. It keeps the failure with the lowest seed, so that the
// report does not depend on the speed of the workers.
func (r *run) recordResult(s uint64, h failovertest.Result, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.underway, s)
	r.played++
	if err != nil {
		if r.failures++; *seeds == 0 || r.failures >= maxFailures {
			r.stop.Store(true)
		}
		fmt.Fprintf(os.Stderr, "seed %d failed: %v\n", s, err)
		if r.failed == nil || s < r.failed.seed {
			r.failed = &failure{s, fmt.Errorf("seed %d, %d nodes: %w", s, r.options(s).Nodes, err)}
		}
	}
	r.Acked += h.Acked
	r.Epochs += h.Epochs
	r.Retries += h.Retries
	r.Shrinks += h.Shrinks
	r.Forced += h.Forced
	r.Lost += h.Lost
	r.Raises += h.Raises
	r.Changes += h.Changes
	r.Alone += h.Alone
	r.Shown += h.Shown
	r.Orphans += h.Orphans
	r.Virtual += h.Virtual
	for kind, n := range h.Operations {
		r.Operations[kind] += n
	}
	for name, n := range h.Milestones {
		r.Milestones[name] += n
	}
}

// printProgress prints the progress every ten seconds until ended is closed.
func (r *run) printProgress(ended <-chan struct{}) {
	tick := time.NewTicker(10 * time.Second)
	defer tick.Stop()
	for {
		select {
		case <-ended:
			return
		case <-tick.C:
		}
		r.mu.Lock()
		played, resume := r.played, r.next
		for s := range r.underway {
			resume = min(resume, s)
		}
		r.mu.Unlock()
		rate := float64(played) / time.Since(r.began).Seconds()
		left := time.Duration(float64(*seeds-played) / max(rate, 1) * float64(time.Second))
		fmt.Fprintf(os.Stderr, "%d of %d histories, %.0f/s, %s to go; resume with FIRST=%d\n",
			played, *seeds, rate, left.Round(time.Second), resume)
	}
}

// String summarizes a finished run.
func (r *run) String() string {
	return fmt.Sprintf("%d histories from seed %d on, %.0f/s: %d commits acknowledged, %d of them by showing them, %d epochs, %d retries, %d shrinks, %d raises, %d changes by people, %d times alone, %d saves without their leader, %d commits given up in %d forced failovers, in %s of virtual time; opened by %v",
		r.played, *first, float64(r.played)/time.Since(r.began).Seconds(), r.Acked, r.Shown, r.Epochs, r.Retries, r.Shrinks, r.Raises, r.Changes, r.Alone, r.Orphans, r.Lost, r.Forced,
		r.Virtual.Round(time.Second), r.Operations)
}

// countNodes returns the cluster size for a seed: mostly three nodes, sometimes five and rarely seven.
func countNodes(seed uint64) int {
	switch seed % 8 {
	case 2, 5:
		return 5
	case 7:
		return 7
	}
	return 3
}

func replayHistory(t *testing.T, o failovertest.Options) {
	t.Helper()
	var trace bytes.Buffer
	o.Trace = &trace
	_, err := failovertest.Run(o)
	t.Log("\n" + trace.String())
	if err != nil {
		t.Errorf("seed %d, %d nodes: %v", o.Seed, o.Nodes, err)
	}
}
