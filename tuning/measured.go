package tuning

import (
	_ "embed"
	"encoding/json"
)

// experiments names what make bench-tuning measures a setting with.
var experiments = map[string]string{ //nolint:gochecknoglobals // a constant table
	"checkpoint_completion_target": "checkpoint-completion-target",
	"jit":                          "jit",
	"max_wal_size":                 "max-wal-size",
	"wal_compression":              "wal-compression",
	"work_mem":                     "work-mem",
}

// recorded is the report that make bench-tuning RECORD=1 wrote.
//
//go:embed measured.json
var recorded []byte

// finding is what came of an experiment.
type finding struct {
	Name    string `json:"name"`
	Helps   bool   `json:"helps"`
	Summary string `json:"summary"`
}

// findings reads a report, by the names of experiments.
func findings(report []byte) map[string]finding {
	var r struct {
		Results []finding `json:"results"`
	}
	_ = json.Unmarshal(report, &r) // a test reads it too
	found := map[string]finding{}
	for _, f := range r.Results {
		found[f.Name] = f
	}
	return found
}

// cite adds what was measured of r, also that nothing was seen.
func (r *Recommendation) cite(found map[string]finding) {
	r.Experiment = experiments[r.Name]
	f, ok := found[r.Experiment]
	if !ok {
		return
	}
	r.Source += "; make bench-tuning ONLY=" + f.Name + ": " + f.Summary
	if f.Helps {
		r.Confidence = Measured
	}
}
