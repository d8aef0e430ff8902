package tuning_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/tuning"
)

// loadDefaultSettings returns the default settings of PostgreSQL 15, as pg_settings shows them.
func loadDefaultSettings(t *testing.T) map[string]tuning.Setting {
	t.Helper()
	text, err := os.ReadFile("testdata/postgresql15.json")
	if err != nil {
		t.Fatal(err)
	}
	var settings map[string]tuning.Setting
	if err := json.Unmarshal(text, &settings); err != nil {
		t.Fatal(err)
	}
	return settings
}

func newFlashHost(memory int64, cpus int) tuning.Host {
	return tuning.Host{Memory: memory, CPUs: cpus, Disks: []tuning.Disk{{Use: "data", Kind: tuning.DiskFlash}}}
}

// formatRecommendations returns one line per recommendation, without the reason.
func formatRecommendations(all []tuning.Recommendation) string {
	var b strings.Builder
	for _, r := range all {
		fmt.Fprintf(&b, "%s: %s -> %s, %s\n", r.Name, r.Current, r.Proposed, r.Takes)
	}
	return b.String()
}

func TestRecommend_ordinaryHost(t *testing.T) {
	t.Parallel()
	got := formatRecommendations(tuning.Recommend([]tuning.Facts{{Host: newFlashHost(16*tuning.GiB, 4), Settings: loadDefaultSettings(t)}}, tuning.Transactions))
	want := `autovacuum_work_mem: -1 -> 272MB, reload
effective_cache_size: 4GB -> 12GB, reload
maintenance_work_mem: 64MB -> 1GB, reload
shared_buffers: 128MB -> 4GB, restart
work_mem: 4MB -> 64MB, reload
checkpoint_timeout: 5min -> 15min, reload
wal_compression: off -> lz4, reload
effective_io_concurrency: 1 -> 200, reload
jit: on -> off, reload
max_parallel_workers_per_gather: 2 -> 1, reload
random_page_cost: 4 -> 1.1, reload
autovacuum_analyze_scale_factor: 0.1 -> 0.02, reload
autovacuum_naptime: 1min -> 15s, reload
autovacuum_vacuum_cost_limit: -1 -> 800, reload
autovacuum_vacuum_insert_scale_factor: 0.2 -> 0.1, reload
autovacuum_vacuum_scale_factor: 0.2 -> 0.05, reload
client_connection_check_interval: 0 -> 5s, reload
`
	if got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}

func TestRecommend_clusterIsSizedForItsSmallestHost(t *testing.T) {
	t.Parallel()
	settings := loadDefaultSettings(t)
	small, large := tuning.Facts{Host: newFlashHost(4*tuning.GiB, 2), Settings: settings}, tuning.Facts{Host: newFlashHost(64*tuning.GiB, 16), Settings: settings}
	small.Host.ReportEngineMemory, large.Host.ReportEngineMemory = 768*tuning.MiB, 1536*tuning.MiB
	alone := formatRecommendations(tuning.Recommend([]tuning.Facts{small}, tuning.Mixed))
	if got := formatRecommendations(tuning.Recommend([]tuning.Facts{large, small}, tuning.Mixed)); got != alone {
		t.Errorf("got:\n%s\nwant what the small host alone would get:\n%s", got, alone)
	}
}

func TestRecommend_isEmptyOnceApplied(t *testing.T) {
	t.Parallel()
	rnd := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		node, load := newRandomNode(rnd, loadDefaultSettings(t))
		for _, r := range tuning.Recommend([]tuning.Facts{node}, load) {
			s := node.Settings[r.Name]
			s.Value = strconv.FormatFloat(parseInUnit(t, r.Proposed, s), 'f', -1, 64)
			if s.Type == "bool" || s.Type == "enum" {
				s.Value = r.Proposed
			}
			node.Settings[r.Name] = s
		}
		if again := tuning.Recommend([]tuning.Facts{node}, load); len(again) > 0 {
			t.Fatalf("memory %d, %d CPUs, %s: Recommend() changes its own recommendations\n%s", node.Host.Memory, node.Host.CPUs, load, formatRecommendations(again))
		}
	}
}

