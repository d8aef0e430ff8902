package report

import (
	"context"
	"fmt"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
)

// GuardrailReport returns the part of the latest run's report that package autopause acts on: the unit counts, the SRM check and the
// guardrail metrics. That part costs a fraction of the report, so it can be refreshed more often. If the exclusion of conflicting units
// is uneven, the result includes those units. GuardrailReport waits like ReportIfReady.
func (r *Reporter) GuardrailReport(ctx context.Context, key string) (Report, error) {
	out, err := r.monitor(ctx, request{Experiment: key, Guardrails: &Settings{}})
	if err != nil || !out.LeftOut.IsUneven {
		return out, err
	}
	return r.monitor(ctx, request{Experiment: key, Guardrails: &Settings{Conflicting: true}})
}

func (r *Reporter) planGuardrails(ctx context.Context, key string, s Settings) (plan, error) {
	e, err := r.loadRun(ctx, key, 0)
	if err != nil {
		return plan{}, err
	}
	return plan{
		request: request{Experiment: key, Guardrails: &s}, definitions: e, run: e.Run.ID, inputs: listInputs(*e.Run, s), reportsOn: &e,
		queries: len(analysis.GuardrailsOf(e)),
		compute: func(ctx context.Context, rd *reading) (any, int64, error) {
			out, err := rd.buildGuardrailReport(ctx, e, s)
			if err != nil {
				return nil, 0, fmt.Errorf("compute the guardrails of experiment %q: %w", key, err)
			}
			return out, out.Exposed(), nil
		},
	}, nil
}

func (r *reading) buildGuardrailReport(ctx context.Context, e experiment.Experiment, settings Settings) (out Report, err error) {
	sink, err := r.findWarehouse(ctx)
	if err != nil {
		return out, err
	}
	err = r.read(ctx, func(ctx context.Context, v eventsql.View) error {
		req, _, err := r.prepareRequest(ctx, v, e, settings)
		if err != nil {
			return err
		}
		req.sink, req.events = sink, req.events.SharingHistories(analysis.GuardrailsOf(e))
		fill := func(s analysis.Source) error {
			out = Report{Experiment: e.Key, State: e.State, Version: e.Version, Run: e.Run.No, GeneratedAt: r.now.UTC(), Watermark: r.now.UTC()}
			return analysis.NewDesign(e, req.weights).FillGuardrails(ctx, s, &out)
		}
		if source, err := r.fillFromWarehouse(ctx, req, fill); err != nil || source != nil && source.From == content.FromClickHouse {
			return err
		}
		return fill(req.events)
	})
	return out, err
}
