package tuning_test

import (
	"maps"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/tuning"
)

func TestInitial(t *testing.T) {
	t.Parallel()
	got := tuning.Initial(newFlashHost(16*tuning.GiB, 4), nil)
	for name, want := range map[string]string{"shared_buffers": "4GB", "random_page_cost": "1.1", "checkpoint_timeout": "15min"} {
		if got[name] != want {
			t.Errorf("%s = %q, want %s", name, got[name], want)
		}
	}
	if _, there := got["jit"]; there {
		t.Error("Initial() includes jit, although the value equals xpd's default")
	}
	crowded := tuning.Initial(newFlashHost(16*tuning.GiB, 4), map[string]string{"max_connections": "1000"})
	if crowded["work_mem"] == got["work_mem"] {
		t.Errorf("work_mem is %s for 1000 connections as for 200", got["work_mem"])
	}
}

// On any host, Initial omits the settings that one node cannot choose alone. With the initial settings applied,
// Recommend proposes nothing more.
func TestInitial_omittedSettings(t *testing.T) {
	t.Parallel()
	rnd := rand.New(rand.NewPCG(5, 6))
	for range 200 {
		node, _ := newRandomNode(rnd, loadDefaultSettings(t))
		chosen := map[string]string{"max_connections": node.Settings["max_connections"].Value}
		initial := tuning.Initial(node.Host, chosen)
		for name := range initial {
			if s := pgcluster.SettingNamed(name); s.StandbyNeeds != "" || s.Guarded || s.Bounded || pgcluster.OwnedSetting(name) || name == "huge_pages" {
				t.Fatalf("Initial sets %s, which one node cannot choose alone", name)
			}
		}
		all := maps.Clone(chosen)
		for _, s := range pgcluster.Settings() {
			if s.Default != "" && all[s.Name] == "" {
				all[s.Name] = s.Default
			}
		}
		maps.Copy(all, initial)
		for name, s := range node.Settings {
			if value, ok := all[name]; ok {
				s.Value = value
				if s.Type != "bool" && s.Type != "enum" {
					s.Value = strconv.FormatFloat(parseInUnit(t, value, s), 'f', -1, 64)
				}
				node.Settings[name] = s
			}
		}
		if rest := tuning.Recommend([]tuning.Facts{node}, tuning.Transactions); len(rest) > 0 {
			t.Fatalf("memory %d, %d CPUs: Recommend() changes the initial settings\n%s", node.Host.Memory, node.Host.CPUs, formatRecommendations(rest))
		}
	}
}

// If each node has the settings that suit its own host, Recommend does not propose making the nodes equal.
func TestRecommend_differentHostsWithInitialSettings(t *testing.T) {
	t.Parallel()
	tunedNode := func(h tuning.Host) tuning.Facts {
		f := tuning.Facts{Host: h, Settings: loadDefaultSettings(t)}
		for _, r := range tuning.Recommend([]tuning.Facts{f}, tuning.Transactions) {
			s := f.Settings[r.Name]
			s.Value = r.Proposed
			if s.Type != "bool" && s.Type != "enum" {
				s.Value = strconv.FormatFloat(parseInUnit(t, r.Proposed, s), 'f', -1, 64)
			}
			f.Settings[r.Name] = s
		}
		return f
	}
	small, large := tunedNode(newFlashHost(4*tuning.GiB, 2)), tunedNode(newFlashHost(64*tuning.GiB, 16))
	for _, nodes := range [][]tuning.Facts{{small, large}, {large, small}} {
		if got := formatRecommendations(tuning.Recommend(nodes, tuning.Transactions)); got != "" {
			t.Errorf("got:\n%s", got)
		}
	}
	large.Settings["work_mem"] = loadDefaultSettings(t)["work_mem"]
	if got := formatRecommendations(tuning.Recommend([]tuning.Facts{large, small}, tuning.Transactions)); got == "" {
		t.Error("no recommendation for a node whose work_mem is too low")
	}
}

// Initial does not set wal_keep_size, because WAL retention depends only on the node's disk.
func TestInitial_doesNotRetainMoreWAL(t *testing.T) {
	t.Parallel()
	if got, there := tuning.Initial(newFlashHost(16*tuning.GiB, 4), nil)["wal_keep_size"]; there {
		t.Errorf("wal_keep_size = %s, regardless of the disk size", got)
	}
}

func TestInitial_leavesRoomOnASmallHost(t *testing.T) {
	t.Parallel()
	host := newFlashHost(1280*tuning.MiB, 1)
	host.ReportEngineMemory = 384 * tuning.MiB
	if got := tuning.Initial(host, nil)["shared_buffers"]; got != "160MB" {
		t.Errorf("shared_buffers = %s, want an eighth of the memory", got)
	}
}

func TestInitial_countsTheReportEngine(t *testing.T) {
	t.Parallel()
	for engine, want := range map[int64]string{0: "2GB 6GB 29MB", 1536 * tuning.MiB: "2GB 4608MB 16MB", 12 * tuning.GiB: "2GB 2GB 4MB"} {
		host := newFlashHost(8*tuning.GiB, 4)
		host.ReportEngineMemory = engine
		s := tuning.Initial(host, nil)
		if got := s["shared_buffers"] + " " + s["effective_cache_size"] + " " + s["work_mem"]; got != want {
			t.Errorf("with an engine of %d bytes, shared_buffers, effective_cache_size and work_mem are %s, want %s", engine, got, want)
		}
	}
}