// On random hosts, every recommendation is within the bounds of its setting and has a reason, and the settings together
// fit into memory.
func TestRecommend_invariants(t *testing.T) {
	t.Parallel()
	rnd := rand.New(rand.NewPCG(3, 4))
	for range 2000 {
		settings := loadDefaultSettings(t)
		node, load := newRandomNode(rnd, settings)
		all := tuning.Recommend([]tuning.Facts{node}, load)
		for _, r := range all {
			s := settings[r.Name]
			if pgcluster.OwnedSetting(r.Name) {
				t.Fatalf("%s is managed by xpd", r.Name)
			}
			if s.Type == "bool" || s.Type == "enum" {
				continue
			}
			least, _ := strconv.ParseFloat(s.Min, 64)
			most, _ := strconv.ParseFloat(s.Max, 64)
			if v := parseInUnit(t, r.Proposed, s); v < least || v > most {
				t.Fatalf("%s = %s is not within %s and %s %s", r.Name, r.Proposed, s.Min, s.Max, s.Unit)
			}
			if r.Reason == "" || r.Source == "" || r.Confidence == "" {
				t.Fatalf("%s lacks a reason, a source or a confidence", r.Name)
			}
		}
		if used := estimatePeakMemory(t, node, all) + float64(node.Host.ReportEngineMemory); used > 0.9*float64(node.Host.Memory) {
			t.Fatalf("%d connections may use %.0f of %d bytes\n%s", readMaxConnections(t, node), used, node.Host.Memory, formatRecommendations(all))
		}
	}
}

// estimatePeakMemory returns the memory that PostgreSQL can use with the recommendations. It assumes that 30 % of the
// sessions sort or hash while three autovacuum workers and two index builds run.
func estimatePeakMemory(t *testing.T, node tuning.Facts, all []tuning.Recommendation) float64 {
	t.Helper()
	bytes := func(name string) float64 {
		s := node.Settings[name]
		value := s.Value + s.Unit
		if s.Unit == "8kB" {
			n, _ := strconv.ParseFloat(s.Value, 64)
			value = strconv.FormatFloat(8*n, 'f', -1, 64) + "kB"
		}
		for _, r := range all {
			if r.Name == name {
				value = r.Proposed
			}
		}
		return parseInUnit(t, value, tuning.Setting{Unit: "B"})
	}
	sorting := bytes("work_mem")
	if sorting <= float64(4*tuning.MiB) {
		sorting = 0 // Recommend does not go below PostgreSQL's default.
	}
	return bytes("shared_buffers") + 0.3*2*float64(readMaxConnections(t, node))*sorting +
		3*bytes("autovacuum_work_mem") + 2*bytes("maintenance_work_mem")
}

func readMaxConnections(t *testing.T, node tuning.Facts) int {
	t.Helper()
	n, err := strconv.Atoi(node.Settings["max_connections"].Value)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

func newRandomNode(rnd *rand.Rand, settings map[string]tuning.Setting) (tuning.Facts, tuning.Workload) {
	most := settings["max_connections"]
	most.Value = strconv.Itoa(20 + rnd.IntN(1000))
	settings["max_connections"] = most
	h := newFlashHost(512*tuning.MiB+rnd.Int64N(1<<(30+rnd.IntN(10))), 1+rnd.IntN(64))
	h.ReportEngineMemory = h.Memory / 10 * rnd.Int64N(5)
	if rnd.IntN(3) == 0 {
		h.Disks[0].Kind = tuning.DiskRotating
	}
	return tuning.Facts{Host: h, Settings: settings}, []tuning.Workload{tuning.Transactions, tuning.Mixed, tuning.Analysis}[rnd.IntN(3)]
}

// parseInUnit parses a value as PostgreSQL does, and returns it in the unit of s.
func parseInUnit(t *testing.T, text string, s tuning.Setting) float64 {
	t.Helper()
	in := map[string]float64{
		"B": 1, "kB": 1 << 10, "8kB": 8 << 10, "MB": 1 << 20, "GB": 1 << 30, "": 1,
		"us": 1e-6, "ms": 1e-3, "s": 1, "min": 60, "h": 3600,
	}
	number := strings.TrimRight(text, "BGMkdhimnsu")
	n, err := strconv.ParseFloat(number, 64)
	if err != nil {
		return 0
	}
	unit := text[len(number):]
	if unit == "" {
		return n
	}
	return n * in[unit] / in[s.Unit]
}

func TestRecommendHost(t *testing.T) {
	t.Parallel()
	h := newFlashHost(16*tuning.GiB, 4)
	h.Kernel = map[string]string{"vm.swappiness": "60", "net.core.somaxconn": "65535", "vm.dirty_bytes": "0"}
	h.Disks[0].Options = []string{"rw", "relatime", "discard"}
	h.Disks[0].Scheduler, h.Disks[0].ReadAhead = "bfq", 8192
	h.OpenFiles = 1024
	want := `vm.dirty_bytes: 0 -> 536870912, sysctl
vm.swappiness: 60 -> 1, sysctl
atime (data): on -> noatime, remount
discard (data): on -> off, with fstrim.timer, remount
scheduler (data): bfq -> none, udev
read_ahead_kb (data): 8192 -> 128, udev
LimitNOFILE: 1024 -> 65536, service
`
	if got := formatRecommendations(tuning.RecommendHost(h)); got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
	h.Container = true
	if got := formatRecommendations(tuning.RecommendHost(h)); got != "" {
		t.Errorf("a container cannot change the host's kernel, but got recommendations\n%s", got)
	}
}

// A max_standby_streaming_delay below the recommended value is accepted, and a longer or unlimited delay is not.
func TestRecommend_replication(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]bool{"30000": false, "5000": false, "300000": true, "-1": true} {
		node := tuning.Facts{Host: newFlashHost(16*tuning.GiB, 4), Settings: loadDefaultSettings(t)}
		s := node.Settings["max_standby_streaming_delay"]
		s.Value = value
		node.Settings["max_standby_streaming_delay"] = s
		got := strings.Contains(formatRecommendations(tuning.Recommend([]tuning.Facts{node}, tuning.Transactions)), "max_standby_streaming_delay")
		if got != want {
			t.Errorf("with a delay of %s it is recommended: %t, want %t", value, got, want)
		}
	}
}

