package play

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/simulation/world"
)

// maxExcluded bounds the units that are taken out of the reports.
const maxExcluded = 20

// reckon compares what everybody was told with what is stored, and the reports with it.
func (l *life) reckon(ctx context.Context) error {
	if l.o.Cluster != nil {
		if err := l.o.Cluster.WaitReady(ctx); err != nil {
			return err
		}
	}
	l.settle()
	l.say("everybody has gone: what was told is compared with what is stored")
	if err := l.exclude(ctx); err != nil {
		return err
	}
	complete := time.Now()
	experiments := l.judge.Experiments()
	keys := slices.Sorted(maps.Keys(experiments))
	for _, key := range keys {
		rows, err := client.ExportAssignments(ctx, l.admin, key)
		if err != nil {
			return err
		}
		l.r.Assignments += len(rows)
		l.judge.Stored(rows)
	}
	events, err := client.ExportEventIDs(ctx, l.admin, l.w.Start.Add(-time.Hour))
	if err != nil {
		return err
	}
	l.judge.StoredEvents(events)
	l.r.Tests = l.judge.Finish()
	for _, key := range keys {
		if experiments[key].Run == nil || l.r.Failed > 0 { // what got no answer may be stored
			continue
		}
		report, err := l.admin.Report(ctx, key)
		if err == nil && report.Watermark.Before(complete) { // kept sums, which a slow machine leads to
			report, err = l.admin.ReportWith(ctx, key, content.Settings{Afresh: true})
		}
		if err != nil {
			return fmt.Errorf("report of %s: %w", key, err)
		}
		l.judge.Report(report)
	}
	l.r.Experiments = len(keys)
	l.r.Checked, l.r.Wrong, l.r.Latest = l.judge.Checked, l.judge.Wrong, l.judge.Latest.Seconds()
	l.r.Local.Unheard = l.judge.Unheard
	l.r.Taken, l.r.Lost = l.judge.Losses()
	l.r.Violations = append(l.r.Violations, l.judge.Found...)
	if l.o.Cluster == nil {
		return l.leave(ctx)
	}
	return nil
}

// leave ends what would go on to enrol the units of others, and gives back the domain's slots.
func (l *life) leave(ctx context.Context) error {
	for key, e := range l.judge.Experiments() {
		if !e.State.Live() {
			continue
		}
		if _, err := l.admin.MoveExperiment(ctx, key, client.Stop, 0); err != nil {
			return err
		}
	}
	targets := client.NewTargets(l.admin)
	domains, err := targets.Domains(ctx)
	if err != nil {
		return err
	}
	for _, d := range domains {
		if strings.HasPrefix(d.Key, l.w.Name()+"-") {
			d.Slots = nil
			if _, err := targets.PutDomain(ctx, d, d.Version); err != nil {
				return err
			}
		}
	}
	return nil
}

// exclude takes some bots and staff out of all reports.
func (l *life) exclude(ctx context.Context) error {
	targets := client.NewTargets(l.admin)
	for no, out := 0, 0; no < l.w.People && out < maxExcluded; no++ {
		p := l.w.Person(no)
		if p.Kind == world.Customer {
			continue
		}
		out++
		if err := targets.Exclude(ctx, p.User, "simulated"); err != nil {
			return err
		}
		l.judge.Excluded(p.User, "simulated")
	}
	return nil
}
