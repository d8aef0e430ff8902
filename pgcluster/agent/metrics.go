package agent

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/xpd-platform/xpd/pgcluster"
)

type metrics struct {
	up        prometheus.Gauge
	primary   prometheus.Gauge
	refused   prometheus.Gauge       // 1 while test writes fail
	archiving prometheus.Gauge       // WAL files that wait to be archived
	lag       prometheus.Gauge       // the highest replay lag of any standby
	free      *prometheus.GaugeVec   // free disk space, by the label use: data, wal or state
	size      *prometheus.GaugeVec   // labeled like free
	settings  *prometheus.GaugeVec   // settings that need attention, by the label state, whose values the help text explains
	exits     *prometheus.CounterVec // server exits, by the label asked: yes if xpd requested the shutdown, otherwise no
	attempts  *prometheus.CounterVec // attempts to execute an order, by the labels kind and result, which both have few values
}

func newMetrics(reg prometheus.Registerer) *metrics {
	f := promauto.With(reg)
	return &metrics{
		up: f.NewGauge(prometheus.GaugeOpts{
			Name: "xpd_postgres_up",
			Help: "1 if this node's PostgreSQL server responds to queries, otherwise 0.",
		}),
		primary: f.NewGauge(prometheus.GaugeOpts{
			Name: "xpd_postgres_primary",
			Help: "1 if this node's PostgreSQL server is running as a primary, otherwise 0.",
		}),
		refused: f.NewGauge(prometheus.GaugeOpts{
			Name: "xpd_postgres_refuses_writes",
			Help: "1 if a test write failed while this node was the writable primary and no write has succeeded since, otherwise 0.",
		}),
		archiving: f.NewGauge(prometheus.GaugeOpts{
			Name: "xpd_postgres_archive_waiting_files",
			Help: "Number of WAL files waiting to be archived.",
		}),
		lag: f.NewGauge(prometheus.GaugeOpts{
			Name: "xpd_postgres_replay_lag_seconds",
			Help: "Replay lag of the standby that is furthest behind. Only a primary reports a lag.",
		}),
		free: f.NewGaugeVec(prometheus.GaugeOpts{
			Name: "xpd_postgres_disk_free_bytes",
			Help: "Free space on the filesystems that the node depends on.",
		}, []string{"use"}),
		size: f.NewGaugeVec(prometheus.GaugeOpts{
			Name: "xpd_postgres_disk_size_bytes",
			Help: "Size of the filesystems that the node depends on.",
		}, []string{"use"}),
		settings: f.NewGaugeVec(prometheus.GaugeOpts{
			Name: "xpd_postgres_settings",
			Help: "Number of PostgreSQL settings that need attention, by state: refused (rejected by PostgreSQL), pending_restart, " +
				"overridden (a manual change that xpd reverted) or weak (a role or database whose commits wait for no standby).",
		}, []string{"state"}),
		exits: f.NewCounterVec(prometheus.CounterOpts{
			Name: "xpd_postgres_exits_total",
			Help: "Exits of the PostgreSQL server process. The label asked is yes if xpd requested the shutdown, otherwise no.",
		}, []string{"asked"}),
		attempts: f.NewCounterVec(prometheus.CounterOpts{
			Name: "xpd_postgres_order_attempts_total",
			Help: "Attempts to execute an order from the cluster's controller, by order kind and result (ok or error).",
		}, []string{"kind", "result"}),
	}
}

// observe updates the gauges from a report.
func (m *metrics) observe(r pgcluster.Report) {
	m.up.Set(boolToFloat(r.Running()))
	m.primary.Set(boolToFloat(r.Running() && r.Role == pgcluster.RolePrimary))
	var lag time.Duration
	for _, s := range r.Senders {
		lag = max(lag, s.ReplayLag)
	}
	m.lag.Set(lag.Seconds())
	waiting := 0
	if r.Archive != nil {
		waiting = r.Archive.Waiting
	}
	m.archiving.Set(float64(waiting))
	for _, d := range r.Disks {
		m.free.WithLabelValues(d.Use).Set(float64(d.Free))
		m.size.WithLabelValues(d.Use).Set(float64(d.Total))
	}
	for state, list := range map[string][]string{
		"refused": r.Refused, "pending_restart": r.Pending, "overridden": r.Overrides, "weak": r.Weak,
	} {
		m.settings.WithLabelValues(state).Set(float64(len(list)))
	}
}

// countExit counts an exit of the server. The parameter requested is true if xpd stopped the server on purpose.
func (m *metrics) countExit(requested bool) {
	label := "no"
	if requested {
		label = "yes"
	}
	m.exits.WithLabelValues(label).Inc()
}

func (m *metrics) countAttempt(kind pgcluster.OrderKind, err error) {
	result := "ok"
	if err != nil {
		result = "error"
	}
	m.attempts.WithLabelValues(string(kind), result).Inc()
}

func boolToFloat(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
