package report

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/numbering"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
	"github.com/xpd-platform/xpd/report/internal/gaps"
	"github.com/xpd-platform/xpd/report/internal/results"
)

// Domains lists all domains.
type Domains interface {
	Domains(ctx context.Context) ([]experiment.Domain, error)
}

// Holdout compares the units that a domain holds out with all other units of the domain, whether or not those were
// enrolled in an experiment. A unit counts from its first event in the time range. Errors are as in ReportWith.
func (r *Reporter) Holdout(ctx context.Context, q content.HoldoutQuery) (Report, error) {
	out, origin, err := get[Report](ctx, r, request{Holdout: &q}, results.Wait{Recompute: q.Afresh})
	if origin.IsStored {
		out.GeneratedAt, out.NewerDataAt = r.o.Now().UTC(), origin.NewerDataAt
	}
	if err == nil {
		addSourceWarnings(&out, r.warnOfHoldoutSources(ctx, out))
	}
	return out, err
}

func (r *Reporter) planHoldout(ctx context.Context, q content.HoldoutQuery) (plan, error) {
	if r.o.Domains == nil {
		return plan{}, experiment.ErrNotFound
	}
	domains, err := r.o.Domains.Domains(ctx)
	if err != nil {
		return plan{}, err
	}
	path, err := domainPath(q.Domain, domains)
	if err != nil {
		return plan{}, err
	}
	days, err := newCalendar(content.SeriesQuery{TimeZone: q.TimeZone, From: q.From, To: q.To})
	if err != nil {
		return plan{}, err
	}
	q.Afresh = false
	metrics, err := r.holdoutMetrics(ctx, &q)
	return plan{
		request: request{Holdout: &q}, definitions: []any{path, metrics}, inputs: listHoldoutInputs(days), queries: len(metrics),
		compute: func(ctx context.Context, rd *reading) (any, int64, error) {
			out, err := rd.buildHoldout(ctx, q, domains, path, metrics)
			return out, out.Exposed(), err
		},
	}, err
}

// buildHoldout computes the report of the first domain in path.
func (r *reading) buildHoldout(ctx context.Context, q content.HoldoutQuery, domains, path []experiment.Domain, metrics []experiment.Metric) (Report, error) {
	d, now := path[0], r.o.Now().UTC()
	span, err := newSpan(q, d.UpdatedAt, now)
	if err != nil {
		return Report{}, err
	}
	// Model the two groups as the treatments of an experiment that runs during the time range.
	e := experiment.Experiment{State: experiment.StateRunning, Run: &experiment.Run{StartedAt: span.From}}
	e.Treatments = []experiment.Treatment{
		{No: eventsql.HeldOut, Key: "holdout", Control: true, Weight: d.Holdout},
		{No: eventsql.Treated, Key: "experiments", Weight: experiment.SlotCount - d.Holdout},
	}
	e.Metrics = metrics
	out := Report{
		Domain: d.Key, Version: d.Version, StartedAt: span.From, GeneratedAt: now, Watermark: now, Alpha: experiment.DefaultAlpha,
	}
	if !span.To.After(now) {
		e.State, e.Run.StoppedAt, out.StoppedAt = experiment.StateStopped, span.To, &span.To
	}
	out.State = e.State
	lost, err := r.listLostChanges(ctx, span)
	if err != nil {
		return Report{}, err
	}
	edits, err := r.listPathEdits(ctx, path, span, lost)
	if err != nil {
		return Report{}, err
	}
	if out.Interference, err = r.listShipments(ctx, domains, path, out, lost); err != nil {
		return Report{}, err
	}
	blank := out
	err = r.read(ctx, func(ctx context.Context, v eventsql.View) (err error) {
		s, err := eventsql.NewScope(v, *e.Run, Settings{Tolerance: new(time.Duration(0))}, now).OfDomain(ctx, path, cmp.Or(q.UnitType, "user"), span)
		if err != nil {
			return err
		}
		out = blank // Discard the results of an abandoned attempt.
		out.Engine = v.Engine()
		enrolled, err := s.Enrolled(ctx, subtreeKeys(d.Key, domains))
		if err != nil {
			return err
		}
		if out.Edits = slices.Clone(edits); enrolled > 0 {
			out.Edits = append(out.Edits, Edit{
				Version: d.Version, At: d.UpdatedAt, Field: domainField,
				What: "the holdout includes " + words.CountNoun(enrolled, "unit") + " that had previously been enrolled in an experiment",
				Why:  "these units make the difference between the groups look smaller",
			})
		}
		return fillHoldout(ctx, e, s, &out)
	})
	if err != nil {
		return Report{}, fmt.Errorf("cannot report on the holdout of domain %q: %w", d.Key, err)
	}
	return out, nil
}

