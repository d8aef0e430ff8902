package tuning

import "testing"

func TestCiteBenchmark(t *testing.T) {
	t.Parallel()
	found := parseBenchmarkResults([]byte(`{"results": [
		{"name": "jit", "helps": true, "summary": "p50 9 times shorter"},
		{"name": "work-mem", "helps": false, "summary": "no measurable effect"}]}`))
	for _, c := range []struct {
		setting string
		want    Recommendation
	}{
		{"jit", Recommendation{Source: "manual; recorded benchmark jit, not from this host: p50 9 times shorter", Confidence: Measured, Experiment: "jit"}},
		{"work_mem", Recommendation{Source: "manual; recorded benchmark work-mem, not from this host: no measurable effect", Confidence: Documented, Experiment: "work-mem"}},
		{"wal_compression", Recommendation{Source: "manual", Confidence: Documented, Experiment: "wal-compression"}},
		{"shared_buffers", Recommendation{Source: "manual", Confidence: Documented}},
	} {
		got := Recommendation{Name: c.setting, Source: "manual", Confidence: Documented}
		got.citeBenchmark(found)
		if c.want.Name = c.setting; got != c.want {
			t.Errorf("got %+v, want %+v", got, c.want)
		}
	}
}
