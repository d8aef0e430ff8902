package modelstore

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/xpd-platform/xpd/client"
)

func registerMetrics(s *Server) *prometheus.CounterVec {
	s.o.Registry.MustRegister(modelCollector{
		s:       s,
		trained: prometheus.NewDesc("xpd_model_trained_timestamp_seconds", "Unix time at which the model version that this node serves was trained.", []string{"model"}, nil),
		failing: prometheus.NewDesc("xpd_model_failing", "1 if the model's last training failed, otherwise 0.", []string{"model"}, nil),
	})
	return promauto.With(s.o.Registry).NewCounterVec(prometheus.CounterOpts{
		Name: "xpd_recommendations_total", Help: "Number of recommendation responses by result: personal, popular, empty or stale.",
	}, []string{"model", "result"})
}

// classifyResult returns the value of the label "result" for a response: "stale" if the unit's interactions were out of date,
// "empty" without items, "popular" if even the first item was chosen only for its popularity, and otherwise "personal".
func classifyResult(response client.Recommendations) string {
	switch {
	case response.Stale:
		return "stale"
	case len(response.Items) == 0:
		return "empty"
	case response.Items[0].Popular:
		return "popular"
	}
	return "personal"
}

type modelCollector struct {
	s                *Server
	trained, failing *prometheus.Desc
}

func (f modelCollector) Describe(to chan<- *prometheus.Desc) {
	to <- f.trained
	to <- f.failing
}

func (f modelCollector) Collect(to chan<- prometheus.Metric) {
	v := f.s.snapshot.Load()
	if v == nil {
		return
	}
	for name, state := range v.states {
		to <- prometheus.MustNewConstMetric(f.failing, prometheus.GaugeValue, float64(min(len(state.Error), 1)), name)
		if served := v.served[name]; served.model != nil {
			to <- prometheus.MustNewConstMetric(f.trained, prometheus.GaugeValue, float64(served.TrainedAt.Unix()), name)
		}
	}
}