// domainField is the Field of every Edit (a change that biases the result) in the report of a holdout.
const domainField = "the domain"

// domainHistory is an optional interface of Domains that returns the versions of a domain, oldest first.
type domainHistory interface {
	TargetVersions(ctx context.Context, kind experiment.TargetKind, key string) ([]experiment.TargetVersion, error)
}

// listPathEdits returns holdoutEdits for the first domain in path and for its ancestors, which decide which units reach that domain.
func (r *Reporter) listPathEdits(ctx context.Context, path []experiment.Domain, span eventsql.Span, lost []experiment.TargetVersion) (edits []Edit, err error) {
	for i, d := range path {
		own, err := r.holdoutEdits(ctx, d, span, i > 0)
		if err != nil {
			return nil, err
		}
		edits = slices.Concat(edits, own, listLostHoldoutEdits(d.Key, lost))
	}
	return edits, nil
}

// lostHoldoutHistory is an optional interface of Domains that returns the changes which a recovery of lost writes has left out.
type lostHoldoutHistory interface {
	ListLostHoldoutChanges(ctx context.Context, from, to time.Time) ([]experiment.TargetVersion, error)
}

func (r *Reporter) listLostChanges(ctx context.Context, span eventsql.Span) ([]experiment.TargetVersion, error) {
	history, ok := r.o.Domains.(lostHoldoutHistory)
	if !ok {
		return nil, nil
	}
	return history.ListLostHoldoutChanges(ctx, span.From, span.To)
}

func listLostHoldoutEdits(domain string, lost []experiment.TargetVersion) (edits []Edit) {
	for _, v := range lost {
		if v.Kind != experiment.TargetDomain || v.Key != domain {
			continue
		}
		edits = append(edits, Edit{
			Version: v.Version, At: v.At, Author: v.Author, Field: domainField,
			What: "a change of the domain " + domain + " on " + v.At.Format(time.DateOnly) + " was lost with a primary",
			Why:  "the recovered events come from a time in which different units were held out, so start the time range after the loss",
		})
	}
	return edits
}

