package tuning

import (
	_ "embed"
	"encoding/json"
)

// benchmarkBySetting maps a setting to the experiment of make bench-tuning that measures its effect.
var benchmarkBySetting = map[string]string{ //nolint:gochecknoglobals // a constant table
	"checkpoint_completion_target": "checkpoint-completion-target",
	"jit":                          "jit",
	"max_wal_size":                 "max-wal-size",
	"wal_compression":              "wal-compression",
	"work_mem":                     "work-mem",
}

// recordedReport is the report that make bench-tuning RECORD=1 wrote.
//
//go:embed measured.json
var recordedReport []byte

// benchmarkResult is the outcome of one benchmark experiment.
type benchmarkResult struct {
	Name    string `json:"name"`
	Helps   bool   `json:"helps"` // the change reduced latency significantly
	Summary string `json:"summary"`
}

// parseBenchmarkResults returns the results in a report, by experiment name.
func parseBenchmarkResults(report []byte) map[string]benchmarkResult {
	var r struct {
		Results []benchmarkResult `json:"results"`
	}
	_ = json.Unmarshal(report, &r) // A test verifies that the embedded report parses.
	results := map[string]benchmarkResult{}
	for _, f := range r.Results {
		results[f.Name] = f
	}
	return results
}

// citeBenchmark adds the benchmark result for r's setting to r, even if the benchmark showed no effect.
func (r *Recommendation) citeBenchmark(results map[string]benchmarkResult) {
	r.Experiment = benchmarkBySetting[r.Name]
	f, ok := results[r.Experiment]
	if !ok {
		return
	}
	r.Source += "; recorded benchmark " + f.Name + ", not from this host: " + f.Summary
	if f.Helps {
		r.Confidence = Measured
	}
}
