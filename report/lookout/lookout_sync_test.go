package lookout_test

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/notify"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/lookout"
	"github.com/xpd-platform/xpd/stats/figure"
)

// buildReport returns a report with the properties that the experiment's key names: wins, broken or edited.
func buildReport(e experiment.Experiment) content.Report {
	p, split := 0.5, 0.4
	if strings.Contains(e.Key, "wins") {
		p = 0.001
	}
	if strings.Contains(e.Key, "broken") {
		split = 1e-9
	}
	r := content.Report{
		Run: 1, Alpha: 0.05, Treatments: []content.Treatment{{Exposed: 900}}, SRM: content.SRM{Watched: figure.Of(split), Mismatch: split < 0.001},
		Metrics: []content.Metric{{Metric: "sales", Results: []content.Result{{Treatment: "blue"}, {Treatment: "green", Comparison: &content.Comparison{
			Decisive: figure.Of(p), P: figure.Of(p), Difference: figure.Effect{Estimate: figure.Of(1)},
		}}}}},
	}
	if strings.Contains(e.Key, "edited") {
		r.Edits = []content.Edit{{}}
	}
	if e.State == experiment.StateStopped {
		r.StoppedAt = &e.Run.StoppedAt
	}
	return r
}

func TestRun(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		all := map[string]experiment.Experiment{}
		for key, state := range map[string]experiment.State{
			"a-fails": "running", "open": "running", "wins": "running", "wins-edited": "running", "wins-aa": "running", "wins-broken": "running",
			"off-by-xpd": "paused", "off-by-hand": "paused", "by-xpd": "paused", "by-hand": "paused", "ended": "stopped", "ended-long-ago": "stopped",
		} {
			e := experiment.Experiment{State: state, Version: 3, Run: &experiment.Run{No: 1}, UpdatedAt: time.Now()}
			if e.Key, e.AA = key, key == "wins-aa"; key == "ended" {
				e.Run.StoppedAt = time.Now()
			}
			e.SwitchedOff = strings.HasPrefix(key, "off-")
			all[key] = e
		}
		notified, reports, registry := map[string]bool{}, map[string]int{}, prometheus.NewRegistry()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		time.AfterFunc(10*time.Minute, func() {
			defer cancel() // The task clears its metric when it stops.
			if families, err := registry.Gather(); err != nil || len(families) != 1 || len(families[0].GetMetric()) != 5 {
				t.Errorf("want a p-value for each running experiment that has a report: %v, %v", families, err)
			}
		})
		began := time.Now()
		_ = lookout.Run(ctx, lookout.Options{
			Experiments: func(context.Context) ([]experiment.Experiment, error) { return slices.Collect(maps.Values(all)), nil },
			Versions: func(_ context.Context, key string) ([]experiment.Version, error) {
				before := all["open"]
				if all[key].SwitchedOff {
					before = all["by-hand"]
				}
				_, author, _ := strings.Cut(key, "by-")
				return []experiment.Version{{Experiment: before}, {Experiment: all[key], Author: author}}, nil
			},
			Report: func(_ context.Context, key string) (content.Report, error) {
				if reports[key]++; key == "a-fails" {
					return content.Report{}, errors.New("too slow")
				}
				return buildReport(all[key]), nil
			},
			Tell: func(m notify.Message) bool {
				taken := time.Since(began) > 15*time.Second
				notified[m.Subject] = notified[m.Subject] || taken
				return taken
			},
			Here: func() bool { return true }, Logger: slog.New(slog.DiscardHandler), Registry: registry,
		})
		want := map[string]bool{"experiment/wins/answer/1": true, "experiment/ended/answer/1": true, "experiment/wins-broken/split/1": true, "experiment/by-xpd/paused/3": true}
		want["experiment/off-by-xpd/switched-off/3"] = true
		if diff := cmp.Diff(want, notified); diff != "" {
			t.Errorf("notifications (-want +got):\n%s", diff)
		}
		if reports["open"] != 10 || reports["ended"] != 2 || reports["ended-long-ago"] != 0 {
			t.Errorf("reports in ten minutes: %v", reports)
		}
	})
}
