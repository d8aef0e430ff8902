package httpapi

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// BackupMetrics returns a collector for the metrics of backups and restore tests. Every node exports the same values. The function
// state returns the cluster state and its Raft index.
func BackupMetrics(state func() (failover.State, uint64)) prometheus.Collector {
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc("xpd_backup_"+name, help, append([]string{"repository"}, labels...), nil)
	}
	return backupMetrics{
		state:    state,
		success:  desc("last_success_timestamp_seconds", "Unix time at which the last successful backup job of this kind ended, or 0 if no job has succeeded.", "kind"),
		duration: desc("last_duration_seconds", "Duration of the last successful backup job of this kind.", "kind"),
		failed:   desc("last_failed", "1 if the most recent backup job of this kind failed, else 0.", "kind"),
		since:    desc("restorable_since_timestamp_seconds", "Unix time since which point-in-time recovery is possible without gaps, as of the last backup."),
	}
}

type backupMetrics struct {
	state                            func() (failover.State, uint64)
	success, duration, failed, since *prometheus.Desc
}

func (m backupMetrics) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{m.success, m.duration, m.failed, m.since} {
		ch <- d
	}
}

func (m backupMetrics) Collect(ch chan<- prometheus.Metric) {
	st, _ := m.state()
	b := st.Backups
	if b == nil || b.Plan == nil {
		return
	}
	for i := range b.Plan.Repositories {
		gauge := func(d *prometheus.Desc, v float64, labels ...string) {
			ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, append([]string{strconv.Itoa(i + 1)}, labels...)...)
		}
		for _, kind := range []pgcluster.JobKind{pgcluster.JobFull, pgcluster.JobIncremental, pgcluster.JobTest} {
			last, lastSuccess := b.Last(i+1, kind)
			gauge(m.success, float64(max(0, lastSuccess.Ended.Unix())), string(kind))
			gauge(m.duration, lastSuccess.Ended.Sub(lastSuccess.Began).Seconds(), string(kind))
			gauge(m.failed, float64(min(1, len(last.Failure()))), string(kind))
		}
		if since := b.RestorableSince(i + 1); !since.IsZero() {
			gauge(m.since, float64(since.Unix()))
		}
	}
}
