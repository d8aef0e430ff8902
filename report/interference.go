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
	if err != nil {
		return nil, err
	}
	shippedAt, covered := findLostShipTimes(lost), subtreeKeys(path[0].Key, domains)
	for _, e := range experiments { // An experiment that was lost entirely has no known layer, and stays listed.
		isCovered := slices.ContainsFunc(layers, func(l experiment.Layer) bool {
			return l.Key == e.Layer && slices.Contains(covered, cmp.Or(l.Domain, experiment.EveryoneDomain))
		})
		if !isCovered {
			delete(shippedAt, e.Key)
		}
		if !isCovered || e.Run == nil || !e.UpdatedAt.After(out.StartedAt) {
			continue
		}
		versions, err := store.Versions(ctx, e.Key)
		if err != nil {
			return nil, err
		}
		if at, ok := findShipTime(versions, out); ok {
			shippedAt.keepEarliest(e.Key, at)
		}
	}
	for key, at := range shippedAt {
		found = append(found, content.Interference{Kind: content.ShippedToHoldout, Key: key, At: at.UTC()})
	}
	slices.SortFunc(found, func(a, b content.Interference) int { return cmp.Or(a.At.Compare(b.At), cmp.Compare(a.Key, b.Key)) })
	return found, nil
}

// shipTimes has the time of each experiment's first ship, by the experiment's key.
type shipTimes map[string]time.Time

func (s shipTimes) keepEarliest(key string, at time.Time) {
	if known, ok := s[key]; !ok || at.Before(known) {
		s[key] = at
	}
}

func findLostShipTimes(lost []experiment.TargetVersion) shipTimes {
	shippedAt := shipTimes{}
	for _, v := range lost {
		if v.Kind != experiment.TargetDomain {
			shippedAt.keepEarliest(v.Key, v.At)
		}
	}
	return shippedAt
}

// findShipTime returns when an experiment first began to ship a treatment other than the control during the time of out. The current
// version does not show that time, because a ship can come long after the run's stop, and a later version can take the ship back.
func findShipTime(versions []experiment.Version, out Report) (at time.Time, ok bool) {
	previous, end := "", *cmp.Or(out.StoppedAt, &out.GeneratedAt)
	for _, v := range versions {
		isNew := slices.ContainsFunc(v.Treatments, func(t experiment.Treatment) bool {
			return t.Key == v.Outcome.Ship && t.Key != previous && !t.Control
		})
		if isNew && v.UpdatedAt.After(out.StartedAt) && v.UpdatedAt.Before(end) {
			return v.UpdatedAt, true
		}
		previous = v.Outcome.Ship
	}
	return time.Time{}, false
}
