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

// maxExcluded limits how many units are excluded from the reports.
const maxExcluded = 20

// verify compares all responses with the stored data, checks the experiments' reports, and records the results in sim.r. It skips the
// reports if any request failed. If the simulation does not own the cluster, verify finally stops the simulation's experiments.
func (sim *runner) verify(ctx context.Context) error {
	if sim.o.Cluster != nil {
		if err := sim.o.Cluster.WaitReady(ctx); err != nil {
			return err
		}
	}
	sim.flushChecks()
	sim.logf("all visits have finished: comparing the responses with the stored data")
	if err := sim.excludeUnits(ctx); err != nil {
		return err
	}
	complete := time.Now()
	experiments := sim.judge.Experiments()
	keys := slices.Sorted(maps.Keys(experiments))
	for _, key := range keys {
		rows, err := sim.admin.Exports().Assignments(ctx, key)
		if err != nil {
			return err
		}
		sim.r.Assignments += len(rows)
		sim.judge.Stored(rows)
	}
	events, err := sim.admin.Exports().EventIDs(ctx, sim.w.Start.Add(-time.Hour))
	if err != nil {
		return err
	}
	sim.judge.StoredEvents(events)
	sim.r.Tests = sim.judge.Finish()
	for _, key := range keys {
		if experiments[key].Run == nil || sim.r.Failed > 0 { // failed requests may have stored data that the oracle does not know
			continue
		}
		report, err := sim.admin.Report(ctx, key)
		if err == nil && report.Watermark.Before(complete) { // xpd returned a stored result, as it does after a slow report
			report, err = sim.admin.ReportWith(ctx, key, content.Settings{Afresh: true})
		}
		if err != nil {
			return fmt.Errorf("get the report of %s: %w", key, err)
		}
		sim.judge.Report(report)
	}
	sim.r.Experiments = len(keys)
	sim.r.Checked, sim.r.Wrong, sim.r.Latest = sim.judge.Checked, sim.judge.Wrong, sim.judge.Latest.Seconds()
	sim.r.Local.Unheard = sim.judge.Unheard
	sim.r.Taken, sim.r.Lost = sim.judge.Losses()
	sim.r.Exposures, sim.r.LostExposures = sim.judge.ExposureLosses()
	sim.r.Violations = append(sim.r.Violations, sim.judge.Found...)
	if sim.o.Cluster == nil {
		return sim.cleanUp(ctx)
	}
	return nil
}

// cleanUp stops the simulation's experiments and frees its domain's slots, so that they do not affect other users of
// the cluster.
func (sim *runner) cleanUp(ctx context.Context) error {
	for key, e := range sim.judge.Experiments() {
		if !e.State.Live() {
			continue
		}
		if _, err := sim.admin.MoveExperiment(ctx, key, client.Stop, 0); err != nil {
			return err
		}
	}
	targets := sim.admin.Targets()
	domains, err := targets.Domains(ctx)
	if err != nil {
		return err
	}
	for _, d := range domains {
		if strings.HasPrefix(d.Key, sim.w.Name()+"-") {
			d.Slots = nil
			if _, err := targets.PutDomain(ctx, d, d.Version); err != nil {
				return err
			}
		}
	}
	return nil
}

// excludeUnits excludes some bots and staff members from all reports.
func (sim *runner) excludeUnits(ctx context.Context) error {
	targets := sim.admin.Targets()
	for no, excluded := 0, 0; no < sim.w.People && excluded < maxExcluded; no++ {
		p := sim.w.Person(no)
		if p.Kind == world.Customer {
			continue
		}
		excluded++
		if err := targets.Exclude(ctx, p.User, "simulated"); err != nil {
			return err
		}
		sim.judge.Excluded(p.User, "simulated")
	}
	return nil
}