// holdoutEdits returns the latest change of the holdout's membership, if it came after the start of span. A change
// after the end of span also counts, because the report applies the current holdout to the whole span.
func (r *Reporter) holdoutEdits(ctx context.Context, d experiment.Domain, span eventsql.Span, isAncestor bool) ([]Edit, error) {
	if !d.UpdatedAt.After(span.From) {
		return nil, nil
	}
	versions := []experiment.TargetVersion{{Version: d.Version, At: d.UpdatedAt, Definition: d}}
	if history, ok := r.o.Domains.(domainHistory); ok {
		var err error
		if versions, err = history.TargetVersions(ctx, experiment.TargetDomain, d.Key); err != nil {
			return nil, err
		}
	}
	created := -1 // unknown, if the first versions were not stored
	if numbering.Follows(versions[0].Version, 0) {
		created = slices.IndexFunc(versions, func(v experiment.TargetVersion) bool {
			domain, _ := v.Definition.(experiment.Domain)
			return domain.Holdout > 0
		})
	}
	for i, v := range slices.Backward(versions) {
		edit := Edit{Version: v.Version, At: v.At, Author: v.Author, Field: domainField}
		day := v.At.UTC().Format(time.DateOnly)
		switch {
		case !v.At.After(span.From):
		case isAncestor:
			if i == created || slices.ContainsFunc(v.Changes, changesHoldout) {
				edit.What = "the enclosing domain " + d.Key + " was changed on " + day
				edit.Why = "different units may have reached this domain before the change, so start the time range on the following day"
				return []Edit{edit}, nil
			}
		case i == created:
			edit.What = "the time range begins before the holdout was created on " + day
			edit.Why = "no units were held out before that day, so start the time range on the following day"
			return []Edit{edit}, nil
		case i == 0 || slices.ContainsFunc(v.Changes, changesHoldout): // the changes of the first stored version are unknown
			edit.What = "the holdout was changed on " + day
			edit.Why = "different units may have been held out before the change, so start the time range on the following day"
			return []Edit{edit}, nil
		}
	}
	return nil, nil
}

// changesHoldout reports whether a change of a domain affects which units are held out, or from which treatments.
func changesHoldout(c experiment.Change) bool {
	return slices.Contains([]string{"holdout", "slots", "parent", "withhold_shipped"}, c.Field)
}

// subtreeKeys returns the keys of a domain and of all its descendants.
func subtreeKeys(key string, domains []experiment.Domain) []string {
	keys := []string{key}
	for _, d := range domains {
		if d.Parent == key {
			keys = append(keys, subtreeKeys(d.Key, domains)...)
		}
	}
	return keys
}

// domainPath returns a domain followed by its ancestors. It returns an error unless the domain holds out some, but not
// all, of its units.
func domainPath(key string, domains []experiment.Domain) ([]experiment.Domain, error) {
	var path []experiment.Domain
	for at := key; at != ""; {
		i := slices.IndexFunc(domains, func(d experiment.Domain) bool { return d.Key == at })
		if i < 0 {
			break
		}
		path = append(path, domains[i])
		at = domains[i].Parent
	}
	switch {
	case len(path) == 0 && key != experiment.EveryoneDomain:
		return nil, experiment.ErrNotFound
	case len(path) == 0 || path[0].Holdout == 0:
		return nil, analysis.Invalid("domain", "%s has no holdout: set a holdout for the domain, and request the report after data has accumulated", key)
	case path[0].Holdout == experiment.SlotCount:
		return nil, analysis.Invalid("domain", "%s holds out all of its units, so there is no group to compare with the holdout", key)
	}
	return path, nil
}

// newSpan returns the time range that q requests. By default, the range runs from the domain's last change until now.
func newSpan(q content.HoldoutQuery, domainChangedAt, now time.Time) (eventsql.Span, error) {
	c, err := newCalendar(content.SeriesQuery{TimeZone: q.TimeZone, From: q.From, To: q.To})
	if err != nil {
		return eventsql.Span{}, err
	}
	out := eventsql.Span{From: domainChangedAt, To: now.Add(time.Nanosecond)}
	if !c.from.IsZero() {
		out.From = midnight(c.from, c.zone).UTC()
	}
	if !c.to.IsZero() {
		out.To = midnight(c.to, c.zone).UTC()
	}
	if !out.From.Before(out.To) || !out.From.Before(now) {
		return out, analysis.Invalid("from", "the start %s must be in the past and before the end, %s", out.From.Format(time.RFC3339), out.To.Format(time.RFC3339))
	}
	return out, nil
}

// layerStore is an optional interface of Experiments that looks up layers.
type layerStore interface {
	Layer(ctx context.Context, key string) (experiment.Layer, error)
}