func TestRecommend_analysisUsesAllCPUs(t *testing.T) {
	t.Parallel()
	node := tuning.Facts{Host: newFlashHost(128*tuning.GiB, 32), Settings: loadDefaultSettings(t)}
	got := formatRecommendations(tuning.Recommend([]tuning.Facts{node}, tuning.Analysis))
	for _, want := range []string{
		"max_parallel_workers_per_gather: 2 -> 16,", "max_parallel_workers: 8 -> 32,", "max_worker_processes: 8 -> 40, restart", "max_parallel_maintenance_workers: 2 -> 4,",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%s is not among\n%s", want, got)
		}
	}
	workers := node.Settings["max_worker_processes"]
	workers.Value = "100" // An extension may need this many workers.
	node.Settings["max_worker_processes"] = workers
	if got := formatRecommendations(tuning.Recommend([]tuning.Facts{node}, tuning.Analysis)); strings.Contains(got, "max_worker_processes") {
		t.Errorf("max_worker_processes is lowered:\n%s", got)
	}
}

func TestInitial_keepsDefaultWorkMem(t *testing.T) {
	t.Parallel()
	if got := tuning.Initial(newFlashHost(4*tuning.GiB, 2), map[string]string{"max_connections": "2000"})["work_mem"]; got != "4MB" {
		t.Errorf("work_mem = %s for many connections, want 4MB", got)
	}
}

// All nodes get the same max_wal_size, so the value must fit the smallest disk.
func TestRecommend_maxWALSizeSuitsTheSmallestDisk(t *testing.T) {
	t.Parallel()
	node := func(disk int64) tuning.Facts {
		f := tuning.Facts{Host: newFlashHost(16*tuning.GiB, 4), Settings: loadDefaultSettings(t)}
		f.Host.Disks[0].Size = disk * tuning.GiB
		return f
	}
	for _, tt := range []struct {
		other int64
		load  tuning.Workload
		want  string
	}{{250, tuning.Transactions, "8GB"}, {250, tuning.Analysis, "16GB"}, {60, tuning.Analysis, "4GB"}, {10, tuning.Mixed, ""}, {0, tuning.Mixed, ""}} {
		got := ""
		for _, r := range tuning.Recommend([]tuning.Facts{node(250), node(tt.other)}, tt.load) {
			if r.Name == "max_wal_size" {
				got = r.Proposed
			}
		}
		if got != tt.want {
			t.Errorf("with disks of 250 and %d GB, for %s: max_wal_size = %q, want %q", tt.other, tt.load, got, tt.want)
		}
	}
	if got, there := tuning.Initial(node(250).Host, nil)["max_wal_size"]; there {
		t.Errorf("a node begins with max_wal_size = %s, which would stay when its disk changes", got)
	}
}
