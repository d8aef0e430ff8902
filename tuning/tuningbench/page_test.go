package tuningbench

import (
	"encoding/json"
	"flag"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/tuning"
)

var update = flag.Bool("update", false, "write what is recorded into docs/internals/benchmarks/tuning.md")

func readJSON(t *testing.T, path string, v any) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(text, v); err != nil {
		t.Fatalf("%s: %v", path, err)
	}
}

// listAllRecommendations returns every possible recommendation, by using a host whose settings are all wrong.
func listAllRecommendations(t *testing.T) []tuning.Recommendation {
	t.Helper()
	var settings map[string]tuning.Setting
	readJSON(t, "../testdata/postgresql15.json", &settings)
	for name, s := range settings {
		if name != "max_connections" {
			s.Value = s.Max
			if strings.Contains(name, "worker") || name == "max_wal_size" { // A high value of these settings is accepted.
				s.Value = s.Min
			}
			settings[name] = s
		}
	}
	host := tuning.Host{Memory: 16 * tuning.GiB, CPUs: 16, Disks: []tuning.Disk{{Use: "data", Size: 250 * tuning.GiB, Kind: tuning.DiskFlash}}}
	found := tuning.Recommend([]tuning.Facts{{Host: host, Settings: settings}}, tuning.Mixed)
	if got, want := len(found), len(tuning.Settings())-1; got != want { // The operator chooses max_connections.
		t.Fatalf("%d recommendations, want %d", got, want)
	}
	return found
}

// Every measured recommendation names an existing experiment, so that the measurement can be repeated.
func TestRecommendations_nameTheirExperiments(t *testing.T) {
	t.Parallel()
	named := 0
	for _, r := range listAllRecommendations(t) {
		if r.Experiment != "" {
			named++
		}
		if (r.Experiment != "" || r.Confidence == tuning.Measured) && !slices.Contains(Names(), r.Experiment) {
			t.Errorf("%s (%s): there is no experiment %q", r.Name, r.Confidence, r.Experiment)
		}
	}
	if named == 0 {
		t.Error("no recommendation names an experiment")
	}
}

// docs/internals/benchmarks/tuning.md shows the results in tuning/measured.json, and every result belongs to an existing experiment.
func TestPage_showsWhatIsRecorded(t *testing.T) {
	t.Parallel()
	var recorded Report
	readJSON(t, "../measured.json", &recorded)
	for _, r := range recorded.Results {
		if !slices.Contains(Names(), r.Name) {
			t.Errorf("tuning/measured.json: there is no experiment %q: run make bench-tuning RECORD=1", r.Name)
		}
	}
	const page, begin, end = "../../docs/internals/benchmarks/tuning.md", "<!-- make bench-tuning RECORD=1 -->\n", "<!-- end -->\n"
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, ok := strings.Cut(string(text), begin)
	_, after, ended := strings.Cut(rest, end)
	if !ok || !ended {
		t.Fatalf("%s has no markers for the recorded results", page)
	}
	want := before + begin + recorded.Markdown() + "\n" + describeUnmeasuredSettings(t) + end + after
	if want == string(text) {
		return
	}
	if !*update {
		t.Fatalf("%s differs from tuning/measured.json: run go test ./tuning/tuningbench -run Page -update", page)
	}
	if err := os.WriteFile(page, []byte(want), 0o644); err != nil {
		t.Fatal(err)
	}
}

// describeUnmeasuredSettings returns the paragraph that lists the recommendations without a measured effect.
func describeUnmeasuredSettings(t *testing.T) string {
	t.Helper()
	var names []string
	for _, r := range listAllRecommendations(t) {
		if r.Confidence != tuning.Measured {
			names = append(names, "`"+r.Name+"`")
		}
	}
	var lines []string
	for some := range slices.Chunk(names, 3) {
		lines = append(lines, strings.Join(some, ", "))
	}
	return "`pgctl tune` also recommends these settings, for which no effect on latency has been measured:\n" + strings.Join(lines, ",\n") + ".\n"
}
