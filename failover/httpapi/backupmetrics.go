package httpapi

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// BackupMetrics returns a collector for the metrics of backups and restore tests. Every node exports the same values.
func BackupMetrics(state func() (failover.State, uint64)) prometheus.Collector {
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc("xpd_backup_"+name, help, append([]string{"repository"}, labels...), nil)
	}
	return backupMetrics{
		state:   state,
		success: desc("last_success_timestamp_seconds", "When the last job of a kind ended that succeeded; 0 if none did.", "kind"),
		took:    desc("last_duration_seconds", "How long that job took.", "kind"),
		failed:  desc("last_failed", "Whether the very last job of a kind failed.", "kind"),
		since:   desc("restorable_since_timestamp_seconds", "From when on every moment can be restored, as of the last backup."),
	}
}

type backupMetrics struct {
	state                        func() (failover.State, uint64)
	success, took, failed, since *prometheus.Desc
}

func (m backupMetrics) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{m.success, m.took, m.failed, m.since} {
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
			last, good := b.Last(i+1, kind)
			gauge(m.success, float64(max(0, good.Ended.Unix())), string(kind))
			gauge(m.took, good.Ended.Sub(good.Began).Seconds(), string(kind))
			gauge(m.failed, float64(min(1, len(last.Failure()))), string(kind))
		}
		if since := b.RestorableSince(i + 1); !since.IsZero() {
			gauge(m.since, float64(since.Unix()))
		}
	}
}