// holdoutMetrics returns the metrics of the experiment that q names, and defaults q.UnitType to that experiment's unit
// type. It disables CUPED, because the holdout already affected the units before the time range.
func (r *Reporter) holdoutMetrics(ctx context.Context, q *content.HoldoutQuery) ([]experiment.Metric, error) {
	if q.Experiment == "" {
		return analysis.MetricsOf(experiment.Experiment{}), nil
	}
	e, err := r.o.Experiments.Experiment(ctx, q.Experiment)
	if errors.Is(err, experiment.ErrNotFound) {
		return nil, unknownExperimentError(q.Experiment)
	}
	if layers, ok := r.o.Experiments.(layerStore); ok && err == nil && q.UnitType == "" {
		var layer experiment.Layer
		layer, err = layers.Layer(ctx, e.Layer)
		q.UnitType = layer.UnitType
	}
	metrics := slices.Clone(analysis.MetricsOf(e))
	for i := range metrics {
		metrics[i].BaselineDays = 0
	}
	return metrics, err
}

// listRegroupings returns an edit if enough units have changed groups to matter: one in 20 of the smaller group's units, or of its
// converted units. Buyers who sign in at the checkout are few among all units, but decide the result.
func listRegroupings(ctx context.Context, e experiment.Experiment, s eventsql.Scope, r Report) ([]Edit, error) {
	const oneIn, minConverted = 20, 5
	first := max(0, slices.IndexFunc(e.Metrics, experiment.Metric.IsGoal))
	units, converted, err := s.Regrouped(ctx, e.Metrics[first].Event)
	matters := units*oneIn > min(r.Treatments[0].Exposed, r.Treatments[1].Exposed)
	if results := r.Metrics[first].Results; len(results) > 0 && converted >= minConverted {
		matters = matters || converted*oneIn > min(results[0].Converted, results[1].Converted)
	}
	if !matters {
		return nil, err
	}
	return []Edit{{
		Version: r.Version, At: r.StartedAt, Field: domainField,
		What: words.CountNoun(units, "unit") + " changed groups when they signed in",
		Why:  "these units make the difference between the groups look smaller; use a unit type whose ID does not change at sign-in, such as a device",
	}}, err
}

// fillHoldout fills out with the evaluated comparison of the holdout and the other units, which e models as two treatments.
// It returns an *experiment.InvalidError if events of the time range must be restored first.
func fillHoldout(ctx context.Context, e experiment.Experiment, s eventsql.Scope, out *Report) error {
	all, err := gaps.Read(ctx, s.Tx)
	if err != nil {
		return err
	}
	// An erased user is in neither group, so only restorable events can distort the comparison.
	last := s.Horizon.Add(-time.Microsecond)
	if missing := all.Restorable().Within(out.StartedAt, last); len(missing) > 0 {
		return analysis.Invalid("from", "%s. Alternatively, start the time range later", missing.Summarize().Explain())
	}
	if split, err := all.FindSplitOrders(ctx, s, out.StartedAt, last); err != nil {
		return err
	} else if split != nil {
		out.Missing = &content.MissingEvents{SplitOrders: split}
	}
	var weights []analysis.Weight
	for _, t := range e.Treatments {
		weights = append(weights, analysis.Weight{Treatment: t.No, Weight: int64(t.Weight)})
	}
	design := analysis.NewDesign(e, weights)
	if err := design.Fill(ctx, s, analysis.Interim{}, Settings{}, out); err != nil {
		return err
	}
	if err := s.Tx.QueryRow(ctx, `SELECT count(*) FROM erasure WHERE erased_at >= $1`, out.StartedAt).Scan(&out.LeftOut.Erased); err != nil {
		return err
	}
	regroupings, err := listRegroupings(ctx, e, s, *out)
	if err != nil {
		return err
	}
	uncounted, err := s.FindUncounted(ctx, e, out.StartedAt)
	if err != nil {
		return err
	}
	out.Edits = append(out.Edits, regroupings...)
	uncounted.CopyTo(out)
	return design.Evaluate(out, nil)
}
