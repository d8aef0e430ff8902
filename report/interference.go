package report

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/interference"
)

// definitionStore is an optional interface of Past, without which reports list no interference from other definitions.
type definitionStore interface {
	Past
	Domains
	experimentLister
	domainHistory

	Layers(ctx context.Context) ([]experiment.Layer, error)
}

// listInterference returns the causes for which the units of e got other values while out counts their events. firstExposure may be nil.
func (r *Reporter) listInterference(ctx context.Context, e experiment.Experiment, out Report, firstExposure *time.Time) (found []content.Interference, err error) {
	if firstExposure == nil {
		return nil, nil
	}
	// Imported exposures can precede the start, but xpd served no values to those units then.
	from, until := slices.MaxFunc([]time.Time{*firstExposure, out.StartedAt, out.DateRange.From}, time.Time.Compare), out.GeneratedAt
	for _, end := range []*time.Time{out.AsOf, &out.DateRange.To} {
		if end != nil && !end.IsZero() && end.Before(until) {
			until = *end
		}
	}
	if out.StoppedAt != nil && out.StoppedAt.Before(until) {
		if until = *out.StoppedAt; out.AfterStop > 0 && !e.Outcome.Keep {
			found = []content.Interference{{Kind: content.EndedByStop, Key: e.Key, At: until.UTC()}}
		}
	}
	store, ok := r.o.Past.(definitionStore)
	if !ok || len(e.ListFlagNames()) == 0 {
		return found, nil
	}
	h, err := readHistory(ctx, store, e, from)
	if err != nil {
		return nil, fmt.Errorf("read the other definitions that set the experiment's parameters: %w", err)
	}
	return append(interference.Find(e, h, from, until), found...), nil
}

// readHistory reads the definitions that can have changed a parameter of e since a time.
func readHistory(ctx context.Context, store definitionStore, e experiment.Experiment, since time.Time) (h interference.History, err error) {
	var others []experiment.Experiment
	names := e.ListFlagNames()
	if others, err = store.Experiments(ctx); err != nil {
		return h, err
	}
	for _, o := range others {
		sharesName := slices.ContainsFunc(o.ListFlagNames(), func(name string) bool { return slices.Contains(names, name) })
		if o.Key == e.Key || o.Run == nil || !sharesName || !o.State.Live() && o.UpdatedAt.Before(since) {
			continue
		}
		versions, err := store.Versions(ctx, o.Key)
		if err != nil {
			return h, err
		}
		h.Experiments = append(h.Experiments, versions)
	}
	if h.Layers, err = store.Layers(ctx); err != nil {
		return h, err
	}
	if h.Domains, err = store.Domains(ctx); err != nil {
		return h, err
	}
	read := func(kind experiment.TargetKind, key string) {
		if err != nil {
			return
		}
		var versions []experiment.TargetVersion
		if versions, err = store.TargetVersions(ctx, kind, key); errors.Is(err, experiment.ErrNotFound) { // A parameter need not be a flag.
			err = nil
		}
		h.Targets = append(h.Targets, versions)
	}
	for _, name := range names {
		read(experiment.TargetFlag, name)
	}
	for _, d := range h.Domains {
		if d.UpdatedAt.After(since) {
			read(experiment.TargetDomain, d.Key)
		}
	}
	return h, err
}

// listShipments returns the experiments that began to ship a treatment to a holdout during the time of its report. path starts with the
// holdout's domain, and lost has the changes that were lost with a primary.
func (r *Reporter) listShipments(
	ctx context.Context, domains, path []experiment.Domain, out Report, lost []experiment.TargetVersion,
) (found []content.Interference, err error) {
	store, ok := r.o.Past.(definitionStore)
	if !ok || path[0].Withhold {
		return nil, nil
	}
	experiments, err := store.Experiments(ctx)
	if err != nil {
		return nil, err
	}
	layers, err := store.Layers(ctx)
	shippedAt, covered := findShipTimes(experiments, out, lost), subtreeKeys(path[0].Key, domains)
	for _, e := range experiments { // An experiment that was lost entirely has no known layer, and stays listed.
		isCovered := slices.ContainsFunc(layers, func(l experiment.Layer) bool {
			return l.Key == e.Layer && slices.Contains(covered, cmp.Or(l.Domain, experiment.EveryoneDomain))
		})
		if !isCovered {
			delete(shippedAt, e.Key)
		}
	}
	for key, at := range shippedAt {
		found = append(found, content.Interference{Kind: content.ShippedToHoldout, Key: key, At: at.UTC()})
	}
	slices.SortFunc(found, func(a, b content.Interference) int { return cmp.Or(a.At.Compare(b.At), cmp.Compare(a.Key, b.Key)) })
	return found, err
}

// findShipTimes returns, by the experiment's key, when a treatment other than the control was first shipped during the time of out.
func findShipTimes(experiments []experiment.Experiment, out Report, lost []experiment.TargetVersion) map[string]time.Time {
	shippedAt := map[string]time.Time{}
	for _, e := range experiments {
		isControl := slices.ContainsFunc(e.Treatments, func(t experiment.Treatment) bool { return t.Control && t.Key == e.Outcome.Ship })
		if e.Outcome.Ship == "" || e.Run == nil || isControl {
			continue
		}
		if at := e.Run.StoppedAt; at.After(out.StartedAt) && at.Before(*cmp.Or(out.StoppedAt, &out.GeneratedAt)) {
			shippedAt[e.Key] = at
		}
	}
	for _, v := range lost {
		if at, isKnown := shippedAt[v.Key]; v.Kind != experiment.TargetDomain && (!isKnown || v.At.Before(at)) {
			shippedAt[v.Key] = v.At
		}
	}
	return shippedAt
}
